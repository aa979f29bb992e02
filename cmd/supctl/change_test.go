package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"strings"
	"sync"
	"testing"

	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// expect runs supctl and checks that it succeeds with exactly this output.
func expect(t *testing.T, n *servertest.Node, addr, args, want string) {
	t.Helper()
	r := call(t, t.Context(), n, "", append(strings.Fields(args), "--addr", addr)...)
	if r.status != exitOK || r.stdout != want {
		t.Errorf("supctl %s = %d\n%s%s\nwant:\n%s", args, r.status, r.stdout, r.stderr, want)
	}
}

func TestApply(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	addr := serve(t, n)
	f := write(t, "kv.yaml", kvDefinition)
	expect(t, n, addr, "apply -f "+f+" --dry-run", "statefulset/kv created (dry run)\n")
	expect(t, n, addr, "get sts -o name", "")
	expect(t, n, addr, "apply -f "+f+" --reason first", "statefulset/kv created\n")
	expect(t, n, addr, "apply -f "+f, "statefulset/kv unchanged\n")
	expect(t, n, addr, "diff -f "+f, "")
	n.Settle()
	expect(t, n, addr, "wait sts/kv --for=ready", "statefulset/kv is ready\n")
	more := write(t, "kv.yaml", strings.NewReplacer("replicas: 2", "replicas: 3", "infinity", "1h").Replace(kvDefinition))
	golden(t, "output/plan.txt", call(t, t.Context(), n, "", "plan", "-f", more, "--addr", addr).stdout)
	golden(t, "output/diff.txt", call(t, t.Context(), n, "", "diff", "-f", more, "--addr", addr).stdout)
	expect(t, n, addr, "apply -f "+more+" -o name", "statefulset/kv\n")

	// The output of get can be applied, and changes nothing.
	r := call(t, t.Context(), n, "", "get", "sts", "kv", "-o", "yaml", "--addr", addr)
	back := call(t, t.Context(), n, r.stdout, "apply", "-f", "-", "--addr", addr)
	if back.status != exitOK || back.stdout != "statefulset/kv unchanged\n" {
		t.Errorf("apply of get -o yaml = %d %s%s, want statefulset/kv unchanged", back.status, back.stdout, back.stderr)
	}
	n.Settle()
	expect(t, n, addr, "wait sts/kv --for=ready", "statefulset/kv is ready\n")
	expect(t, n, addr, "delete sts kv", "statefulset/kv is being deleted (its volumes are retained)\n")
	n.Settle()
	expect(t, n, addr, "wait sts/kv --for=deleted", "statefulset/kv is deleted\n")
}

// A definition that omits replicas keeps the count that scale has set. Applying a definition also keeps a pause.
func TestApplyKeepsOmittedSettings(t *testing.T) {
	t.Parallel()
	manifest := `apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kv}
spec:
  selector: {matchLabels: {app: kv}}
  template:
    metadata: {labels: {app: kv}}
    spec:
      containers:
      - {name: main, image: none, command: [sleep, infinity]}
`
	for name, text := range map[string]string{"native": strings.Replace(kvDefinition, "  replicas: 2\n", "", 1), "manifest": manifest} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := servertest.New("node-1")
			n.Form(3)
			addr := serve(t, n)
			wants := func(replicas string) {
				t.Helper()
				expect(t, n, addr, "get sts kv -o jsonpath={.spec.replicas}", replicas+"\n")
			}
			f, other := write(t, "kv.yaml", text), write(t, "kv.yaml", strings.Replace(text, "infinity", "1h", 1))
			expect(t, n, addr, "apply -f "+f, "statefulset/kv created\n")
			wants("1")
			n.Settle()
			expect(t, n, addr, "scale kv --replicas 4", "statefulset/kv scaled to 4\n")
			expect(t, n, addr, "rollout pause kv", "statefulset/kv paused\n")
			n.Settle()
			expect(t, n, addr, "apply -f "+f, "statefulset/kv unchanged\n")
			expect(t, n, addr, "apply -f "+other, "statefulset/kv configured\n")
			wants("4")
			expect(t, n, addr, "get sts kv -o jsonpath={.status.paused}", "true\n")
			expect(t, n, addr, "delete sts kv", "statefulset/kv is being deleted (its volumes are retained)\n")
			n.Settle()
			expect(t, n, addr, "apply -f "+f, "statefulset/kv created\n")
			wants("1")
		})
	}
	t.Run("explicit", func(t *testing.T) {
		t.Parallel()
		n := servertest.New("node-1")
		n.Form(3)
		addr := serve(t, n)
		f := write(t, "kv.yaml", kvDefinition)
		expect(t, n, addr, "apply -f "+f, "statefulset/kv created\n")
		n.Settle()
		expect(t, n, addr, "scale kv --replicas 4", "statefulset/kv scaled to 4\n")
		n.Settle()
		if r := call(t, t.Context(), n, "", "plan", "-f", f, "--addr", addr); !strings.Contains(r.stdout, "replicas will change from 4 to 2") {
			t.Errorf("plan printed %s%s, want the change of replicas from 4 to 2", r.stdout, r.stderr)
		}
	})
}

// A Program is applied before the sets, and a dry run uses it although it is not stored yet.
func TestApplyProgram(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	addr := serve(t, n)
	f := write(t, "db.yaml", `apiVersion: supd/v1
kind: StatefulSet
metadata: {name: db}
spec:
  processes:
  - {name: main, image: "sleeper:1"}
---
apiVersion: supd/v1
kind: Program
metadata: {name: "sleeper:1"}
spec: {command: [sleep, infinity]}
`)
	expect(t, n, addr, "apply --dry-run -f "+f, "program/sleeper:1 created (dry run)\nstatefulset/db created (dry run)\n")
	expect(t, n, addr, "plan -f "+f, "program/sleeper:1 would be created\nstatefulset/db would be created\n   1  reserve db-0 on node-1\n   2  start db-0 on node-1\n")
	expect(t, n, addr, "apply -f "+f, "program/sleeper:1 created\nstatefulset/db created\n")
	if r := call(t, t.Context(), n, "", "delete", "prog", "sleeper:1", "--addr", addr); r.status != 4 || !strings.Contains(r.stderr, "it is used by statefulsets") {
		t.Errorf("deleting a Program that db uses = %+v, want a refusal", r)
	}
}

func TestChanges(t *testing.T) {
	t.Parallel()
	n := servertest.Story()
	addr := serve(t, n)
	expect(t, n, addr, "node cordon node-2", "node/node-2 cordoned\n")
	expect(t, n, addr, "node cordon no/node-2", "node/node-2 unchanged\n")
	expect(t, n, addr, "node uncordon node-3", "node/node-3 uncordoned\n")
	expect(t, n, addr, "scale web --replicas 2", "statefulset/web unchanged\n")
	expect(t, n, addr, "scale sts/web --replicas 1 --accept-unhealthy web-1", "statefulset/web scaled to 1\n")
	expect(t, n, addr, "restart web", "statefulset/web is restarting, one member at a time\n")
	expect(t, n, addr, "restart web-0", "member/web-0 is scheduled for restart\n")
	expect(t, n, addr, "delete member web-0", "member/web-0 is stopping and will be recreated\n")
	if r := call(t, t.Context(), n, "", "volume", "release", "web-2", "--addr", addr); r.status != 3 || !strings.Contains(r.stderr, "supctl get volumes") {
		t.Errorf("releasing a member = %+v, want the command that lists volumes", r)
	}
	expect(t, n, addr, "volume release volume/data-web-2", "volume/data-web-2 is released and will be deleted after 2026-01-03T03:18:05Z. To restore it, run: supctl volume undo-release data-web-2\n")
	expect(t, n, addr, "volume undo-release pvc/data-web-2", "volume/data-web-2 is being restored from the trash\n")
	n.Settle()
	expect(t, n, addr, "volume release data-web-2 --now --confirm data-web-2", "volume/data-web-2 is being deleted\n")
}

// lineWriter sends a command's output to a channel, line by line.
type lineWriter struct {
	mu  sync.Mutex
	buf bytes.Buffer // guarded by mu
	ch  chan string
}

func (w *lineWriter) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.buf.Write(b)
	for {
		line, err := w.buf.ReadString('\n')
		if err != nil {
			w.buf.WriteString(line)
			return len(b), nil
		}
		w.ch <- line
	}
}

// A command with --wait returns when the set is ready, and not before.
func TestFollow(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	addr := serve(t, n)
	for _, step := range []struct{ args, done string }{
		{"apply -f " + write(t, "kv.yaml", kvDefinition) + " --wait --timeout 1m", "ready"},
		{"scale kv --replicas 1 --wait", "ready"},
		{"restart kv --wait", "ready"},
		{"restart kv-0 --wait", "ready"},
		{"delete member kv-0 --wait", "ready"},
		{"delete sts kv --wait", "deleted"},
	} {
		progress := &lineWriter{ch: make(chan string, 100)}
		a := &app{stdin: strings.NewReader(""), stdout: io.Discard, stderr: progress, now: n.Now}
		done := make(chan int, 1)
		go func() { done <- a.run(t.Context(), append(strings.Fields(step.args), "--addr", addr)) }()
		line := <-progress.ch // the command is waiting, and the cluster has not acted yet
		select {
		case status := <-done:
			t.Fatalf("supctl %s returned %d before the cluster acted: %s", step.args, status, line)
		default:
		}
		n.Settle()
		if status := <-done; status != exitOK {
			t.Errorf("supctl %s = %d, want 0", step.args, status)
		}
		for len(progress.ch) > 0 {
			line = <-progress.ch
		}
		if strings.HasPrefix(step.args, "scale") && strings.TrimSpace(line) != "statefulset/kv: 1 of 1 ready, 1 updated" {
			t.Errorf("supctl %s ended with %q, want 1 of 1 ready, 1 updated", step.args, line)
		}
	}
}

// A watch prints each change as another row, or as one JSON object per line.
func TestWatchOutput(t *testing.T) {
	t.Parallel()
	n := servertest.Story()
	addr := serve(t, n)
	ctx, cancel := context.WithCancel(t.Context())
	out := &lineWriter{ch: make(chan string, 100)}
	a := &app{stdin: strings.NewReader(""), stdout: out, stderr: io.Discard, now: n.Now}
	done := make(chan int, 1)
	go func() { done <- a.run(ctx, []string{"get", "m", "-w", "-l", "app=web", "--addr", addr}) }()
	for _, want := range []string{"NAME", "web-0", "web-1"} {
		if line := <-out.ch; !strings.HasPrefix(line, want) {
			t.Errorf("got %q, want %s", line, want)
		}
	}
	n.Heal("default", "web-1")
	if line := <-out.ch; !strings.HasPrefix(line, "web-1   1/1     Running   yes") {
		t.Errorf("got %q, want web-1 healthy", line)
	}
	cancel()
	if status := <-done; status != exitOK {
		t.Errorf("the exit status after Ctrl-C is %d, want 0", status)
	}

	ctx, cancel = context.WithCancel(t.Context())
	a = &app{stdin: strings.NewReader(""), stdout: out, stderr: io.Discard, now: n.Now}
	go func() { done <- a.run(ctx, []string{"get", "m", "web-0", "-w", "-o", "json", "--addr", addr}) }()
	var m spec.Member
	if line := <-out.ch; json.Unmarshal([]byte(line), &m) != nil || m.Metadata.Name != "web-0" {
		t.Errorf("got %q, want web-0 as JSON", line)
	}
	cancel()
	<-done
}
