package server_test

import (
	"net/http"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/server"
	"supd/supervisor/spec"
)

// A worker lowers every caller to a viewer, which must not raise this role.
func TestTheMetricsRoleReadsNothingElse(t *testing.T) {
	t.Parallel()
	for _, onWorker := range []bool{false, true} {
		g := newFixture(t, nil)
		if onWorker {
			n := *g.n.View().Node("node-1")
			n.Name, n.ID, n.Worker = "worker", "worker.00000009", true
			g.n.Do(&state.RegisterNode{Node: n})
			g.serveAs("worker")
		}
		for path, want := range map[string]int{
			"/v1/metrics": http.StatusOK, "/v1/prometheus/targets": http.StatusOK,
			"/v1/namespaces/default/members/web-0/logs": http.StatusForbidden, "/v1/statefulsets": http.StatusForbidden,
			"/v1/events": http.StatusForbidden, "/v1/stats": http.StatusForbidden,
		} {
			if got := g.ask(identity{bearer: g.tokens["metrics"]}, http.MethodGet, path, "").StatusCode; got != want {
				t.Errorf("GET %s (on a worker: %v) = %d, want %d", path, onWorker, got, want)
			}
		}
	}
}

// serveAs replaces the server with one that belongs to another node.
func (g *fixture) serveAs(node string) {
	o := g.n.Options()
	o.Node, o.Certificates = node, g.store
	g.s = server.New(o)
}

func TestTheMetricsRoleWaitsForOlderNodes(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	account := &state.PutAccount{Name: "prometheus", Role: spec.RoleMetrics}
	if _, err := g.n.View().Fit(account); err != nil {
		t.Errorf("with current nodes: got %v, want no error", err)
	}
	g.addOldNode()
	if _, err := g.n.View().Fit(account); err == nil || err.Reason != spec.ReasonNodeTooOld {
		t.Errorf("with an older node: got %v, want NodeTooOld", err)
	}
}
