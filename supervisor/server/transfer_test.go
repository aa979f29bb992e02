package server_test

import (
	"net/http"
	"strings"
	"testing"

	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
)

// An event records the caller, address and reason of a leadership transfer. If a node is too old for that event, the
// transfer happens without it.
func TestTransferIsRecorded(t *testing.T) {
	t.Parallel()
	g := newFixture(t, nil)
	lead := func() {
		g.n.SetStatus(func(st *explain.NodeReport) {
			st.Leading, st.Leader, st.Voters = true, "node-1", []string{"node-1", "node-2", "node-3"}
		})
	}
	told := func() (last string) {
		for e := range g.n.View().Events() {
			if e.Reason == "LeaderTransfer" {
				last = e.Object[:8] + e.Who + ": " + e.Message
			}
		}
		return last
	}
	admin := identity{bearer: g.tokens["admin"]}
	lead()
	if resp := g.ask(admin, "POST", "/v1/cluster/transfer-leader?reason=new+disk", `{"node":"node-2"}`); resp.StatusCode != http.StatusOK {
		t.Fatalf("transfer = %d: %s, want 200", resp.StatusCode, body(t, resp))
	}
	if got := told(); !strings.HasPrefix(got, "cluster/account:admin@10.") || !strings.Contains(got, "transferring leadership from node node-1 to node node-2 (new disk)") {
		t.Errorf("the event is %q, want the caller, the nodes and the reason", got)
	}
	lead()
	before := g.n.View().Index
	if resp := g.ask(admin, "POST", "/v1/cluster/transfer-leader", `{"node":"node-1"}`); resp.StatusCode != http.StatusOK || g.n.View().Index != before {
		t.Errorf("transfer to the current leader = %d at index %d, want 200 and no entry after index %d", resp.StatusCode, g.n.View().Index, before)
	}
	if resp := g.ask(admin, "POST", "/v1/cluster/transfer-leader", ""); resp.StatusCode != http.StatusOK || !strings.HasSuffix(told(), "to another voter") {
		t.Errorf("transfer to any voter = %d with the event %q, want 200 and an event about another voter", resp.StatusCode, told())
	}
	lead()
	g.n.FailWith(&spec.Error{Code: spec.CodeRefused, Reason: spec.ReasonNodeTooOld, Message: "node node-3 does not understand NoteTransfer yet"})
	if resp := g.ask(admin, "POST", "/v1/cluster/transfer-leader", ""); resp.StatusCode != http.StatusOK || g.n.Status().Leading {
		t.Errorf("with a node that is too old for the event = %d, still leading: %v, want 200 and a transfer", resp.StatusCode, g.n.Status().Leading)
	}
}
