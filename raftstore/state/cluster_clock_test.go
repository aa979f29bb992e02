package state_test

import (
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// stepped lets a View run for a while, and then skips a period.
func stepped(t *testing.T, v *state.View, running, skipped time.Duration) *state.View {
	t.Helper()
	from := v.Cluster.Now.Add(running)
	next, res := v.Apply(v.Index+1, state.Entry{At: from, Cmd: &state.StepClock{To: from.Add(skipped)}})
	if res.Err != nil {
		t.Fatal(res.Err)
	}
	return next
}

func TestAStepBringsNoDeletionCloser(t *testing.T) {
	t.Parallel()
	const hour, year = time.Hour, 365 * 24 * time.Hour
	left := func(v *state.View) time.Duration {
		return v.Volume("default", "data-web-0").ReleaseAt.Sub(v.Cluster.Now)
	}
	before := deletedSet(t, state.Retention{Keep: spec.Duration(state.DefinitionKeep), Bytes: 1})
	before = stepped(t, before, left(before)-hour, 0)
	after := stepped(t, before, 0, year)
	release := func(at time.Time) *state.View {
		return apply(t, after, &state.ReleaseVolume{Namespace: "default", Name: "data-web-0", At: at})
	}

	for name, c := range map[string]struct{ got, want time.Duration }{
		"a small step":                    {left(stepped(t, before, 0, 30*time.Minute)), left(before)},
		"a large step":                    {left(after), state.StepHold},
		"the same step twice":             {left(apply(t, after, &state.StepClock{To: after.Cluster.Now})), state.StepHold},
		"a night without power":           {left(stepped(t, after, 8*hour, 16*hour)), 16 * hour},
		"a release with --now":            {left(release(after.Cluster.Now)), 0},
		"a release that crosses the step": {left(release(before.Cluster.Now.Add(hour))), state.StepHold},
		"a recovery under a wrong clock":  {left(before.Recovered("2", "test", after.Cluster.Now)), state.StepHold},
	} {
		if c.got != c.want {
			t.Errorf("%s: the volume has %s left in the trash, want %s", name, c.got, c.want)
		}
	}

	d := after.LastDeleted(spec.KindStatefulSet, "default", "web", "", after.Cluster.Now)
	if d == nil || d.Until.Sub(d.At) != year+state.DefinitionKeep {
		t.Errorf("got the deleted definition %+v, want one with all of its time left", d)
	}
}

func TestAStepExpiresNoLineage(t *testing.T) {
	t.Parallel()
	archive := &spec.ArchiveSpec{To: "/backups"}
	v := apply(t, deletedSet(t, state.Retention{}), &state.PutSet{
		Namespace: "default", Name: "db", UID: "d", Template: spec.Template{Processes: []spec.Process{{Name: "main"}}},
		Spec: spec.StatefulSetSpec{Replicas: new(1), ServiceName: "db", Archive: archive},
	})
	v = stepped(t, v.Recovered("2", "test", v.Cluster.Now), 0, 10*archive.Retention()) // the recovery ends a lineage

	s, end := v.Set("default", "db"), v.Cluster.Now.Add(archive.Retention())
	if early, late := s.ExpiredLineages(end), s.ExpiredLineages(end.Add(time.Second)); len(early) != 0 || len(late) != 1 {
		t.Errorf("got the expired lineages %q at the end of the period and %q after it, want none and one", early, late)
	}
}
