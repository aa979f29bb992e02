package server_test

import (
	"fmt"
	"strings"
	"testing"

	"supd/supervisor/api"
	"supd/supervisor/core/explain"
)

func TestStatusListsObstacles(t *testing.T) {
	t.Parallel()
	s := newShop()
	m := s.View().MemberNamed("shop", "web-0")
	for _, reason := range []api.ObstacleReason{api.CommandMissing, api.PortsBlocked, api.UnitEdited} {
		status := func(epoch uint64, limited bool) string {
			obstacles := map[string][]api.Obstacle{"shop/web-0": {{Reason: reason, Epoch: epoch, Message: "host detail", Command: "host command"}}}
			checkup := explain.Checkup{m.Node: {Measured: api.Measured{Obstacles: obstacles}}}
			return fmt.Sprint(explain.Problems(s.reading(), explain.Scope{Namespaces: []string{"shop"}, Limited: limited}, checkup).Items)
		}
		if got := status(m.Epoch, false); !strings.Contains(got, "host detail") || !strings.Contains(got, "run: host command") {
			t.Errorf("%s: got %s, want the message and the command", reason, got)
		}
		if got := status(m.Epoch, true) + status(m.Epoch-1, false); strings.Contains(got, "host ") {
			t.Errorf("%s for a limited account or an earlier epoch: got %s, want no details of the host", reason, got)
		}
	}
}
