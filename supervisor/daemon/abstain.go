package daemon

import (
	"errors"
	"sync"
	"time"
)

// abstainFor is how long a possible clone stays out of Raft if no leader responds.
const abstainFor = 10 * time.Second

// errAbstains rejects a Raft connection.
var errAbstains = errors.New("this node rebooted with a different address and does not take part in Raft until the leader registers the new address")

// abstention keeps a node that may be a clone out of Raft. If a clone acknowledged entries, the original would lack them
// when it returns. The node contacts the leader through the API instead. If no leader responds, a majority may have
// moved, and the cluster may need this node to elect one. The abstention then ends permanently.
type abstention struct {
	mu     sync.Mutex // guards what follows
	length time.Duration
	until  time.Time
	leader string // the id of the node that last answered as the leader
}

// begin must be called before Raft runs.
func (a *abstention) begin(now time.Time, length time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.until, a.length = now.Add(length), length
}

// answered prolongs the abstention, because this leader has a majority without the node.
func (a *abstention) answered(leader string, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now.Before(a.until) {
		a.until, a.leader = now.Add(a.length), leader
	}
}

// end lets the node take part, once it is registered.
func (a *abstention) end() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.until = time.Time{}
}

// active reports whether the node abstains, and which leader has answered meanwhile, if any.
func (a *abstention) active(now time.Time) (leader string, yes bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !now.Before(a.until) {
		return "", false
	}
	return a.leader, true
}
