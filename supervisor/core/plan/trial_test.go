package plan_test

import (
	"strings"
	"testing"
	"time"

	"supd/supervisor/spec"
)

// defaultMinReady omits minReady, so that its default applies.
func defaultMinReady(s *spec.StatefulSetSpec) { s.MinReady = nil }

// dies reports that a member's program has crashed, and was ready again immediately.
func (b *fixture) dies(ordinal int) {
	b.t.Helper()
	m := b.v.Member("default", "web", ordinal)
	seen := m.Seen
	seen.Restarts++
	seen.Processes = []spec.ProcessStatus{{Name: "main", Restarts: seen.Restarts, LastExit: &spec.Exit{Code: 1, At: b.now}}}
	if gap, ok := seen.Gap(m.Seen); ok {
		b.see(m, gap, seen)
	} else {
		b.see(m, seen)
	}
}

// up starts a set with program a, and lets it run for an hour.
func (b *fixture) up(shape func(*spec.StatefulSetSpec)) {
	b.t.Helper()
	b.mustSet(3, "a", shape)
	for b.converge(); !b.v.Set("default", "web").Formed; b.converge() {
		b.now = b.plan().Next
	}
	b.now = b.now.Add(time.Hour)
}

// rolled runs a rollout in which the new program crashes each time it has run for lives. It returns when each member got the
// new revision, from the highest ordinal down, with "-" for a member that the rollout never reached.
func (b *fixture) rolled(lives time.Duration, during time.Duration) string {
	b.t.Helper()
	began, born, at := b.now, map[int]time.Time{}, map[int]string{}
	for ; b.now.Sub(began) < during; b.now = b.now.Add(time.Second) {
		for o, since := range born {
			if m := b.v.Member("default", "web", o); lives > 0 && b.now.Sub(since) >= lives && m.Ready() && b.program(m) == "b" {
				b.dies(o)
				born[o] = b.now
			}
		}
		b.converge()
		for _, m := range b.v.SetMembers("default", "web") {
			if _, known := born[m.Ordinal]; !known && b.program(m) == "b" {
				born[m.Ordinal], at[m.Ordinal] = b.now, b.now.Sub(began).String()
			}
		}
	}
	var out []string
	for o := 2; o >= 0; o-- {
		if at[o] == "" {
			at[o] = "-"
		}
		out = append(out, at[o])
	}
	return strings.Join(out, " ")
}

// A rollout continues past a member that is proven, and stops at one that is not.
func TestRolloutContinuesPastProvenMembers(t *testing.T) {
	t.Parallel()
	ready := func(d time.Duration) func(*spec.StatefulSetSpec) {
		return func(s *spec.StatefulSetSpec) { s.MinReady = new(spec.Duration(d)) }
	}
	for name, c := range map[string]struct {
		shape func(*spec.StatefulSetSpec)
		lives time.Duration
		want  string
		done  bool
	}{
		"healthy with the default minReady": {defaultMinReady, 0, "0s 10s 20s", true},
		"healthy with minReady 0":           {ready(0), 0, "0s 0s 0s", true},
		"healthy with minReady 30s":         {ready(30 * time.Second), 0, "0s 30s 1m0s", true},
		"dies after 1s":                     {defaultMinReady, time.Second, "0s - -", false},
		"dies after 8s":                     {defaultMinReady, 8 * time.Second, "0s - -", false},
		"dies after 15s":                    {defaultMinReady, 15 * time.Second, "0s 10s -", false},
		"dies after 8s with minReady 5s":    {ready(5 * time.Second), 8 * time.Second, "0s 5s -", false},
		"dies after 20s with minReady 30s":  {ready(30 * time.Second), 20 * time.Second, "0s - -", false},
		"dies after 90s":                    {defaultMinReady, 90 * time.Second, "0s 10s 20s", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t, "n1", "n2", "n3")
			b.up(c.shape)
			b.mustSet(3, "b", c.shape)
			if got := b.rolled(c.lives, 10*time.Minute); got != c.want {
				t.Errorf("members 2, 1 and 0 got the new revision after %s, want %s", got, c.want)
			}
			if s := b.v.Set("default", "web"); (s.Current == s.Revision) != c.done {
				t.Errorf("the rollout's completion is %v, want %v", s.Current == s.Revision, c.done)
			}
			b.mustSet(3, "c", ready(0))
			b.converge()
			b.all("c")
		})
	}
}

// One early crash does not lengthen the trial, because the program may have been waiting for another member.
func TestOneEarlyCrashIsForgiven(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.up(defaultMinReady)
	b.mustSet(3, "b", defaultMinReady)
	b.converge()
	b.now = b.now.Add(2 * time.Second)
	b.dies(2)
	b.now = b.now.Add(9 * time.Second)
	if stops := b.converge(); len(stops) > 0 {
		t.Fatalf("the rollout stopped %v before minReady had passed, want no stops", stops)
	}
	if p := b.plan(); !p.Next.Equal(b.now.Add(time.Second)) || !strings.Contains(p.Waits[0].Message, "not yet been ready for the minReady period of 10s") {
		t.Errorf("the next plan is due at %s, the time is %s and the waits are %+v, want one more second of minReady", p.Next, b.now, p.Waits)
	}
	b.now = b.now.Add(time.Second)
	if stops := b.converge(); len(stops) != 1 || stops[0] != 1 {
		t.Errorf("stopped %v, want 1", stops)
	}
	b.dies(2)
	b.now = b.now.Add(59 * time.Second)
	if p := b.plan(); len(p.Commands) > 0 || !strings.Contains(p.Waits[0].Message, "web-2: the member crashed after its last start, so it must stay ready for 1m0s") {
		t.Errorf("after a second crash, got %d commands and the waits %+v, want a trial of one minute", len(p.Commands), p.Waits)
	}
}

// The default minReady applies only to rollouts. First starts and scale-ups do not wait for it.
func TestDefaultMinReadyOnlyDelaysRollouts(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.mustSet(2, "a", defaultMinReady)
	b.converge()
	b.mustSet(3, "a", defaultMinReady)
	b.converge()
	b.all("a")
	if !b.v.Set("default", "web").Formed {
		t.Error("the set was not formed immediately")
	}
}

// A rollout whose members keep crashing is undone automatically, however long they run between crashes.
func TestUnprovenRolloutIsRolledBack(t *testing.T) {
	t.Parallel()
	for strategy, all := range map[string][]time.Duration{
		spec.RollingUpdate: {time.Second, 8 * time.Second, 20 * time.Second},
		spec.Recreate:      {time.Second, 8 * time.Second}, // after 10s, all members are proven at the same time
	} {
		for _, lives := range all {
			t.Run(lives.String()+" "+strategy, func(t *testing.T) {
				t.Parallel()
				b := newFixture(t, "n1", "n2", "n3")
				deadline := spec.Duration(20 * time.Second)
				shape := func(s *spec.StatefulSetSpec) {
					s.MinReady, s.AutoRollback, s.ProgressDeadline, s.UpdateStrategy.Type = nil, true, &deadline, strategy
				}
				b.up(shape)
				b.mustSet(3, "b", shape)
				b.rolled(lives, 3*time.Minute)
				if s := b.v.Set("default", "web"); s.Rollback == nil {
					t.Fatalf("the rollout was not undone; waits: %s", b.waits())
				}
				b.all("a")
			})
		}
	}
}
