package control

import (
	"testing"
	"testing/synctest"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// A plan that is made while a node is silent assigns nothing to it. If the node sends a heartbeat before the planner polls
// the silent nodes again, the planner must still make a new plan. Otherwise a scale-up would be accepted, but no member
// would be assigned until something else changed. Each case applies a set during the silence and sends a heartbeat within
// silencePoll, so that no poll falls between the two.
func TestPlanIsRepeatedWhenASilenceEnds(t *testing.T) {
	t.Parallel()
	for name, silence := range map[string]func(t *testing.T, l *fixture){
		// The new leader has had no heartbeat from the node in its term.
		"new leader": func(*testing.T, *fixture) {},
		// The heartbeat is late by less than the planner's poll interval.
		"late heartbeat": func(t *testing.T, l *fixture) {
			l.mustBeat(t)
			time.Sleep(time.Second) // the planner polls while the node is not yet silent
			synctest.Wait()
			if l.Silent("a") {
				t.Fatal("the node is silent too early for this test")
			}
			time.Sleep(silencePoll / 4)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(t *testing.T, l *fixture) {
				l.begin(t)
				silence(t, l)
				if !l.Silent("a") {
					t.Fatal("the node is not silent")
				}
				l.put(t, 1)
				if l.f.View().Member("default", "web", 0) != nil {
					t.Fatal("web-0 was placed on a silent node")
				}
				time.Sleep(silencePoll / 4)
				l.mustBeat(t)
				time.Sleep(silencePoll)
				synctest.Wait()
				if m := l.f.View().Member("default", "web", 0); m == nil || m.Epoch == 0 {
					t.Errorf("web-0 is %+v %s after its node has answered, want it started", m, silencePoll)
				}
			})
		})
	}
}

func (l *fixture) mustBeat(t *testing.T) {
	t.Helper()
	if _, err := l.beat(t); err != nil {
		t.Fatal(err)
	}
}

// put applies a set named web, and returns when the planner has seen it.
func (l *fixture) put(t *testing.T, replicas int) {
	t.Helper()
	p := []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{"a"}}}}
	res, err := l.f.Propose(t.Context(), state.Entry{At: time.Now(), Cmd: &state.PutSet{
		Namespace: "default", Name: "web", UID: "w", Rules: state.RulesNow, Template: spec.Template{Processes: p},
		Spec: spec.StatefulSetSpec{Replicas: &replicas, ServiceName: "web", Network: spec.Network{Mode: spec.NetworkNode}, Processes: p},
	}})
	if err != nil || res.Err != nil {
		t.Fatal(err, res.Err)
	}
	synctest.Wait()
}
