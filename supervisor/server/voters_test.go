package server_test

import (
	"testing"

	"supd/supervisor/core/explain"
	"supd/supervisor/test/servertest"
)

// A failed snapshot is reported as trouble, but the node still votes. A node that cannot write its log counts as gone.
func TestTroubleOfAVoter(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	c, _ := serve(t, n)
	for _, x := range []struct {
		set  func(*explain.NodeReport)
		gone int
	}{
		{func(rs *explain.NodeReport) { rs.Warning = "cannot write a snapshot" }, 0},
		{func(rs *explain.NodeReport) { rs.Trouble = "its state differs" }, 0},
		{func(rs *explain.NodeReport) { rs.NoVote = true }, 1},
	} {
		n.SetStatus(x.set)
		st, err := c.Cluster(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got := st.Nodes[0].Status; got.Trouble == nil || *got.Trouble == "" || len(st.VotersGone) != x.gone {
			t.Errorf("%+v: got the trouble %v and the gone voters %v; want trouble and %d gone", n.Status(), got.Trouble, st.VotersGone, x.gone)
		}
	}
}
