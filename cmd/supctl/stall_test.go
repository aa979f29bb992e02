package main

import (
	"io"
	"strings"
	"testing"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// following runs supctl in the background. The command has begun to wait once it prints its first line of progress.
func following(t *testing.T, n *servertest.Node, addr, args string) (done <-chan int, progress *lineWriter) {
	t.Helper()
	progress = &lineWriter{ch: make(chan string, 1000)}
	a := &app{stdin: strings.NewReader(""), stdout: io.Discard, stderr: progress, now: n.Now}
	status := make(chan int, 1)
	go func() { status <- a.run(t.Context(), append(strings.Fields(args), "--addr", addr)) }()
	return status, progress
}

// A waiting command exits with 1 when the set has stalled. It does not exit immediately for an earlier stall, which its
// own change may resolve.
func TestWaitEndsWhenStalled(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	addr := serve(t, n)
	expect(t, n, addr, "apply -f "+write(t, "kv.yaml", kvDefinition), "statefulset/kv created\n")
	n.Settle()
	n.Sleep("node-1", true) // its agent does nothing
	changed := func(what string) string {
		return write(t, "kv.yaml", strings.Replace(kvDefinition, "infinity", what, 1))
	}
	labelled := func(label string) string {
		return write(t, "kv.yaml", strings.NewReplacer("infinity", "2h", "name: kv", "name: kv\n  labels: {tier: "+label+"}").Replace(kvDefinition))
	}
	over := spec.DefaultProgressDeadline.D() + time.Second
	for _, c := range []struct {
		name, args string
		under      bool // the command waits first, even if the set was already stalled
		touch      string
		says       string
	}{
		{"a rollout stalls", "apply --wait -f " + changed("1h"), true, "", "the rollout of statefulset kv has stalled: no progress for 10m0s ("},
		{"a better definition ends the old stall", "apply --wait -f " + changed("2h"), true, "", "supctl rollout undo kv"},
		{"a change leaves the stall in place", "apply --wait -f " + labelled("front"), true, labelled("back"), "has stalled"},
		{"an unchanged definition", "apply --wait -f " + labelled("back"), false, "", "has stalled"},
		{"rollout status waits after the stall", "rollout status kv", false, "", "has stalled"},
		{"rollout status does not wait", "rollout status kv --wait=false", false, "", "has stalled"},
		{"a restart", "restart kv --wait", true, labelled("side"), "has stalled"},
		{"more members", "scale kv --replicas 3 --wait", true, "", "has stalled"},
	} {
		done, progress := following(t, n, addr, c.args)
		if c.under {
			line := <-progress.ch
			select {
			case status := <-done:
				t.Fatalf("%s: supctl %s returned %d immediately, want it to wait: %s", c.name, c.args, status, line)
			default:
			}
			n.Advance(over)
		}
		if c.touch != "" { // a change to the set makes the stream report it again
			expect(t, n, addr, "apply -f "+c.touch, "statefulset/kv configured\n")
		}
		status := <-done
		var last string
		for len(progress.ch) > 0 {
			last = <-progress.ch
		}
		if status != exitFailed || !strings.Contains(last, c.says) {
			t.Errorf("%s: supctl %s = %d, want 1 and %q, and its last line was %s", c.name, c.args, status, c.says, last)
		}
	}
}

// A wait for a revision names the revision that replaced it, and the author of that revision.
func TestWaitNamesWhoReplacedTheRevision(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	addr := serve(t, n)
	with := func(what string) string {
		return write(t, "kv.yaml", strings.Replace(kvDefinition, "infinity", what, 1))
	}
	expect(t, n, addr, "apply -f "+with("1h"), "statefulset/kv created\n")
	n.Settle()
	n.Sleep("node-1", true) // its agent does nothing
	for i, args := range []string{"apply --wait -f " + with("2h"), "rollout status kv", "rollout undo kv --to-revision 2 --wait"} {
		done, progress := following(t, n, addr, args)
		<-progress.ch
		expect(t, n, addr, "apply --reason urgent -f "+with(strings.Repeat("3", i+1)+"h"), "statefulset/kv configured\n")
		status := <-done
		var last string
		for len(progress.ch) > 0 {
			last = <-progress.ch
		}
		if status != exitFailed || !strings.Contains(last, "was superseded by revision kv-") || !strings.Contains(last, " from ") || !strings.Contains(last, "(urgent)") {
			t.Errorf("supctl %s = %d, want 1 and the author of the new revision, and its last line was %s", args, status, last)
		}
	}
}

// TestStall checks when a stall ends a wait, depending on whether it predates the change and whether a rollback is due.
func TestStall(t *testing.T) {
	t.Parallel()
	deadline := spec.Duration(time.Minute)
	at := servertest.Epoch
	set := func(since time.Duration, auto bool) *spec.StatefulSet {
		s := &spec.StatefulSet{
			Spec:   spec.StatefulSetSpec{ProgressDeadline: &deadline, AutoRollback: auto},
			Status: &spec.StatefulSetStatus{CurrentRevision: "a", UpdateRevision: "b"},
		}
		if since >= 0 {
			stalled := at.Add(since)
			s.Status.Conditions = []spec.Condition{{Type: spec.ConditionStalled, Status: "True", Since: &stalled}}
		}
		return s
	}
	type sample struct {
		after time.Duration
		set   *spec.StatefulSet
		ends  bool
	}
	none, old, later := set(-1, false), set(0, false), set(2*time.Hour, false)
	for _, c := range []struct {
		name   string
		before *stall
		looks  []sample
	}{
		{"a new stall", stallBefore(none, true), []sample{{0, none, false}, {1, old, true}}},
		{"an earlier stall", stallBefore(old, true), []sample{{0, old, false}, {59 * time.Second, old, false}, {time.Minute, old, true}}},
		{"an earlier stall, progress, a new stall", stallBefore(old, true), []sample{{0, old, false}, {1, none, false}, {2, later, true}}},
		{"an earlier stall replaced by a new one", stallBefore(old, true), []sample{{0, old, false}, {2, later, true}}},
		{"a stall after a write that changed nothing", stallBefore(old, false), []sample{{0, old, true}}},
		{"unknown earlier status, stalled at first", stallBefore(&spec.StatefulSet{}, true), []sample{{0, old, false}, {time.Minute, old, true}}},
		{"unknown earlier status, not stalled at first", stallBefore(&spec.StatefulSet{}, true), []sample{{0, none, false}, {1, old, true}}},
		{"an automatic rollback is due", &stall{}, []sample{{0, set(0, true), false}, {59 * time.Second, set(0, true), false}, {time.Minute, set(0, true), true}}},
	} {
		for i, l := range c.looks {
			if err := c.before.judge(l.set, at.Add(l.after)); (err != nil) != l.ends {
				t.Errorf("%s: sample %d = %v, want an error: %v", c.name, i, err, l.ends)
			}
		}
	}
}
