package engine

import (
	"errors"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/guard"
	"supd/supervisor/keeper/proc"
)

// A process can leave its cgroup (a login session moves it) and close the lock. When its parent dies it becomes the
// child of the keeper or of its member's pid 1, and the keeper recognizes it by its environment.

// strays finds orphans outside the keeper's cgroups whose environment names this process's start. A child that is just
// being forked is not among them: it gets that environment only inside its cgroup.
func (p *process) strays() (found []proc.Stat, err error) {
	if p.start.Epoch <= p.member.givenUp { // giveUp has found none
		return nil, nil
	}

	// A dying process loses its environment before its children become orphans, so a stray counts until it is dead.
	for _, s := range p.knownStrays {
		if now, err := proc.Read(s.PID); err == nil && now.Ticks == s.Ticks && !now.Dead() {
			found = append(found, s)
		}
	}

	orphans, err := p.keeper.launch.Reaper.Orphans()
	isolated, ierr := p.isolatedOrphans()
	err = errors.Join(err, ierr)
	for _, s := range append(orphans, isolated...) {
		if p.keeper.cgroups.Contains(p.keeper.cgroups.Root, s.PID) || slices.ContainsFunc(found, func(f proc.Stat) bool { return f.PID == s.PID }) {
			continue
		}
		env, rerr := os.ReadFile("/proc/" + strconv.Itoa(s.PID) + "/environ")
		if rerr != nil {
			if !errors.Is(rerr, os.ErrNotExist) && !errors.Is(rerr, unix.ESRCH) {
				err = errors.Join(err, rerr)
			}
			continue
		}
		if guard.MarkedBy(env, p.start.unpack().Env) {
			found = append(found, s)
		}
	}

	p.knownStrays = found
	return found, err
}
