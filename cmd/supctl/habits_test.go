package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// typeLines runs command lines, lets the cluster settle after each, and returns what a terminal would show. It replaces
// FILE with file.
func typeLines(t *testing.T, n *servertest.Node, file, lines string) string {
	t.Helper()
	addr := serve(t, n)
	var out strings.Builder
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		args := append([]string{"--addr", addr, "--request-timeout", "5m"}, strings.Fields(strings.ReplaceAll(line, "FILE", file))...)
		r := call(t, t.Context(), n, "", args...)
		fmt.Fprintf(&out, "$ supctl %s\n%s%s", strings.TrimSpace(line), r.stdout, r.stderr)
		if r.status != exitOK {
			fmt.Fprintf(&out, "exit %d\n", r.status)
		}
		n.Settle()
	}
	return strings.ReplaceAll(out.String(), file, "FILE")
}

func threeOfWeb() *servertest.Node {
	n := servertest.New("node-1")
	n.Form(3)
	set := servertest.Web(3)
	set.Spec.MinReady = new(spec.Duration)
	n.Put(set)
	n.Settle()
	return n
}

func TestHabitsThatRead(t *testing.T) {
	t.Parallel()
	golden(t, "output/habits-read.txt", typeLines(t, servertest.Story(), write(t, "web.yaml", strings.Replace(kvDefinition, "kv", "web", 1)), `
		get all
		get sts,svc db -o name
		get sts/web pod/db-0 -o jsonpath={.items[*].kind}
		get -f FILE --no-headers --show-labels
		get nodes -L zone,rack --field-selector spec.unschedulable=false
		get pods --sort-by={.spec.ordinal} -o custom-columns=NAME:.metadata.name,NODE:.spec.nodeName,X:.nothing
		get pods --sort-by .metadata.creationTimestamp -o name
		get pods --field-selector spec.set==web,status.ready!=true -o jsonpath={.items[*].metadata.name}
		get pods --field-selector status.phse!=Running
		get pods -o custom-columns=NAME
		get sts nope --ignore-not-found
		get sts,svc -n nowhere
		get svc db -o hcl
		get pods -o hcl
		get sts,pods -w
		ps web -o name
		describe sts -l app=none
		wait --for=condition=Ready pod/web-0 node/node-1
		wait --for=condition=ready=false pods -l supd/ordinal=1,app=web
		wait --for=condition=Ready pods -l app=none
		wait --for=delete pod web-8 web-9
		wait --for=create -f FILE
		wait --for=jsonpath={.status.conditions[?(@.type=="Available")].status}=False sts/web
		wait --for=jsonpath={.spec.ip} pod/web-0
		wait --for=jsonpath={.status.phas}=Running pod/web-0
		aply -f FILE
		patch sts web -p {}
		set env sts/web A=b
		up -d
		rollout histry web
		get membres
		get deploy
		get pods --show-label
		delete pod web-0 --force
		get member web0
		describe sts/wbe
		restart we
		cordon node1`))
}

const shopManifest = `apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kv, namespace: shop}
spec:
  selector: {matchLabels: {app: kv}}
  template:
    metadata: {labels: {app: kv}}
    spec:
      containers:
      - {name: main, image: none, command: [sleep, infinity]}
`

func TestHabitsThatChange(t *testing.T) {
	t.Parallel()
	golden(t, "output/habits-change.txt", typeLines(t, threeOfWeb(), write(t, "kv.yaml", shopManifest), `
		scale sts web --replicas=4
		scale web 2
		scale web=3
		scale web 2 --replicas 3
		scale web=2 db=3
		scale pod/web-0 2
		rollout restart statefulset web
		rollout pause sts web
		rollout resume sts web
		restart web-0 pod/web-1 web-0
		restart web-0 nope
		label sts web tier=front app- --overwrite
		label sts web tier=back --overwrite=false
		label sts web tier=!
		label pod web-0 a=b
		get pods -l tier=front -o name
		label nodes node-1 node-2 disk=fast
		cordon -l disk=fast
		uncordon node-1 node-2
		drain node-3 --ignore-daemonsets --wait=false
		drain node-3
		apply -f FILE
		get pods -A -l app=kv -o name
		get sts -A -l app=kv -o name
		scale -f FILE --replicas 2
		restart -f FILE
		delete sts
		delete sts --all
		delete sts/web vol/data-web-0
		delete sts web kv --if-version 3
		delete sts nope web
		delete -f FILE
		delete -f FILE --ignore-not-found`))
}

func TestStopAndStart(t *testing.T) {
	t.Parallel()
	golden(t, "output/habits-stop.txt", typeLines(t, threeOfWeb(), "FILE", `
		stop web-1 --reason fsck --wait=false
		stop web-1
		get sts,members
		explain web-1
		explain web
		stop web-0
		scale web 2
		rollout status web
		start web-1 --wait=false
		stop sts web --reason backup --wait=false
		stop web
		get sts,members,volumes
		explain web
		explain web-0
		start web-0
		restart web
		scale web 2
		scale web 4 --wait
		start web --wait=false
		start web
		get sts`))
}

// delete waits for a set to be gone, because the cluster refuses to delete the service of a set that still exists.
func TestDeleteWaitsForSetsBeforeWhatTheyUse(t *testing.T) {
	t.Parallel()
	n := servertest.Story()
	n.Sleep("node-1", false)
	n.Sleep("node-2", false)
	var out bytes.Buffer
	a := &app{stdout: &out, now: n.Now, stderr: onWrite(func(line string) {
		if strings.Contains(line, "waiting for deletion") {
			n.Settle()
		}
	})}
	status := a.run(t.Context(), []string{"delete", "prog/mysql:5.7", "svc/db", "sts/db", "--addr", serve(t, n)})
	if v := n.View(); status != exitOK || v.Service(spec.DefaultNS, "db") != nil || v.Program(spec.DefaultNS, "mysql:5.7") != nil {
		t.Errorf("delete = %d, want all three gone:\n%s", status, &out)
	}
}

// onWrite is a writer that calls a function.
type onWrite func(string)

func (f onWrite) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

func TestWatchOnlyShowsSelectedChanges(t *testing.T) {
	t.Parallel()
	n := threeOfWeb()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var lines []string
	a := &app{stderr: io.Discard, now: n.Now, stdout: onWrite(func(line string) {
		if lines = append(lines, strings.Join(strings.Fields(line), " ")); len(lines) > 1 {
			cancel()
			return
		}
		n.Do(&state.CordonNode{Name: "node-1", Cordon: true})
		n.Do(&state.CordonNode{Name: "node-2", Cordon: true})
	})}
	a.run(ctx, strings.Fields("get nodes --watch-only --field-selector metadata.name=node-2 -o custom-columns=N:metadata.name,C:spec.cordoned --addr "+serve(t, n)))
	if got := strings.Join(lines, ", "); got != "N C, node-2 true" {
		t.Errorf("got %q, want the header and the change of node-2", got)
	}
}

func TestEdit(t *testing.T) {
	n := threeOfWeb()
	addr, tmp := serve(t, n), t.TempDir()
	t.Setenv("TMPDIR", tmp)
	revision := n.View().Set(spec.DefaultNS, "web").Revision
	for _, c := range []struct {
		editor, flags, says    string
		status, replicas, kept int
	}{
		{"true", "", "--yes", exitRefused, 3, 0},
		{"true", "-y", "unchanged", exitOK, 3, 0},
		{"false", "-y", "editor", exitFailed, 3, 0},
		{"sed -i /replicas/s/3/4/", "-y", "web-3", exitOK, 4, 0},
		{"sed -i /replicas/s/4/5/", "-y -o yaml", "+  replicas: 5", exitOK, 5, 0},
		{"sed -i s/replicas/replicsa/", "-y", "replicsa", exitUsage, 5, 1},
		{"sed -i 1s/web/other/", "-y", "a different object", exitUsage, 5, 2},
		{"sed -i -e /replicas/s/5/6/ -e '1w /dev/stderr'", "-y", "resourceVersion", exitRefused, 7, 3},
	} {
		t.Setenv("KUBE_EDITOR", c.editor)
		var out, errs strings.Builder
		a := &app{stdout: &out, now: n.Now, stderr: onWrite(func(text string) {
			if errs.WriteString(text); strings.HasPrefix(text, `statefulset "web"`) { // in the last case, another user changes the set first
				n.Do(&state.ScaleSet{Namespace: spec.DefaultNS, Name: "web", Replicas: 7})
			}
		})}
		status := a.run(t.Context(), strings.Fields("edit sts web --addr "+addr+" "+c.flags))
		kept, err := filepath.Glob(tmp + "/supctl-edit-*")
		set := n.View().Set(spec.DefaultNS, "web")
		if said := out.String() + errs.String(); err != nil || status != c.status || !strings.Contains(said, c.says) || set.Replicas() != c.replicas || len(kept) != c.kept || set.Revision != revision {
			t.Errorf("%+v: status %d, %d replicas, revision %s (was %s), kept %v %v\n%s", c, status, set.Replicas(), set.Revision, revision, kept, err, said)
		}
		n.Settle()
	}
}

func TestCompletion(t *testing.T) {
	t.Parallel()
	n := servertest.Story()
	addr := serve(t, n)
	for typed, want := range map[string]string{
		"get s": "statefulsets services secrets", "get sts,m": "sts,members", "get sts ": "db web", "describe pod/w": "pod/web-0 pod/web-1",
		"stop web-0 w": "web web-1", "rollout undo ": "db web", "drain node-3": "node-3", "volume release data-web-2": "data-web-2",
		"logs d": "db db-0 db-1", "exec w": "web-0 web-1", "get sts -n nowhere ": "", "get sts -n ": "default", "get sts -o y": "yaml",
		"get sts --addr unix://" + t.TempDir() + "/none --request-timeout 1ms ": "",
	} {
		r := call(t, t.Context(), n, "", append([]string{"__complete", "--addr", addr, "--request-timeout", "5m"}, strings.Split(typed, " ")...)...)
		if got := strings.Join(strings.Fields(r.stdout), " "); got != strings.TrimSpace(want+" :4") {
			t.Errorf("supctl %s<TAB> offers %q, want %q", typed, got, want)
		}
	}
}

func TestVersionFlag(t *testing.T) {
	t.Parallel()
	want := call(t, t.Context(), nil, "", "version", "--client")
	for _, flag := range []string{"--version", "-v"} {
		if got := call(t, t.Context(), nil, "", flag); got != want {
			t.Errorf("supctl %s = %v, want %v", flag, got, want)
		}
	}
}

// stuckPipe sends SIGTERM when it is read or written, and then blocks until end is closed.
type stuckPipe struct {
	signals chan os.Signal
	end     <-chan struct{}
}

func (p stuckPipe) Write(b []byte) (int, error) { return p.Read(b) }

func (p stuckPipe) Read([]byte) (int, error) {
	select {
	case p.signals <- syscall.SIGTERM:
	case <-p.end:
	}
	<-p.end
	return 0, io.ErrClosedPipe
}

func TestASignalEndsACommandThatIsStuck(t *testing.T) {
	t.Parallel()
	for args, grace := range map[string]time.Duration{"apply -f -": time.Hour, "validate -f -": time.Hour, "convert -f - -o hcl": time.Hour, "version --client": 0} {
		ctx, release := context.WithCancel(t.Context())
		pipe, failed := stuckPipe{make(chan os.Signal), ctx.Done()}, make(chan string)
		a := &app{stdin: pipe, stdout: pipe, stderr: onWrite(func(line string) { failed <- line })}
		if got := a.runUntil(pipe.signals, grace, strings.Fields(args)); got != 143 {
			t.Errorf("supctl %s = %d after SIGTERM, want 143", args, got)
		}
		release()
		<-failed
	}
}

func TestSortOrderOfValues(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{{"9", "10"}, {"web-9", "web-10"}, {"900Mi", "1Gi"}, {"", "a"}, {"2026-01-02T03:04:05Z", "2026-01-02T03:04:05.5Z"}} {
		if compareValues(c[0], c[1]) >= 0 || compareValues(c[1], c[0]) <= 0 {
			t.Errorf("%q does not come before %q", c[0], c[1])
		}
	}
}
