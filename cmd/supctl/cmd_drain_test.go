package main

import (
	"strings"
	"testing"

	"supd/supervisor/test/servertest"
)

func TestDrainThatCannotFinishStopsNothing(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(2)
	n.Put(servertest.Web(3))
	n.Settle()
	args := []string{"node", "drain", "node-1", "--addr", serve(t, n), "--request-timeout", "1m"}
	r := call(t, t.Context(), n, "", append(args, "--wait")...)
	if r.status != exitRefused || !strings.Contains(r.stderr, "2 members of web would stay stopped on node node-1") || n.View().Node("node-1").Cordoned {
		t.Errorf("got exit status %d and cordoned %t, want a refusal and no cordon: %s", r.status, n.View().Node("node-1").Cordoned, r.stderr)
	}
	r = call(t, t.Context(), n, "", args...)
	if r.status != exitOK || !strings.Contains(r.stderr, "the drain cannot finish") || !strings.Contains(r.stderr, "the cluster needs it for quorum") {
		t.Errorf("without --wait: got exit status %d, want 0 and a warning about the quorum: %s", r.status, r.stderr)
	}
}
