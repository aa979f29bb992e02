package launch

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

const oomScoreFile = "/proc/self/oom_score_adj"

// priorities are the nice value and OOM score that the keeper was started with. Members must not inherit them.
type priorities struct {
	nice int
	oom  int // its own score
	now  int // its current score, which is the child's during a fork
	log  *slog.Logger
	self *os.File // /proc/self; a thread in an isolated member's mount namespace does not find it by that path
}

func newPriorities(log *slog.Logger) (priorities, error) {
	s := priorities{log: log}
	b, err := os.ReadFile(oomScoreFile)
	if err != nil {
		return s, err
	}
	if s.oom, err = strconv.Atoi(strings.TrimSpace(string(b))); err != nil {
		return s, fmt.Errorf("%s: %w", oomScoreFile, err)
	}
	s.now = s.oom
	if s.self, err = os.Open(filepath.Dir(oomScoreFile)); err != nil {
		return s, err
	}
	n, err := unix.Getpriority(unix.PRIO_PROCESS, 0) // the system call gives 20 - nice
	s.nice = 20 - n
	return s, os.NewSyscallError("getpriority", err)
}

// withDefaultNice sets nice 0 for a program that specifies none, unless the keeper lacks the permission.
func (s *priorities) withDefaultNice(e *Exec) *Exec {
	if e.Nice != nil || s.nice == 0 || (s.nice > 0 && !hasCapability(unix.CAP_SYS_NICE)) {
		return e
	}
	c := *e
	c.Nice = new(int)
	return &c
}

// lend sets the keeper's OOM score to the one that the next child must inherit; giveBack undoes it. The score is per
// process, and none of our code runs in the child to set it there. Both are called under the launcher's fork lock.
//
// A program that specifies no score gets 0, or the keeper's score if only root could lower it.
func (s *priorities) lend(e *Exec) error {
	if e.OOMScore != nil {
		return s.set(*e.OOMScore)
	}
	if err := s.set(0); !errors.Is(err, unix.EACCES) {
		return err
	}
	return nil
}

func (s *priorities) giveBack() {
	if err := s.set(s.oom); err != nil {
		s.log.Error("failed to restore the keeper's own OOM score", "err", err)
	}
}

func (s *priorities) set(score int) error {
	if score == s.now {
		return nil
	}
	fd, err := unix.Openat(int(s.self.Fd()), filepath.Base(oomScoreFile), unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: oomScoreFile, Err: err}
	}
	f := os.NewFile(uintptr(fd), oomScoreFile)
	defer f.Close()
	if _, err := f.WriteString(strconv.Itoa(score)); err != nil {
		return fmt.Errorf("cannot set the value %d: %w", score, err)
	}
	s.now = score
	return nil
}
