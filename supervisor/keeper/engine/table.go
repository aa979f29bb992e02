package engine

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/network"
	"supd/supervisor/sys/xslices"
)

// table is what List shows: a copy of every process's status, so that List never waits for a member's lock.
type table struct {
	noMounts bool // set before the table is used

	mu      sync.Mutex // guards what follows
	version uint64
	rows    map[string][]keeper.Status // by member, each sorted by process
	recent  []string                   // the member that each of the latest versions changed
	quiet   map[string]uint64          // by member: the version that replace last changed
	changed chan struct{}              // closed with the next change
	givenUp uint64                     // the highest epoch, of all members

	ownFault      string
	faults        []network.Fault
	serviceFaults []network.Fault
	unreachable   map[string]string // by member: the first of the faults that cuts it off
}

// keptVersions is how far a client may fall behind and still get only the changes.
const keptVersions = 2048

// newTable takes its first version from the clock, which puts it above any that an earlier keeper has reached.
func newTable(now time.Time) *table {
	return &table{version: uint64(now.UnixMicro()), rows: map[string][]keeper.Status{}, quiet: map[string]uint64{}, changed: make(chan struct{})}
}

func (t *table) set(k key, s keeper.Status) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.storeLocked(k, s)
	t.bumpLocked(k.member)
}

// replace stores s without a new version, so waiting clients see it with the next change.
func (t *table) replace(k key, s keeper.Status) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.storeLocked(k, s)
	t.quiet[k.member] = t.version
}

func (t *table) storeLocked(k key, s keeper.Status) {
	rows := t.rows[k.member]
	i, found := slices.BinarySearchFunc(rows, k.process, func(s keeper.Status, name string) int { return cmp.Compare(s.Process, name) })
	if found {
		rows[i] = s
	} else {
		t.rows[k.member] = slices.Insert(rows, i, s)
	}
}

func (t *table) remove(k key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rows[k.member] = slices.DeleteFunc(t.rows[k.member], func(s keeper.Status) bool { return s.Process == k.process })
	if len(t.rows[k.member]) == 0 {
		delete(t.rows, k.member)
	}
	t.bumpLocked(k.member)
}

// gaveUp records an abandoned epoch. It does not bump the version, since the caller of GiveUp already knows.
func (t *table) gaveUp(epoch uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.givenUp = max(t.givenUp, epoch)
}

// setFaults replaces the faults of the host's network. Clients get the whole table next.
func (t *table) setFaults(faults []network.Fault) {
	unreachable := map[string]string{}
	for _, f := range slices.Backward(faults) {
		for _, member := range f.Members {
			unreachable[member] = f.String()
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.faults, t.unreachable = faults, unreachable
	t.bumpLocked("")
	t.recent = nil
}

// setServiceFaults replaces the faults of the services' forwarding. Clients get the whole table next.
func (t *table) setServiceFaults(faults []network.Fault) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.serviceFaults = faults
	t.bumpLocked("")
	t.recent = nil
}

// setOwnFault replaces the keeper's own fault. Clients get the whole table next if it has changed.
func (t *table) setOwnFault(fault string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ownFault != fault {
		t.ownFault = fault
		t.bumpLocked("")
		t.recent = nil
	}
}

func (t *table) bumpLocked(member string) {
	if len(t.recent) == 2*keptVersions {
		t.recent = slices.Delete(t.recent, 0, keptVersions)
	}
	t.recent = append(t.recent, member)
	delete(t.quiet, member)
	t.version++
	close(t.changed)
	t.changed = make(chan struct{})
}

// after returns the table if its version is not v, or else a channel that is closed at the next change. A higher v
// comes from another keeper, so it gets the table too. With changes it omits members known to be unchanged since v.
func (t *table) after(v uint64, changes bool) (*keeper.Table, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if v == t.version {
		return nil, t.changed
	}

	out := &keeper.Table{Version: t.version, Hooks: true, Guarded: true, NoMounts: t.noMounts, GivenUp: t.givenUp, Fault: t.ownFault}
	out.FaultDetails = slices.Concat(t.faults, t.serviceFaults)
	out.NetworkFaults = xslices.Map(out.FaultDetails, network.Fault.String)
	if changes {
		out.Only = t.changedLocked(v)
	}
	members := out.Only
	if len(members) == 0 {
		members = slices.Sorted(maps.Keys(t.rows))
	}
	for _, member := range members {
		for _, s := range t.rows[member] {
			s.Unreachable = t.unreachable[member]
			out.Processes = append(out.Processes, s)
		}
	}
	return out, nil
}

// changedLocked returns the members that changed after version v, sorted, or nil if that is not known.
func (t *table) changedLocked(v uint64) []string {
	if v > t.version || t.version-v > uint64(len(t.recent)) {
		return nil
	}
	members := slices.Clone(t.recent[uint64(len(t.recent))-(t.version-v):])
	for member, at := range t.quiet {
		if at >= v {
			members = append(members, member)
		}
	}
	slices.Sort(members)
	return slices.Compact(members)
}
