package guard

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/proc"
)

// heldEnds are reading ends of the tether that a keeper or a guard holds for fenced process groups, so that no program
// can close them.
//
// An end sends its signal only if it is still open when the last writing end closes, and both belong to the same dying
// process. So the ends are not descriptors. They wait in the queue of a socket that is never read, and Linux releases
// such files after the descriptors of a process. This also keeps them out of the table that each fork copies.
type heldEnds struct {
	queues  []int // the receiving sockets
	sender  int   // the peer of the last one
	groups  map[Witness]struct{}
	compact int // the number of groups at which the dead ones are dropped
}

// Witness identifies a process group by a process in it, because the ID of an empty group can be reused.
type Witness struct {
	PID   int    `json:"pid"`
	Ticks uint64 `json:"ticks"`
	Group int    `json:"group"`
	// Orphan is zero if the process's owner is certain. Otherwise the process is, or descends from, an orphan that was
	// recognized only by its environment, and Orphan is the start time of that orphan in ticks.
	Orphan uint64 `json:"orphan,omitempty"`
}

// WitnessOf returns the witness for the group of a process.
func WitnessOf(s proc.Stat) Witness {
	return Witness{PID: s.PID, Ticks: s.Ticks, Group: s.Group}
}

// Current returns the process as it is now, and whether it is alive.
func (w Witness) Current() (proc.Stat, bool) {
	s, err := proc.Read(w.PID)
	return s, err == nil && s.Ticks == w.Ticks && !s.Dead()
}

// spareEnds is how many ends of dead groups may always accumulate. They are harmless: an end refers to the kernel's
// object for the group, not to its number.
const spareEnds = 64

// hold ties groups to the tether whose writing end is pipe. It skips those that it holds already.
func (h *heldEnds) hold(pipe int, groups []Witness) error {
	var errs []error
	for _, w := range groups {
		errs = append(errs, h.add(pipe, w))
	}
	if len(h.groups) > h.compact+spareEnds {
		errs = append(errs, h.dropDead(pipe))
	}
	return errors.Join(errs...)
}

func (h *heldEnds) add(pipe int, w Witness) error {
	if _, held := h.groups[w]; held || w.Group <= 0 {
		return nil
	}

	end, err := openReadingEnd(pipe)
	if err != nil {
		return err
	}
	defer unix.Close(end)
	if err := launch.ArmTether(end, w.Group); err != nil {
		return err
	}
	if s, alive := w.Current(); !alive || s.Group != w.Group { // the number may be another group's by now
		return nil
	}

	if err := h.enqueue(end); err != nil {
		return fmt.Errorf("cannot tether process group %d: %w", w.Group, err)
	}
	if h.groups == nil {
		h.groups = map[Witness]struct{}{}
	}
	h.groups[w] = struct{}{}
	return nil
}

// enqueue puts a file into the last queue, or into a new one if that is full.
func (h *heldEnds) enqueue(fd int) error {
	send := func() error {
		return os.NewSyscallError("sendmsg", unix.Sendmsg(h.sender, []byte{0}, unix.UnixRights(fd), nil, 0))
	}
	if len(h.queues) > 0 {
		if err := send(); !errors.Is(err, unix.EAGAIN) {
			return err
		}
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return os.NewSyscallError("socketpair", err)
	}
	if len(h.queues) > 0 {
		unix.Close(h.sender)
	}
	h.queues, h.sender = append(h.queues, pair[0]), pair[1]
	return send()
}

// dropDead replaces the queues with ones that hold only the live groups. After an error the old ones stay.
func (h *heldEnds) dropDead(pipe int) error {
	h.compact = 2 * len(h.groups)
	if !h.hasDead() { // as during a burst of starts. Each new end costs time in proportion to the number of ends
		return nil
	}
	var live heldEnds
	for w := range h.groups {
		if err := live.add(pipe, w); err != nil {
			live.close()
			return err
		}
	}
	h.close()
	*h = live
	h.compact = 2 * len(h.groups)
	return nil
}

// hasDead reports whether any witness has exited.
func (h *heldEnds) hasDead() bool {
	for w := range h.groups {
		if _, alive := w.Current(); !alive {
			return true
		}
	}
	return false
}

// close releases all ends. It signals no process.
func (h *heldEnds) close() {
	if len(h.queues) > 0 {
		unix.Close(h.sender)
	}
	for _, fd := range h.queues {
		unix.Close(fd)
	}
	*h = heldEnds{}
}
