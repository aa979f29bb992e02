package engine

import (
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"supd/supervisor/keeper/guard"
	"supd/supervisor/keeper/proc"
	"supd/supervisor/sys/xslices"
)

// The tether kills process groups, and Linux reports no event when a process leaves its group. So the keeper searches
// for such processes while anything is fenced. It tethers their groups and notifies the guard.

// escapeWatch is the keeper's search for fenced processes that have left their group.
type escapeWatch struct {
	saved  map[string][]guard.Witness // what the previous keeper had found, by process
	search proc.Scan[struct{}]
	finder guard.Finder // used under search
	turns  searchTurns  // likewise

	mu    sync.Mutex // guards what follows
	timer *time.Timer
	due   time.Time // zero if no search is scheduled
}

// escapedFile passes the escaped processes to the next keeper. Without cgroups it could not find them all again,
// because the orphans among them do not become its children.
type escapedFile struct {
	Boot      string                     `json:"boot"`
	Processes map[string][]guard.Witness `json:"processes"`
}

// prepareEscapes reads what the previous keeper has found.
func (k *Keeper) prepareEscapes() {
	k.escapes.finder.Orphans = k.launch.Reaper.Orphans
	var f escapedFile
	if err := readFirstLine(k.files.escaped(), &f); err != nil && !errors.Is(err, os.ErrNotExist) {
		k.log.Warn("failed to read the list of fenced processes that left their process group", "err", err)
	} else if f.Boot == k.boot {
		k.escapes.saved = f.Processes
	}
}

// searchEscapesSoon schedules a search after a fenced start.
func (k *Keeper) searchEscapesSoon() {
	k.lease.mu.Lock()
	targets := len(k.lease.fences)
	k.lease.mu.Unlock()
	k.scheduleEscapes(guard.SearchPause(targets, 0))
}

// scheduleEscapes schedules a search after pause, unless one is due earlier.
func (k *Keeper) scheduleEscapes(pause time.Duration) {
	w := &k.escapes
	w.mu.Lock()
	defer w.mu.Unlock()
	due := time.Now().Add(pause)
	if !w.due.IsZero() && w.due.Before(due) {
		return
	}
	w.due = due
	if w.timer != nil {
		w.timer.Stop()
	}
	w.timer = time.AfterFunc(pause, func() {
		w.mu.Lock()
		w.due = time.Time{}
		w.mu.Unlock()
		k.task(k.searchEscapes)
	})
}

// searchEscapes searches now, and schedules the next search if anything is fenced. It takes no member's lock.
func (k *Keeper) searchEscapes() {
	if _, err := k.escapes.search.Do(func() (struct{}, error) { return struct{}{}, k.updateEscapes() }); err != nil {
		k.log.Error("some fenced processes left their process group and could not be found, so they may outlive the lease", "err", err)
	}
}

func (k *Keeper) updateEscapes() error {
	entries := k.lease.targets()
	if len(entries) == 0 {
		return nil
	}

	// A young process is the most likely to detach a helper, so it determines how soon the next search follows.
	total, youngest := len(entries), guard.MaxSearchPause
	for _, e := range entries {
		if e.long && e.copy.Stat.PID != 0 {
			youngest = min(youngest, e.copy.Stat.Age())
		}
	}

	copyOf := func(e targetEntry) guard.Target { return e.copy }
	due := k.escapes.turns.due(xslices.Map(entries, copyOf), time.Now(), proc.Stat.Age)
	entries = xslices.Map(due, func(i int) targetEntry { return entries[i] })
	found, err := k.escapes.finder.Find(xslices.Map(entries, copyOf))

	errs := []error{err}
	file := escapedFile{Boot: k.boot, Processes: map[string][]guard.Witness{}}
	changed := false
	for i, e := range entries {
		t := e.copy
		escaped := k.escapes.finder.EscapedFrom(t, found[i])
		if len(escaped) > 0 && t.Cgroup == "" {
			file.Processes[e.name] = escaped
		}
		unchanged := slices.Equal(escaped, t.Escaped)
		inconclusive := err != nil && len(escaped) == 0 // a failed search must not make the keeper forget a process
		if unchanged || inconclusive {
			continue
		}
		k.lease.mu.Lock()
		e.target.Escaped = escaped
		k.lease.mu.Unlock()
		if len(escaped) > 0 {
			changed = changed || t.Cgroup == ""
			errs = append(errs, k.lease.updateGuard(guard.Update{Name: e.name, Escaped: escaped}))
		}
	}

	k.scheduleEscapes(guard.SearchPause(total, youngest))
	if changed {
		errs = append(errs, writeInPlace(k.files.escaped(), &file))
	}
	return errors.Join(errs...)
}

// targetEntry refers to a target in the lease.
type targetEntry struct {
	name   string        // its name for the guard
	target *guard.Target // guarded by lease.mu
	copy   guard.Target  // of *target, usable without the lock
	long   bool          // it is a process or an init step, not a probe or hook
}

// targets returns all fenced processes and Runs.
func (l *lease) targets() (entries []targetEntry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	entries = make([]targetEntry, 0, len(l.fences)+len(l.runs))
	for p, f := range l.fences {
		entries = append(entries, targetEntry{p.key.String(), &f.Target, f.Target, true})
	}
	for r := range l.runs {
		if r.needsGuard() {
			entries = append(entries, targetEntry{r.name, &r.Target, r.Target, r.partOfStart})
		}
	}
	return entries
}

// escapedOf returns what the latest search has found for a process.
func (l *lease) escapedOf(p *process) []guard.Witness {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.fences[p]; f != nil {
		return f.Escaped
	}
	return nil
}

// endingWith returns the escaped processes that must be killed with p. It omits the ambiguous ones for which another
// possible owner is alive. That process has them in its own list, so the last owner to exit kills them.
func (l *lease) endingWith(p *process) []guard.Witness {
	var own guard.Target
	var siblings []guard.Target
	l.mu.Lock()
	for q, f := range l.fences {
		if q == p {
			own = f.Target
		} else if q.member == p.member {
			siblings = append(siblings, f.Target)
		}
	}
	l.mu.Unlock()

	return slices.DeleteFunc(slices.Clone(own.Escaped), func(w guard.Witness) bool {
		return slices.ContainsFunc(siblings, func(t guard.Target) bool {
			if !t.SharesOrphan(own, w.Orphan) {
				return false
			}
			_, alive := guard.WitnessOf(t.Stat).Current()
			return alive
		})
	})
}

// escaped returns the live processes that a fenced process without a cgroup has left outside its group. Its main process
// is dead, so any that the latest search has missed descend from an escaped process or an orphan.
func (p *process) escaped() ([]proc.Stat, error) {
	if !p.start.Fence {
		return nil, nil
	}
	orphans, err := p.keeper.launch.Reaper.Orphans()
	if len(orphans) > 0 || len(p.keeper.lease.escapedOf(p)) > 0 {
		p.keeper.searchEscapes()
	}
	return guard.StillAlive(p.keeper.lease.endingWith(p)), err
}
