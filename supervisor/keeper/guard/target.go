package guard

import (
	"errors"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/network"
	"supd/supervisor/keeper/proc"
)

// Target identifies the processes that must die when the lease expires. Using it needs no member lock or disk.
type Target struct {
	Cgroup string // "" = none
	Lock   string
	Stat   proc.Stat    // the main process
	Link   network.Link // its member's
	// Escaped are its processes outside the group of the live main process, as of the latest search.
	Escaped []Witness
	Mark    []string // without a cgroup: its startVariables
}

// Update adds or changes one target of the guard. With only Escaped it changes a target that exists, and with
// only a Name it removes one.
type Update struct {
	Name    string    `json:"name"`
	Target  *Fenced   `json:"target,omitempty"`
	Escaped []Witness `json:"escaped,omitempty"`
}

// groups returns the process groups that the update names.
func (n Update) groups() []Witness {
	if n.Target == nil || n.Target.PID == 0 {
		return n.Escaped
	}
	return append([]Witness{{PID: n.Target.PID, Ticks: n.Target.Ticks, Group: n.Target.PID}}, n.Escaped...)
}

// Fenced is a target as sent to the guard.
type Fenced struct {
	Cgroup string       `json:"cgroup,omitempty"`
	Lock   string       `json:"lock,omitempty"`
	PID    int          `json:"pid,omitempty"`
	Ticks  uint64       `json:"ticks,omitempty"`
	Stop   unix.Signal  `json:"stop,omitempty"` // 0: it is only killed
	Link   network.Link `json:"link,omitzero"`

	Escaped []Witness `json:"-"` // an Update carries them
}

func (t Fenced) target() Target {
	return Target{Cgroup: t.Cgroup, Lock: t.Lock, Stat: proc.Stat{PID: t.PID, Ticks: t.Ticks}, Link: t.Link, Escaped: t.Escaped}
}

// lives reports whether any process of a target may still be running.
func (t Fenced) lives() bool {
	if s, err := proc.Read(t.PID); t.PID != 0 && err == nil && s.Ticks == t.Ticks && !s.Dead() {
		return true
	}
	if len(StillAlive(t.Escaped)) > 0 {
		return true
	}
	if t.Cgroup != "" {
		full, err := cgroup.Populated(t.Cgroup)
		return err != nil || full
	}
	holders, err := proc.LockHolders(t.Lock) // trying the lock could make a keeper's start fail
	return err == nil && len(holders) > 0
}

// Kill kills every process of the targets, and removes their addresses. It touches a disk only to look up the lock
// files of targets without a cgroup.
func Kill(all []Target) error {
	var errs []error
	for _, t := range all {
		if t.Cgroup != "" {
			if err := cgroup.Kill(t.Cgroup); !errors.Is(err, os.ErrNotExist) {
				errs = append(errs, err)
			}
		}
	}

	// The processes of targets without a cgroup must be found in /proc.
	found, err := new(Finder).Find(slices.DeleteFunc(slices.Clone(all), func(t Target) bool { return t.Cgroup != "" }))
	errs = append(errs, err)
	for _, s := range slices.Concat(found...) {
		errs = append(errs, proc.Signal(s, unix.SIGKILL))
	}

	var links []network.Link
	for _, t := range all {
		if t.Stat.PID != 0 { // even if it was moved out of its cgroup
			errs = append(errs, proc.Signal(t.Stat, unix.SIGKILL))
		}
		links = append(links, t.Link)
	}
	return errors.Join(append(errs, network.Remove(links...))...)
}
