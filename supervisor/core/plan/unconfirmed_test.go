package plan_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

// While one member's status is unconfirmed, no member is stopped voluntarily. The waits name the node, and since when it has
// been in doubt.
func TestUnconfirmedMemberBlocksStops(t *testing.T) {
	t.Parallel()
	const why = "the keeper of node n1 has not answered since 03:04:05"
	recreate := func(s *spec.StatefulSetSpec) { s.UpdateStrategy.Type = spec.Recreate }
	for _, c := range []struct {
		about string
		ask   func(b *fixture)
		want  string // members and what they wait for
	}{
		{"rollout", func(b *fixture) { b.mustSet(3, "b", nil) }, "web-2 Budget, web-0 Unconfirmed"},
		{"recreate", func(b *fixture) { b.mustSet(3, "b", recreate) }, "web-0 Unconfirmed"},
		{"restart", func(b *fixture) { b.do(&state.Restart{Namespace: "default", Set: "web"}) }, "web-2 Budget, web-0 Unconfirmed"},
		{"restart of the unconfirmed member", func(b *fixture) { b.do(&state.Restart{Namespace: "default", Set: "web", Ordinals: []int{0}}) }, "web-0 Unconfirmed"},
		{"scale-down", func(b *fixture) { b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 2}) }, "web-2 ScaleDownBlocked"},
		{"drain of another node", func(b *fixture) { b.do(&state.DrainNode{Name: "n2"}) }, "web-1 DrainBudget"},
		{"drain of the unconfirmed node", func(b *fixture) { b.do(&state.DrainNode{Name: "n1"}) }, "web-0 Unconfirmed"},
	} {
		b := newFixture(t, "n1", "n2", "n3")
		b.running(3)
		b.silent["n1"] = true
		c.ask(b)
		if len(b.plan().Commands) != 0 {
			t.Errorf("%s with a member on a silent node: got the commands %v, want none", c.about, b.plan().Commands)
		}
		b.silent["n1"] = false
		facts := plan.Facts{UID: func() string { return "u" }, Unconfirmed: func(node string) string {
			if node == "n1" {
				return why
			}
			return ""
		}}
		p := plan.Make(b.v, b.now, facts)
		var got []string
		for _, w := range p.Waits {
			got = append(got, w.Subject+" "+w.Reason)
			if !strings.Contains(w.Message, why) {
				t.Errorf("%s: got the wait \"%s %s\", want it to contain %q", c.about, w.Subject, w.Message, why)
			}
		}
		if len(p.Commands) != 0 || strings.Join(got, ", ") != c.want {
			t.Errorf("%s with a member without a keeper: got the commands %v and the waits %q, want no commands and %q", c.about, p.Commands, got, c.want)
		}
		if p := b.plan(); len(p.Commands) == 0 {
			t.Errorf("%s does not continue once all members are confirmed; waits: %v", c.about, p.Waits)
		}
	}
}

// A member that is known to be down is restarted, even while others are unconfirmed.
func TestUnconfirmedMemberDoesNotBlockRepair(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.silent["n1"] = true
	b.report(spec.MemberStopped, 1)
	b.expect("start 1")
}
