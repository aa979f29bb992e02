package explain

import (
	"fmt"
	"slices"
	"testing"

	"supd/supervisor/spec"
)

// A voter counts as gone only if it cannot vote.
func TestCountVoters(t *testing.T) {
	t.Parallel()
	yes, no, none, text := true, false, "", "the newest snapshot is of yesterday"
	fine := spec.NodeStatus{Alive: true, Trouble: &none, CanVote: &yes}
	for _, c := range []struct {
		what string
		one  *spec.NodeStatus // the status of the first voter. The other voters are healthy
		gone bool
	}{
		{"healthy", &fine, false},
		{"reports a warning", &spec.NodeStatus{Alive: true, Trouble: &text, CanVote: &yes}, false},
		{"cannot write its disk", &spec.NodeStatus{Alive: true, Trouble: &text, CanVote: &no}, true},
		{"lost", &spec.NodeStatus{TroubleReason: "NodeLost: it does not answer the leader"}, true},
		{"unreachable from this node", &spec.NodeStatus{Alive: true, TroubleReason: "cannot reach supd at 10.0.0.1:7950"}, true},
		{"not asked", &spec.NodeStatus{Alive: true, TroubleReason: troubleNotAsked}, false},
		{"lost, and not asked", &spec.NodeStatus{TroubleReason: troubleNotAsked}, true},
		{"no such node", nil, true},
	} {
		for voters, canLose := range map[int][2]int{1: {0, 0}, 2: {0, 0}, 3: {1, 0}, 4: {1, 0}, 5: {2, 1}} {
			st := spec.ClusterStatus{Leader: "n1"}
			for i := range voters {
				n := spec.Node{Metadata: spec.Meta{Name: fmt.Sprintf("n%d", i)}, Status: fine}
				st.Voters = append(st.Voters, n.Metadata.Name)
				if i == 0 {
					if c.one == nil {
						continue
					}
					n.Status = *c.one
				}
				st.Nodes = append(st.Nodes, n)
			}
			gone, lose := []string{}, canLose[0]
			if c.gone {
				gone, lose = []string{"n0"}, canLose[1]
			}
			if CountVoters(&st); !slices.Equal(st.VotersGone, gone) || st.CanLose != lose {
				t.Errorf("%s, one of %d voters: got VotersGone %v and CanLose %d, want %v and %d", c.what, voters, st.VotersGone, st.CanLose, gone, lose)
			}
			st.Leader = ""
			if CountVoters(&st); st.CanLose != 0 {
				t.Errorf("%s, one of %d voters, without a leader: got CanLose %d, want 0", c.what, voters, st.CanLose)
			}
		}
	}
}
