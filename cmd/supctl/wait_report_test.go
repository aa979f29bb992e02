package main

import (
	"context"
	"strings"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// crashLoop is a cluster in which kv-0, which has no probe, keeps crashing.
type crashLoop struct{ scripted }

const crashAdvice = `. Last log line: "default/kv-0 main earlier". Run: supctl logs kv-0`

func newCrashLoop(t *testing.T) crashLoop {
	t.Helper()
	n := servertest.New("node-1")
	n.Form(1)
	l := crashLoop{scriptOf(t, n, n.Options(), nil)}
	l.do("apply -f -", kvDefinition, exitOK, "created")
	n.Settle()
	l.flap(time.Second)
	return l
}

// flap lets time pass, and then crashes or restarts the member.
func (l crashLoop) flap(after time.Duration) {
	l.n.Advance(after)
	m := l.n.View().MemberNamed(spec.DefaultNS, "kv-0")
	seen := m.Seen
	seen.Ready = !seen.Ready
	seen.Steady, seen.Crashing = false, true
	seen.Reason, seen.Message = spec.ReasonCrashLoop, "process main exited with status 1"
	seen.Restarts++
	l.n.See(m, seen)
}

func TestACrashLoopStallsWithoutARollout(t *testing.T) {
	t.Parallel()
	l := newCrashLoop(t)
	for range 12 {
		l.flap(time.Minute)
	}
	l.do("rollout status kv --wait=false", "", exitFailed, "has stalled: no progress for 10m0s (kv-0: process main exited with status 1)")
	l.do("rollout status kv --wait=false", "", exitFailed, crashAdvice)
	l.do("apply --wait -f -", kvDefinition, exitFailed, crashAdvice)
}

func TestAWaitNamesACrashOnce(t *testing.T) {
	t.Parallel()
	l := newCrashLoop(t)
	var out strings.Builder
	a := &app{stderr: &out, now: l.n.Now, requestTimeout: time.Minute}
	a.flags.Addr = l.addr
	c, err := a.client()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	f := follower{
		kind: setKind, namespace: spec.DefaultNS, name: "kv", progress: a.progress(),
		judge: decodeJudge("statefulset", "kv", func(s *spec.StatefulSet) (verdict, error) { return setSettled(s, 0), nil }),
	}
	report := f.report(c)
	lookups := make(chan time.Time)
	close(lookups)
	for range 24 {
		if _, err := f.poll(t.Context(), report, lookups); err != nil {
			t.Fatal(err)
		}
		l.flap(5 * time.Second)
	}
	if got := out.String(); strings.Count(got, "\n") != 2 || strings.Count(got, crashAdvice) != 1 {
		t.Errorf("two minutes printed %q, want one line of progress and one with %q", got, crashAdvice)
	}
}

func TestAnInterruptedWaitNamesItsCause(t *testing.T) {
	t.Parallel()
	for _, args := range []string{
		"apply --wait -f -", "rollout status kv", "wait sts/kv --for=available", "wait member/kv-0 --for=ready",
		"scale kv --replicas 3 --wait", "restart kv --wait", "restart kv-1 --wait", "start kv-0",
	} {
		l := newCrashLoop(t)
		ctx, interrupt := context.WithCancel(t.Context())
		out := &interrupter{interrupt: interrupt}
		a := &app{stdin: strings.NewReader(kvDefinition), stdout: &strings.Builder{}, stderr: out, now: l.n.Now}
		status := a.run(ctx, append(strings.Fields(args), "--addr", l.addr))
		interrupt()
		if status != exitInterrupted || !strings.Contains(out.last, crashAdvice) {
			t.Errorf("supctl %s = %d and %q, want %d and %q", args, status, out.last, exitInterrupted, crashAdvice)
		}
	}
}

func TestATimeoutQuotesTheLogOfAMemberThatIsOnlyUnready(t *testing.T) {
	t.Parallel()
	l := newCrashLoop(t)
	l.n.Sicken(spec.DefaultNS, "kv-0", "connection refused")
	l.do("wait sts/kv --for=ready --timeout 1s", "", exitTimeout,
		`connection refused. Last log line: "default/kv-0 main three". Check that the program listens on ${member.ip} and the definition's port. `+
			"After you change the program, restart its set with supctl restart. Run: supctl logs kv-0")
}

func TestAFailureFromBeforeACorrectionSaysSo(t *testing.T) {
	t.Parallel()
	l := newCrashLoop(t)
	corrected := strings.Replace(kvDefinition, "infinity", "1d", 1)
	l.do("apply -f -", corrected, exitOK, "configured")
	l.do("wait sts/kv --for=ready --timeout 1s", "", exitTimeout, "This member still has an earlier definition")
}

func TestARefusedProbeGetsItsAdviceDuringARollout(t *testing.T) {
	t.Parallel()
	var cause waitCause
	cause.Reason, cause.Message = spec.ReasonNotReady, "connect: connection refused. kv-2 is running the new revision"
	if got := cause.sentence(); !strings.Contains(got, "Check that the program listens") {
		t.Errorf("got %q, want the advice on the address", got)
	}
}

func TestAnUnexpandedVariableGetsItsAdvice(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]bool{`invalid port: '$PORT'`: true, `open "$DATA/db": not found`: true, `$HOME is not set`: false} {
		var cause waitCause
		cause.LastLogLine = line
		if got := cause.sentence(); strings.Contains(got, "without a shell") != want {
			t.Errorf("got %q, want the advice on templates: %v", got, want)
		}
	}
}

// interrupter presses Ctrl-C at the first line of progress.
type interrupter struct {
	interrupt func()
	last      string
}

func (w *interrupter) Write(line []byte) (int, error) {
	w.last = string(line)
	if !strings.HasPrefix(w.last, "warning") {
		w.interrupt()
	}
	return len(line), nil
}

func TestAWaitWithACommandIsShownInFullBesideAFailure(t *testing.T) {
	t.Parallel()
	const advice = "keeps its revision, because the new one fails. Run supctl rollout undo kv, or supctl delete member kv-1 kv-2"
	for _, terminal := range []bool{false, true} {
		var out strings.Builder
		f := follower{kind: setKind, name: "kv", progress: &progress{out: &out, now: time.Now, terminal: terminal}}
		report := f.report(nil)
		set := &spec.StatefulSet{Status: &spec.StatefulSetStatus{
			Failure:  &spec.MemberFailure{Member: "kv-0", Message: "it exited"},
			WaitsFor: []spec.Wait{{Subject: "kv-2", On: "kv-0", Message: "is waiting for kv-0"}},
		}}
		for range 3 {
			report.show(nil, setReady(set, 0))
			set.Status.WaitsFor = append(set.Status.WaitsFor, spec.Wait{Subject: "kv-1", On: "kv-0", Message: advice})
		}
		if got := out.String(); strings.Count(got, advice) != 1 || strings.Contains(got, "is waiting") {
			t.Errorf("with terminal=%v got %q, want the advice once, and no member that only waits", terminal, got)
		}
	}
}

func TestAWaitForgetsItsStatusWhenTheDaemonStops(t *testing.T) {
	t.Parallel()
	f := follower{kind: setKind, name: "kv"}
	report := f.report(nil)
	report.show(nil, verdict{note: "supd is stopping all members"})
	report.showOutage(syscall.ECONNREFUSED)
	if got := report.outcome(t.Context()); !strings.HasPrefix(got, "status unknown: connection refused") {
		t.Errorf("got %q, want the lost connection", got)
	}
}

func TestANewSetWithoutAProbeIsOnlyKnownToStart(t *testing.T) {
	t.Parallel()
	for probe, want := range map[*spec.Probe]bool{nil: true, {Notify: true}: false} {
		s := &spec.StatefulSet{Spec: spec.StatefulSetSpec{Replicas: new(1), Processes: []spec.Process{{Readiness: probe}}}}
		if got := isReadyOnceStarted(s); got != want {
			t.Errorf("with the probe %v: got %t, want %t", probe, got, want)
		}
	}
}
