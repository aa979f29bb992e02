package plan_test

import (
	"fmt"
	"testing"

	"supd/supervisor/core/plan"
)

// A member that was reserved on a node which has just restarted is not tied to that node, and leaves it once the node
// turns out to be impaired.
func TestNothingNewOnAnImpairedNode(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2")
	b.unsettled["n1"] = true
	b.mustSet(1, "a", nil)
	if got := fmt.Sprint(b.settle(), " ", b.waits()); got != "[reserve 0@n1] web-0 NotReported" {
		t.Fatalf("got %s, want web-0 reserved on n1 and waiting with NotReported", got)
	}
	facts := plan.Facts{Impaired: func(n string) bool { return n == "n1" }, UID: func() string { b.uid++; return fmt.Sprint("u", b.uid) }}
	b.mustSet(3, "a", nil)
	for _, c := range plan.Make(b.v, b.now, facts).Commands {
		b.do(c)
	}
	for _, m := range b.v.SetMembers("default", "web") {
		if m.Node != "n2" {
			t.Errorf("%s is on %s, want n2", m.Name(), m.Node)
		}
	}
}
