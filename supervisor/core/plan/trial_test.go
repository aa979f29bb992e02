package plan_test

import (
	"strings"
	"testing"
	"time"

	"supd/supervisor/spec"
)

// careful leaves minReady out.
func careful(s *spec.StatefulSetSpec) { s.MinReady = nil }

// dies has the program of a member die after it ran since its last start, as its node tells it: it is ready again at
// once.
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

// up starts a set that had program a for an hour.
func (b *fixture) up(shape func(*spec.StatefulSetSpec)) {
	b.t.Helper()
	b.mustSet(3, "a", shape)
	for b.live(); !b.v.Set("default", "web").Formed; b.live() {
		b.now = b.plan().Next
	}
	b.now = b.now.Add(time.Hour)
}

// rolled tells, from the highest ordinal down, after how long each member of the new revision was started while every
// program of it lives as long as it is said; a member that was never reached is "-".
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
		b.live()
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

// A rollout goes on past a member that has proved itself, and no further than it has to when it has not.
func TestARolloutGoesOnPastTheProven(t *testing.T) {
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
		"good":                          {careful, 0, "0s 10s 20s", true},
		"good, at once":                 {ready(0), 0, "0s 0s 0s", true},
		"good, 30s":                     {ready(30 * time.Second), 0, "0s 30s 1m0s", true},
		"dies after 1s":                 {careful, time.Second, "0s - -", false},
		"dies after 8s":                 {careful, 8 * time.Second, "0s - -", false},
		"dies after 15s":                {careful, 15 * time.Second, "0s 10s -", false},
		"dies after 8s, 5s asked for":   {ready(5 * time.Second), 8 * time.Second, "0s 5s -", false},
		"dies after 20s, 30s asked for": {ready(30 * time.Second), 20 * time.Second, "0s - -", false},
		"dies after 90s":                {careful, 90 * time.Second, "0s 10s 20s", true},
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
				t.Errorf("rolled out: %v, want %v", s.Current == s.Revision, c.done)
			}
			b.mustSet(3, "c", ready(0))
			b.live()
			b.all("c")
		})
	}
}

// One death at the beginning is forgiven: the program may have waited for another.
func TestOneEarlyDeathIsForgiven(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.up(careful)
	b.mustSet(3, "b", careful)
	b.live()
	b.now = b.now.Add(2 * time.Second)
	b.dies(2)
	b.now = b.now.Add(9 * time.Second)
	if stops := b.live(); len(stops) > 0 {
		t.Fatalf("stopped %v", stops)
	}
	if p := b.plan(); !p.Next.Equal(b.now.Add(time.Second)) || !strings.Contains(p.Waits[0].Message, "not yet been ready for the minReady period of 10s") {
		t.Errorf("it looks again at %s, now it is %s, and waits: %+v", p.Next, b.now, p.Waits)
	}
	b.now = b.now.Add(time.Second)
	if stops := b.live(); len(stops) != 1 || stops[0] != 1 {
		t.Errorf("stopped %v, want 1", stops)
	}
	b.dies(2)
	b.now = b.now.Add(59 * time.Second)
	if p := b.plan(); len(p.Commands) > 0 || !strings.Contains(p.Waits[0].Message, "web-2: the member crashed after its last start, so it must stay ready for 1m0s") {
		t.Errorf("after another death: %d commands, waits %+v", len(p.Commands), p.Waits)
	}
}

// First starts and members that are added wait for nothing that was not asked for.
func TestOnlyRolloutsWaitUnasked(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.mustSet(2, "a", careful)
	b.live()
	b.mustSet(3, "a", careful)
	b.live()
	b.all("a")
	if !b.v.Set("default", "web").Formed {
		t.Error("it has not formed at once")
	}
}

// A rollout whose members keep dying goes back by itself, however long they live.
func TestARolloutThatNeverIsProvenGoesBack(t *testing.T) {
	t.Parallel()
	for strategy, all := range map[string][]time.Duration{
		spec.RollingUpdate: {time.Second, 8 * time.Second, 20 * time.Second},
		spec.Recreate:      {time.Second, 8 * time.Second}, // after 10s all of them have proved themselves at once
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
					t.Fatalf("it does not go back: %s", b.waits())
				}
				b.all("a")
			})
		}
	}
}
