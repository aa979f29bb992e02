package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// digests hashes this node's state at the indexes where all nodes compare theirs: the store's checkpoints, and the end
// of an idle log. Heartbeats carry the digests to the leader, which answers with the result.
type digests struct {
	store checkpointed
	// rest is how long a View must stay the newest before it is compared too. The last entries before an idle period
	// are not covered by a checkpoint yet.
	rest time.Duration
	log  *slog.Logger

	mu    sync.Mutex // guards what follows
	made  []spec.Digest
	check spec.StateCheck
}

// checkpointed is the part of the store that digests uses.
type checkpointed interface {
	View() *state.View
	Checkpoints() <-chan struct{}
	TakeCheckpoints() []*state.View
}

// keptDigests is how many of the newest digests a heartbeat carries.
const keptDigests = 4

// run computes digests until ctx ends.
func (d *digests) run(ctx context.Context) error {
	tick := time.NewTicker(max(d.rest/10, time.Millisecond))
	defer tick.Stop()

	at, since := d.store.View().Index, time.Now()
	for {
		select {
		case <-d.store.Checkpoints():
			for _, v := range d.store.TakeCheckpoints() {
				d.add(v)
			}
		case <-tick.C:
			switch v := d.store.View(); {
			case v.Index != at:
				at, since = v.Index, time.Now()
			case time.Since(since) >= d.rest:
				d.add(v)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// add computes v's digest, unless there is one of the same or a later index.
func (d *digests) add(v *state.View) {
	if made := d.latest(); v.Cluster.ID == "" || (len(made) > 0 && v.Index <= made[len(made)-1].Index) {
		return
	}
	began := time.Now()
	x := v.Digest()
	d.log.Debug("computed state digest", "index", x.Index, "took", time.Since(began))
	d.mu.Lock()
	defer d.mu.Unlock()
	d.made = append(slices.Clone(d.made[max(0, len(d.made)+1-keptDigests):]), x)
}

// latest returns the digests for the next heartbeat.
func (d *digests) latest() []spec.Digest {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.made
}

// setCheck records the result of the leader's comparison. It is empty if the leader has not compared yet.
func (d *digests) setCheck(c spec.StateCheck) {
	if c.Index == 0 {
		return
	}
	d.mu.Lock()
	was := d.check
	d.check = c
	d.mu.Unlock()

	switch {
	case c.Differs.Same(was.Differs):
	case c.Differs != nil:
		d.log.Error("this node's state differs from other nodes",
			"nodes", c.Differs.Nodes, "majority", c.Differs.Majority, "index", c.Differs.Index, "parts", c.Differs.Parts)
	default:
		d.log.Info("this node's state matches the other nodes again", "index", c.Index)
	}
}

// compared returns the result of the leader's latest comparison.
func (d *digests) compared() spec.StateCheck {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.check
}

// trouble returns a message if this node's state differs from the majority's, or "".
func (d *digests) trouble() string {
	x := d.compared().Differs
	if x == nil || len(x.Majority) == 0 {
		return ""
	}
	return fmt.Sprintf("this node's state differs from the state on %s (in %s, detected at log index %d). Do not rely on what this node reports. "+
		"Stop supd on this node (members with onNodeLoss: Keep continue to run), run supd recover --rejoin, and start supd again",
		strings.Join(x.Majority, ", "), strings.Join(x.Parts, ", "), x.Index)
}

// warning returns a message if the nodes' states differ and there is no majority, or "".
func (d *digests) warning() string {
	x := d.compared().Differs
	if x == nil || len(x.Majority) > 0 {
		return ""
	}
	return fmt.Sprintf("nodes %s have different states (in %s, detected at log index %d), and there is no majority to show which is correct. "+
		"Query each node directly (supctl --addr) and compare the results. On each node with the wrong state, stop supd, run supd recover --rejoin, and start supd again",
		strings.Join(x.Nodes, ", "), strings.Join(x.Parts, ", "), x.Index)
}
