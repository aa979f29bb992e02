// Package explain turns a View into what users see: API objects with their status and conditions, and the answers of
// supctl explain and supctl status. It has no side effects.
package explain

import (
	"slices"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/known"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// NodeReport is a node's local state outside its View: Raft, DNS, snapshots and errors.
type NodeReport struct {
	Leader    string // node name, or "" if unknown
	LeaderAPI string // host:port of the leader's API
	Leading   bool   // this node leads
	Behind    bool   // its View has not caught up with the leader's since the daemon started
	Term      uint64
	Applied   uint64
	Last      uint64 // index of the last entry in this node's log
	Position  string // the end of this node's log as TERM:INDEX
	Commit    uint64
	Voters    []string // node names
	DNS       string   // host:port that this node's DNS answers on
	Trouble   string   // the error that keeps this node from working normally, or ""
	NoVote    bool     // the trouble also keeps it from voting
	Rejoin    bool     // its log or state has diverged, so it needs supd recover --rejoin
	// Warning describes a problem that needs attention although the node still works, or is "".
	Warning string
	// HasHostTrouble is set if Warning includes something on the host that affects members.
	HasHostTrouble bool
	// NoSnapshot is set if the scheduled snapshot cannot be written. Snapshot is when the latest one
	// was written, or zero if there is none.
	NoSnapshot bool
	Snapshot   time.Time
	// SnapshotEvery is the time between scheduled snapshots.
	SnapshotEvery time.Duration
	// CertificateUntil is when the node's certificate expires, or zero if it has none.
	CertificateUntil time.Time
	// State is how this node's state compares with the other nodes', as the leader last reported.
	State spec.StateCheck
	// Unreachable lists the members whose mayStop probe could not be reached, as the leader last reported.
	Unreachable []api.Unreachable
	Waits       string // what this node is waiting for before it can form or join a cluster
	// Moves lists the nodes that wait for an operator to confirm their new address, as the leader last reported.
	Moves []api.Move
	// GossipDropped counts gossip packets and connections that were not sealed with a key of the cluster.
	GossipDropped uint64
}

// Reading is the input for answering one read request: one View at one point in time.
type Reading struct {
	View   *state.View
	Now    time.Time
	Report NodeReport
	// Known records which parts of the View may be out of date.
	Known known.Facts
	// AllNamespaces means that the reader may see all namespaces, so a message about one may name others, and the
	// nodes of a move.
	AllNamespaces bool
}

// Waits asks the planner what a set is waiting for. It works on any node.
func (rd Reading) Waits(set *state.Set) []spec.Wait {
	p := plan.MakeSet(rd.View, set, rd.Known.Now, rd.PlanFacts())
	out := make([]spec.Wait, 0, len(p.Waits))
	for _, w := range p.Waits {
		if !rd.AllNamespaces {
			w.Wait = HideWaitNodes(rd.View, w)
		}
		out = append(out, w.Wait)
	}
	return out
}

// PlanFacts returns the facts for a plan that is displayed but not executed.
func (rd Reading) PlanFacts() plan.Facts {
	why := func(m *state.Member) string {
		x, _ := xslices.Find(rd.Report.Unreachable, func(x api.Unreachable) bool {
			return x.Namespace == m.Namespace && x.Set == m.Set && x.Ordinal == m.Ordinal && x.Epoch == m.Epoch
		})
		return x.Why
	}

	return plan.Facts{
		Impaired:    rd.Known.Impaired,
		Silent:      func(string) bool { return false },
		Unconfirmed: rd.Known.Gate,
		UID:         func() string { return "preview" },
		Unreachable: why,
		NameOthers:  rd.AllNamespaces,
		MayStop: func(m *state.Member) plan.Answer {
			if why(m) != "" {
				return plan.SaidNo
			}
			return plan.SaidYes // rely on the answer that is recorded in the log
		},
	}
}

// DrainWaits returns what a draining node is waiting for: one wait for each member that it has yet to stop or move, and
// for the retained volumes that it has yet to move.
func (rd Reading) DrainWaits(n *state.Node) (out []spec.Wait) {
	if !n.Draining {
		return nil
	}

	waits := map[string][]spec.Wait{}
	for _, m := range rd.View.DrainLeft(n.Name) {
		s := rd.View.Set(m.Namespace, m.Set)
		if s == nil {
			continue
		}
		k := s.Meta.Key()
		if _, asked := waits[k]; !asked {
			waits[k] = rd.Waits(s)
		}

		w, ok := waitOf(waits[k], m.Name())
		switch {
		case ok:
		case m.Move != nil:
			w = spec.Wait{Subject: m.Name(), Reason: spec.ReasonMovingData, Message: "has a " + movePhrase(currentMove(rd.View, m)) + " in progress"}
		case !rd.View.DrainStops(m):
			w = spec.Wait{Subject: m.Name(), Reason: spec.ReasonMoveQueued, Message: "will be moved next"}
		default:
			w = spec.Wait{
				Subject: m.Name(),
				Reason:  spec.ReasonDraining,
				Message: "will be stopped next (currently " + strings.ToLower(stateOf(rd.View, m, rd.Known).phase) + ")",
			}
		}
		w.Namespace = m.Namespace
		out = append(out, w)
	}

	out = append(out, rd.retainedWaits(n)...)
	slices.SortFunc(out, func(a, b spec.Wait) int { return strings.Compare(a.Subject, b.Subject) })
	return out
}
