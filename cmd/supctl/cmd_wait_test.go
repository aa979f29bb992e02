package main

import (
	"strings"
	"testing"

	"supd/supervisor/spec"
)

func TestReadyIsNotYetHealthy(t *testing.T) {
	t.Parallel()
	for blocked, want := range map[string]bool{"True": false, "False": true} {
		s := &spec.StatefulSet{Spec: spec.StatefulSetSpec{Replicas: new(1)}, Status: &spec.StatefulSetStatus{
			Replicas: 1, ReadyReplicas: 1, UpdatedReplicas: 1, Conditions: []spec.Condition{
				{Type: spec.ConditionProgressing, Status: "False"},
				{Type: spec.ConditionScaleDownBlocked, Status: blocked, Message: "web-0 keeps crashing"},
			},
		}}
		got := setHealthy(s)
		if !setReady(s, 0).done || got.done != want || (!want && !strings.Contains(got.text(), "web-0 keeps crashing")) {
			t.Errorf("ScaleDownBlocked is %s: got %+v, want healthy to be %t", blocked, got, want)
		}
	}
}

func TestUnknownConditionListsTheChoices(t *testing.T) {
	t.Parallel()
	if _, err := judgeOf(kindOf{word: "member"}, "web-0", "fine"); err == nil || !strings.Contains(err.Error(), "ready, available, healthy, create") {
		t.Errorf("got %v, want an error that lists the valid conditions", err)
	}
}

func TestAMemberThatIsReadyForAMomentEndsNoWait(t *testing.T) {
	t.Parallel()
	got, err := readyAfter("web-0", 1)([]byte(`{"spec": {"epoch": 2}, "status": {"ready": true, "healthy": false}}`))
	if err != nil || got.done {
		t.Errorf("the wait for the member: got %+v, %v, want it to continue", got, err)
	}

	unhealthy := spec.Condition{Type: spec.ConditionScaleDownBlocked, Status: "True", Reason: spec.ReasonUnhealthyMembers}
	set := &spec.StatefulSet{Status: &spec.StatefulSetStatus{Conditions: []spec.Condition{unhealthy}}}
	if got := (verdict{done: true}).onceHealthy(set); got.done {
		t.Errorf("the wait for the set: got %+v, want it to continue", got)
	}
}
