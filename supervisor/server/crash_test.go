package server_test

import (
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// A member in a crash loop is reported as crashing even while it is briefly ready.
func TestCrashLoopIsReportedWhileReady(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	n.Put(servertest.Web(3))
	n.Settle()
	m := n.View().Member("default", "web", 1)
	seen := m.Seen
	seen.Steady, seen.ExitedEarly, seen.Restarts = false, true, 27
	n.See(m, seen)
	api, _ := serve(t, n)
	one, _, err := client.Get[spec.Member](t.Context(), api, client.Members, "default", "web-1", client.ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if st := one.Status; !st.Ready || st.Available || st.Healthy || st.Reason != spec.ReasonCrashLoop {
		t.Errorf("the member is %+v, want it ready, not available, and the reason %s", st, spec.ReasonCrashLoop)
	}
	set, _, err := client.Get[spec.StatefulSet](t.Context(), api, client.StatefulSets, "default", "web", client.ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range set.Status.Conditions {
		want := map[string]string{spec.ConditionAvailable: "MembersUnavailable", spec.ConditionProgressing: "MembersCrashing"}[c.Type]
		if want != "" && c.Reason != want {
			t.Errorf("condition %s is %s (%s: %s), want the reason %s", c.Type, c.Status, c.Reason, c.Message, want)
		}
	}
}
