package guard

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/proc"
)

// unrelatedAge is the age from which a process that belongs to no target is not examined again. A younger one may belong
// to a start that is not recorded yet.
const unrelatedAge = 2 * time.Second

// The pause between two searches is the age of the youngest fenced process, within these bounds, because programs
// usually detach their helpers right after they start. With many processes it grows to keep the cost low.
const (
	minSearchPause  = 25 * time.Millisecond
	MaxSearchPause  = 500 * time.Millisecond
	searchPauseEach = 5 * time.Millisecond
)

// SearchPause returns the delay before the next search, given the number of targets and the age of the youngest.
func SearchPause(targets int, youngest time.Duration) time.Duration {
	return max(min(youngest, MaxSearchPause), minSearchPause, time.Duration(targets)*searchPauseEach)
}

// Finder finds all processes of targets, including those that have left their process group.
type Finder struct {
	// Orphans lists the children that the keeper has inherited. It is nil in a guard.
	Orphans func() ([]proc.Stat, error)
	// unrelated are the pids that the previous search found to belong to no target.
	unrelated map[int]bool
	// owners holds the owner of each process without a cgroup that the previous search found, by pid.
	owners map[int]owner
}

// owner identifies the target that a process belongs to.
type owner struct {
	target int    // its index
	orphan uint64 // see Witness.Orphan
}

// Find returns the live processes of each target. A cgroup lists them. For targets without one it takes one pass over
// /proc, and touches a disk only to look up their lock files.
func (f *Finder) Find(all []Target) ([][]proc.Stat, error) {
	found := make([][]proc.Stat, len(all))
	own, err := unix.Getsid(0)
	errs := []error{os.NewSyscallError("getsid", err)}
	for i, t := range all {
		if t.Cgroup == "" {
			continue
		}
		procs, err := cgroup.ProcsBelow(t.Cgroup)
		errs = append(errs, err)
		// A child that is being forked into the cgroup is still in the keeper's session, which is not the target's.
		found[i] = slices.DeleteFunc(procs, func(s proc.Stat) bool { return s.Session == own })
	}
	if slices.ContainsFunc(all, func(t Target) bool { return t.Cgroup == "" }) {
		errs = append(errs, f.searchProc(all, found))
	}
	return found, errors.Join(errs...)
}

// searchProc adds the processes of the targets without a cgroup to found.
func (f *Finder) searchProc(all []Target, found [][]proc.Stat) error {
	known := knownProcesses(all)
	pids, err := proc.PIDs()
	if err != nil {
		return err
	}

	unrelated, live := map[int]bool{}, map[int]proc.Stat{}
	for _, pid := range pids {
		if _, isKnown := known[pid]; f.unrelated[pid] && !isKnown {
			unrelated[pid] = true
		} else if s, err := proc.Read(pid); err == nil && !s.Dead() && pid != os.Getpid() {
			live[pid] = s
		}
	}

	// Start from the processes that are certainly a target's, then add lock holders and orphans. Each of them brings
	// along its descendants and its session.
	owners := map[int]owner{}
	for pid, k := range known {
		if s, ok := live[pid]; ok && s.Ticks == k.ticks {
			owners[pid] = k.owner
		}
	}
	inheritOwners(live, owners)
	err = addLockHolders(all, live, owners)
	inheritOwners(live, owners)
	err = errors.Join(err, f.addOrphans(all, live, owners))
	inheritOwners(live, owners)

	for pid, s := range live {
		if o, ok := owners[pid]; ok {
			for i, t := range all {
				if i == o.target || t.SharesOrphan(all[o.target], o.orphan) {
					found[i] = append(found[i], s)
				}
			}
		} else if err == nil && s.Age() >= unrelatedAge {
			unrelated[pid] = true
		}
	}

	f.unrelated = unrelated
	f.owners = owners
	return err
}

// knownProcess is a process that is known to belong to a target.
type knownProcess struct {
	ticks uint64
	owner owner
}

// knownProcesses returns, by pid, the main and escaped processes of the targets without a cgroup.
func knownProcesses(all []Target) map[int]knownProcess {
	known := map[int]knownProcess{}
	for i, t := range all {
		if t.Cgroup == "" {
			for _, w := range t.Escaped {
				known[w.PID] = knownProcess{w.Ticks, owner{i, w.Orphan}}
			}
		}
	}
	for i, t := range all { // last, because this is certain
		if t.Cgroup == "" && t.Stat.PID != 0 {
			known[t.Stat.PID] = knownProcess{t.Stat.Ticks, owner{target: i}}
		}
	}
	return known
}

// inheritOwners extends owners, which maps pids to targets, to the descendants and the sessions of those processes.
// Each start creates a session and no process can join a session, so a session never spans two targets.
func inheritOwners(live map[int]proc.Stat, owners map[int]owner) {
	sessions := map[int]owner{}
	for pid, o := range owners {
		sessions[live[pid].Session] = o
	}

	for grew := len(owners) > 0; grew; {
		grew = false
		for pid, s := range live {
			if _, done := owners[pid]; done {
				continue
			}
			o, ok := sessions[s.Session]
			if !ok {
				o, ok = owners[s.Parent]
				ok = ok && live[s.Parent].Ticks <= s.Ticks // otherwise the parent's pid was reused during the pass
			}
			if ok {
				owners[pid] = o
				sessions[s.Session] = o
				grew = true
			}
		}
	}
}

// addLockHolders adds the processes that have inherited a target's lock to owners.
func addLockHolders(all []Target, live map[int]proc.Stat, owners map[int]owner) error {
	locks := map[proc.FileID]int{}
	var errs []error
	for i, t := range all {
		if t.Cgroup != "" || t.Lock == "" {
			continue
		}
		if id, err := proc.FileIDAt(t.Lock); err == nil {
			locks[id] = i
		} else if !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, err)
		}
	}

	for pid, s := range live {
		if _, done := owners[pid]; done {
			continue
		}
		id, holds := proc.LockOf(pid)
		if i, ok := locks[id]; holds && ok {
			if now, ok := unlessKeeper(s); ok {
				live[pid] = now
				owners[pid] = owner{target: i}
			}
		}
	}
	return errors.Join(errs...)
}

// unlessKeeper reads a process again. It reports false if the process has exited, is a keeper, or is a keeper's child
// before its exec. During a fork, the last two hold a member's lock but are in the keeper's session.
func unlessKeeper(s proc.Stat) (proc.Stat, bool) {
	args := proc.Arguments(s.PID)
	isKeeper := len(args) > 2 && (args[1] == "run" || args[1] == "halt") && slices.ContainsFunc(args[2:], func(arg string) bool {
		name, _, _ := strings.Cut(arg, "=")
		return name == "--dir" || name == "-dir"
	})
	if isKeeper {
		return s, false
	}
	return WitnessOf(s).Current()
}

// addOrphans adds the keeper's orphans whose environment names a target's start to owners.
func (f *Finder) addOrphans(all []Target, live map[int]proc.Stat, owners map[int]owner) error {
	if f.Orphans == nil {
		return nil
	}
	orphans, err := f.Orphans()
	for _, s := range orphans {
		if _, done := owners[s.PID]; done || live[s.PID].Ticks != s.Ticks {
			continue
		}
		environ, unreadable := os.ReadFile("/proc/" + strconv.Itoa(s.PID) + "/environ")
		if unreadable != nil { // it has exited, or is not dumpable
			continue
		}
		o, marked := ownerOfOrphan(all, s, environ)
		if now, alive := WitnessOf(s).Current(); marked && alive {
			live[s.PID], owners[s.PID] = now, o
		}
	}
	return err
}

// ownerOfOrphan returns a target whose mark is in an orphan's environment. All processes of a member have the same mark,
// so the owner is certain only if the orphan is still in its session.
func ownerOfOrphan(all []Target, s proc.Stat, environ []byte) (o owner, marked bool) {
	for i, t := range all {
		switch {
		case !MarkedBy(environ, t.Mark):
		case t.Stat.PID == s.Session:
			return owner{target: i}, true
		case !marked || t.Stat.Ticks <= s.Ticks:
			o, marked = owner{i, s.Ticks}, true
		}
	}
	return o, marked
}

// SharesOrphan reports whether t may also be the origin of an orphan of other, which makes the orphan ambiguous. orphan
// is a Witness.Orphan.
func (t Target) SharesOrphan(other Target, orphan uint64) bool {
	startedBeforeOrphan := orphan != 0 && t.Stat.Ticks <= orphan
	sameMark := len(t.Mark) > 0 && slices.Equal(t.Mark, other.Mark)
	return startedBeforeOrphan && sameMark
}

// EscapedFrom returns those of a target's processes that are not in the group of its live main process. procs
// must come from the latest search.
func (f *Finder) EscapedFrom(t Target, procs []proc.Stat) (escaped []Witness) {
	mainLives := slices.ContainsFunc(procs, func(s proc.Stat) bool { return s.PID == t.Stat.PID && s.Ticks == t.Stat.Ticks })
	for _, s := range procs {
		if !mainLives || s.Group != t.Stat.PID {
			w := WitnessOf(s)
			w.Orphan = f.owners[s.PID].orphan
			escaped = append(escaped, w)
		}
	}
	slices.SortFunc(escaped, func(a, b Witness) int { return a.PID - b.PID })
	return escaped
}

// StillAlive returns the processes that have not exited.
func StillAlive(all []Witness) (live []proc.Stat) {
	for _, w := range all {
		if s, alive := w.Current(); alive {
			live = append(live, s)
		}
	}
	return live
}
