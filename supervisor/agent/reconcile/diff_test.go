package reconcile

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// A process with a higher epoch than its member's is stopped if the cluster's counter has reached that epoch. The View is
// then not merely out of date.
func TestAnEpochOfALostLogIsStopped(t *testing.T) {
	t.Parallel()
	m := &state.Member{Namespace: "default", Set: "web", Node: "n1", Desired: state.DesiredRun, Epoch: 5}
	tpl := &spec.Template{Processes: []spec.Process{{Name: "a"}}}
	f := Facts{Fresh: true, Records: []keeper.Status{{Member: "default/web-0", Process: "a", Epoch: 9, State: keeper.Running, PID: 7}}}
	for last, want := range map[uint64]string{8: "[]", 9: "[stop a epoch 9 (epoch is from a lost part of the Raft log)]"} {
		p := Part{Member: m, Template: tpl, Cluster: &state.Cluster{Epoch: last}}
		if got := fmt.Sprint(Diff(p, f)); got != want {
			t.Errorf("with the cluster's counter at %d, got %s, want %s", last, got, want)
		}
	}
}

// The members of an ordered set may run for long after it is deleted, so they still get their new peers.
func TestMembersThatAreAboutToStopAreNotRenderedAgain(t *testing.T) {
	t.Parallel()
	m := &state.Member{Namespace: "default", Set: "web", Node: "n1", Desired: state.DesiredRun, Epoch: 5}
	f := Facts{Fresh: true, Prepared: 5, Stale: true, Records: []keeper.Status{{Member: "default/web-0", Process: "a", Epoch: 5, State: keeper.Running, PID: 7}}}
	for policy, want := range map[string]string{spec.Parallel: "[]", spec.OrderedReady: "[refresh epoch 5]"} {
		p := Part{Member: m, Template: &spec.Template{Processes: []spec.Process{{Name: "a"}}}, Cluster: &state.Cluster{Epoch: 5}, Set: &state.Set{Deleting: true}}
		p.Set.Spec.PodManagementPolicy = policy
		if got := fmt.Sprint(Diff(p, f)); got != want {
			t.Errorf("%s: got %s, want %s", policy, got, want)
		}
	}
}

func TestDiff(t *testing.T) {
	t.Parallel()
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	tpl := &spec.Template{Processes: []spec.Process{{Name: "a"}, {Name: "b"}}}
	member := func(desired state.Desired, epoch uint64) *state.Member {
		return &state.Member{Namespace: "default", Set: "web", Node: "n1", Desired: desired, Epoch: epoch}
	}
	seen := func(m *state.Member, phase string, pid int) *state.Member {
		m.Seen = state.Observation{Epoch: m.Epoch, Phase: phase, Processes: []spec.ProcessStatus{{Name: "a", PID: pid}}}
		return m
	}
	rec := func(process string, epoch uint64, s keeper.State) keeper.Status {
		r := keeper.Status{Member: "default/web-0", Process: process, Epoch: epoch, State: s}
		if !r.Gone() {
			r.PID = 7
		}
		return r
	}
	unread := rec("a", 5, keeper.Failed) // its record is damaged, and the process is running
	unread.PID = 7
	failed := rec("a", 5, keeper.Failed)
	failed.LastExit = keeper.Exit{Code: 78, At: now}
	fenced, fencing := rec("a", 5, keeper.Stopped), rec("a", 5, keeper.Stopping)
	fenced.Fenced, fencing.Fenced = true, true
	held := rec("a", 5, keeper.Backoff)
	held.Held = true
	run, live := member(state.DesiredRun, 5), func(more ...keeper.Status) []keeper.Status { return more }
	passed := func(names ...string) map[string]bool {
		m := map[string]bool{}
		for _, n := range names {
			m[n] = true
		}
		return m
	}
	both := live(rec("a", 5, keeper.Running), rec("b", 5, keeper.Running))
	for _, c := range []struct {
		name string
		m    *state.Member
		f    Facts
		want string
	}{
		{"an old View is not acted on", run, Facts{Lease: true}, ""},
		{"a reserved member is not started", member(state.DesiredReserved, 0), Facts{Fresh: true, Lease: true}, ""},
		{"leftovers of a reserved member are stopped", member(state.DesiredReserved, 0), Facts{Fresh: true, Records: live(rec("a", 2, keeper.Running))}, "stop a epoch 2 (left over from an earlier member with this name)"},
		{"a start begins with the preparation", run, Facts{Fresh: true, Lease: true}, "prepare epoch 5 with init"},
		{"nothing is prepared without a lease", run, Facts{Fresh: true}, ""},
		{"a failed start waits for its retry", run, Facts{Fresh: true, Lease: true, Retry: now.Add(1)}, ""},
		{"a prepared member starts its first process", run, Facts{Fresh: true, Lease: true, Prepared: 5}, "start a epoch 5"},
		{"a prepared member does not start without a lease", run, Facts{Fresh: true, Prepared: 5}, ""},
		{"the preparation of another epoch does not count", run, Facts{Fresh: true, Lease: true, Prepared: 4}, "prepare epoch 5 with init"},
		{"the second process waits for the first one's startup", run, Facts{Fresh: true, Lease: true, Prepared: 5, Records: live(rec("a", 5, keeper.Running))}, ""},
		{"the second process starts after the first one's startup", run, Facts{Fresh: true, Lease: true, Prepared: 5, Passed: passed("a"), Records: live(rec("a", 5, keeper.Running))}, "start b epoch 5"},
		{"a running member needs no step", run, Facts{Fresh: true, Lease: true, Prepared: 5, Passed: passed("a", "b"), Records: both}, ""},
		{"a member that is found running is adopted", run, Facts{Fresh: true, Passed: passed("a", "b"), Records: both}, "adopt epoch 5"},
		{"a partly started member is adopted without a lease", run, Facts{Fresh: true, Passed: passed("a"), Records: both[:1]}, "adopt epoch 5"},
		{"a partly started member starts its next process", run, Facts{Fresh: true, Lease: true, Prepared: 5, Passed: passed("a"), Records: both[:1]}, "start b epoch 5"},
		{"the keeper restarts a crashed process", run, Facts{Fresh: true, Lease: true, Prepared: 5, Passed: passed("b"), Records: live(rec("a", 5, keeper.Backoff), rec("b", 5, keeper.Running))}, ""},
		{"a process that exited without a keeper is resumed", run, Facts{Fresh: true, Lease: true, Prepared: 5, Passed: passed("b"), Records: live(held, rec("b", 5, keeper.Running))}, "resume a epoch 5"},
		{"a process is not resumed without a lease", run, Facts{Fresh: true, Prepared: 5, Passed: passed("b"), Records: live(held, rec("b", 5, keeper.Running))}, ""},
		{"a failed probe restarts its process", run, Facts{Fresh: true, Prepared: 5, ToRestart: map[string]RestartRequest{"a": {Why: "liveness"}}, Records: both}, "restart a epoch 5 (liveness)"},
		{"new settings and peers are applied", run, Facts{Fresh: true, Prepared: 5, Outdated: []string{"b"}, Stale: true, Passed: passed("a", "b"), Records: both}, "update b; refresh epoch 5"},
		{"a permanently failed process is not restarted", run, Facts{Fresh: true, Lease: true, Prepared: 5, Records: live(failed)}, ""},
		{"a damaged record ends the epoch", run, Facts{Fresh: true, Lease: true, Records: live(rec("a", 5, keeper.Failed))}, "give-up epoch 5 (RecordDamaged); forget a epoch 5"},
		{"a running process with a damaged record is left alone", run, Facts{Fresh: true, Lease: true, Prepared: 5, Passed: passed("b"), Records: live(unread, rec("b", 5, keeper.Running))}, ""},
		{"a process with a damaged record can be stopped", member(state.DesiredStop, 5), Facts{Fresh: true, Lease: true, Records: live(unread)}, "stop a epoch 5"},
		{"a reboot ends the epoch", run, Facts{Fresh: true, Lease: true, Records: live(rec("a", 5, keeper.Stopped), rec("b", 5, keeper.Stopped))}, "give-up epoch 5 (HostRebooted); forget a epoch 5; forget b epoch 5"},
		{"a fence ends the epoch", run, Facts{Fresh: true, Lease: true, Records: live(fenced)}, "give-up epoch 5 (LeaseEnded); forget a epoch 5"},
		{"a process that is being fenced is left to the keeper", run, Facts{Fresh: true, Lease: true, Prepared: 5, Records: live(fencing)}, ""},
		{"one stopped process ends the others", run, Facts{Fresh: true, Lease: true, Records: live(rec("a", 5, keeper.Stopped), rec("b", 5, keeper.Running))}, "stop b epoch 5 (HostRebooted)"},
		{"a record that the keeper has lost ends the epoch", seen(member(state.DesiredRun, 5), spec.MemberRunning, 7), Facts{Fresh: true, Lease: true}, "give-up epoch 5 (KeeperLost)"},
		{"an interrupted start is prepared again", seen(member(state.DesiredRun, 5), spec.MemberStarting, 0), Facts{Fresh: true, Lease: true}, "prepare epoch 5 with init"},
		{"an abandoned epoch is not started", run, Facts{Fresh: true, Lease: true, GivenUp: 5}, ""},
		{"an epoch that was reported stopped is not started", seen(member(state.DesiredRun, 5), spec.MemberStopped, 0), Facts{Fresh: true, Lease: true}, ""},
		{"an epoch that the cluster declared stopped is stopped", seen(member(state.DesiredRun, 5), spec.MemberStopped, 0), Facts{Fresh: true, Lease: true, Prepared: 5, Passed: passed("a", "b"), Records: both}, "stop b epoch 5 (declared stopped by the cluster: )"},
		{"a lower epoch is stopped", run, Facts{Fresh: true, Lease: true, Records: live(rec("a", 4, keeper.Running))}, "stop a epoch 4 (epoch is lower than the member's)"},
		{"a stopped lower epoch is abandoned and forgotten", run, Facts{Fresh: true, Lease: true, Records: live(rec("a", 4, keeper.Stopped))}, "give-up epoch 4 (epoch is lower than the member's); forget a epoch 4"},
		{"an abandoned lower epoch is forgotten", run, Facts{Fresh: true, Lease: true, GivenUp: 4, Records: live(rec("a", 4, keeper.Stopped))}, "forget a epoch 4"},
		{"a higher epoch is left alone", run, Facts{Fresh: true, Lease: true, Records: live(rec("a", 6, keeper.Running))}, ""},
		{"a member that is not assigned here is stopped", nil, Facts{Fresh: true, Records: both}, "stop b epoch 5 (not assigned to this node)"},
		{"a member that is gone is cleaned up", nil, Facts{Fresh: true, GivenUp: 5, HasRunDir: true}, "clean"},
		{"an old View stops no unassigned member", nil, Facts{Records: both}, ""},
		{"a stop begins with the last process", member(state.DesiredStop, 5), Facts{Fresh: true, Records: both}, "stop b epoch 5"},
		{"a stop waits for the process that was asked", member(state.DesiredStop, 5), Facts{Fresh: true, Now: now, StopBegan: now, Asked: map[string]time.Time{"b": now}, Records: both}, ""},
		{"the next process is stopped when its turn comes", member(state.DesiredStop, 5), Facts{Fresh: true, Now: now, StopBegan: now.Add(-time.Hour), Asked: map[string]time.Time{"b": now}, Records: both}, "stop a epoch 5"},
		{"a stop without effect is repeated", member(state.DesiredStop, 5), Facts{Fresh: true, Asked: map[string]time.Time{"b": now.Add(-time.Minute)}, Records: both}, "stop b epoch 5"},
		{"a process that a probe is restarting is stopped too", member(state.DesiredGone, 5), Facts{Fresh: true, Records: live(rec("a", 5, keeper.Stopping))}, "stop a epoch 5"},
		{"a slow stop is not repeated", member(state.DesiredGone, 5), Facts{Fresh: true, Asked: map[string]time.Time{"a": now.Add(-time.Hour)}, Records: live(rec("a", 5, keeper.Stopping))}, ""},
		{"the first process is stopped after the last has exited", member(state.DesiredStop, 5), Facts{Fresh: true, Records: live(rec("a", 5, keeper.Running), rec("b", 5, keeper.Stopped))}, "stop a epoch 5"},
		{"a completed stop abandons the epoch", member(state.DesiredStop, 5), Facts{Fresh: true, Records: live(rec("a", 5, keeper.Stopped))}, "give-up epoch 5; forget a epoch 5"},
		{"a stop abandons an epoch that never started", member(state.DesiredStop, 5), Facts{Fresh: true}, "give-up epoch 5"},
		{"a stop of an abandoned epoch needs no step", member(state.DesiredStop, 5), Facts{Fresh: true, GivenUp: 5}, ""},
		{"a removed member that never started needs no step", member(state.DesiredGone, 0), Facts{Fresh: true}, ""},
	} {
		p := Part{Key: Key{"default", "web", 0}, Member: c.m, Template: tpl}
		if c.f.Now.IsZero() {
			c.f.Now = now
		}
		steps := Diff(p, c.f)
		got := make([]string, len(steps))
		for i, s := range steps {
			got[i] = fmt.Sprint(s)
		}
		if s := strings.Join(got, "; "); s != c.want {
			t.Errorf("%s: got %q, want %q", c.name, s, c.want)
		}
	}
}

func TestKeys(t *testing.T) {
	t.Parallel()
	for _, s := range []string{"default/web-0", "a/b-c-12"} {
		if k, ok := KeyOf(s); !ok || k.String() != s {
			t.Errorf("KeyOf(%q) = %v, %v, want the same key", s, k, ok)
		}
	}
	for _, s := range []string{"", "x", "/web-0", "default/web", "default/web-01", "default/"} {
		if k, ok := KeyOf(s); ok {
			t.Errorf("KeyOf(%q) = %v, want none", s, k)
		}
	}
}

func TestDiffVolume(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		vol  state.Volume
		want string
	}{
		{state.Volume{Phase: spec.VolumeBound}, ""},
		{state.Volume{Phase: spec.VolumeRetained}, ""},
		{state.Volume{Phase: spec.VolumeReleasing}, state.VolumeTrashed},
		{state.Volume{Phase: spec.VolumeReleasing, Trashed: true}, ""},
		{state.Volume{Phase: spec.VolumeReleasing, Trashed: true, Undo: true}, state.VolumeRestored},
		{state.Volume{Phase: spec.VolumeReleasing, Undo: true}, state.VolumeRestored},
		{state.Volume{Phase: spec.VolumeReleasing, Trashed: true, Emptying: true}, state.VolumeEmptied},
		{state.Volume{Phase: spec.VolumeAbandoned}, state.VolumeMarked},
		{state.Volume{Phase: spec.VolumeAbandoned, Marked: true}, ""},
	} {
		got := ""
		if s := DiffVolume(&c.vol); s != nil {
			got = s.Do
		}
		if got != c.want {
			t.Errorf("for %+v, got %q, want %q", c.vol, got, c.want)
		}
	}
}
