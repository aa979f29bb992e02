package main

import (
	"strings"
	"testing"

	"supd/supervisor/test/servertest"
)

func TestPlanAndApplySayThatKeepAppliesFromTheNextStart(t *testing.T) {
	t.Parallel()
	definition := func(onNodeLoss string) string {
		return write(t, "q.hcl", `statefulset "q" {
  replicas     = 2
  min_ready    = "0s"
  on_node_loss = "`+onNodeLoss+`"
  process "main" { command = ["sleep", "infinity"] }
}
`)
	}
	n := servertest.New("node-1")
	n.Form(3)
	typeLines(t, n, definition("Fence"), "apply -f FILE")
	for _, command := range []string{"plan", "apply"} {
		out := typeLines(t, n, definition("Keep"), command+" -f FILE")
		if strings.Count(out, "Keep takes effect the next time each member starts") != 1 || !strings.Contains(out, "q-0, q-1") || strings.Contains(out, "takes effect without a restart") {
			t.Errorf("%s does not name the members that stay fenced:\n%s", command, out)
		}
	}
}
