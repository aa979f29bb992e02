package guard

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/proc"
)

// tether is a pipe whose writing ends only keeper and guard hold. Each fenced process group has reading ends that send
// it SIGKILL (F_SETOWN, F_SETSIG). When keeper and guard are both gone, the last writing end closes and the kernel kills
// all those groups. Keeper and guard each hold such an end. A process also inherits one, which covers the time until
// they have theirs, and is all that an earlier version of the keeper relies on.
type tether struct {
	held heldEnds
	ends []int // writing ends, including those of earlier keepers; new processes use the last
}

// join opens the writing ends that an earlier guard holds.
func (t *tether) join(guard proc.Stat) {
	for n := tetherFD; ; n++ {
		end := "/proc/" + strconv.Itoa(guard.PID) + "/fd/" + strconv.Itoa(n)
		var st unix.Stat_t
		if err := unix.Stat(end, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFIFO {
			return // that was the last
		}
		fd, err := unix.Open(end, unix.O_WRONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
		if err != nil { // the guard has just exited, which killed its processes
			return
		}
		t.ends = append(t.ends, fd)
	}
}

// openEnd opens a reading end for a new process.
func (t *tether) openEnd() (int, error) {
	if len(t.ends) == 0 {
		var p [2]int
		if err := unix.Pipe2(p[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
			return -1, os.NewSyscallError("pipe2", err)
		}
		unix.Close(p[0])
		t.ends = append(t.ends, p[1])
	}
	return openReadingEnd(t.ends[len(t.ends)-1])
}

// hold ties process groups to the tether.
func (t *tether) hold(groups []Witness) error {
	if len(t.ends) == 0 { // the keeper is exiting, or failed to create a pipe and has reported that
		return nil
	}
	return t.held.hold(t.ends[len(t.ends)-1], groups)
}

// close closes the writing ends first, so that the held ends send their signals if no guard is left.
func (t *tether) close() {
	for _, fd := range t.ends {
		unix.Close(fd)
	}
	t.ends = nil
	t.held.close()
}

// openReadingEnd opens a new reading end of the pipe that has this writing end.
func openReadingEnd(pipe int) (int, error) {
	end := proc.FDPath(pipe)
	fd, err := unix.Open(end, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return -1, &os.PathError{Op: "open", Path: end, Err: err}
	}
	return fd, nil
}
