package engine

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/memberlog"
	"supd/supervisor/keeper/proc"
)

// output is where one execution of a process writes: the log file itself, or a pipe that the keeper copies into it. Its
// lock is taken after the member's. It has no goroutine, and no timer or log descriptor while the process is silent.
type output struct {
	process *process
	path    string // of the log

	mu     sync.Mutex // guards what follows
	closed bool
	limit  int64

	file    int  // the log, -1 = there is none
	idle    bool // the log is quiet, and file is closed until it changes
	fileID  proc.FileID
	regular bool
	block   int64
	size    int64 // its end, as last seen
	seen    int64 // size at the last check
	head    int64 // end of the punched hole
	noHoles bool
	gone    bool // removed or moved by another process
	trimmed bool // the earlier logs were trimmed
	index   memberlog.Index

	timer   *time.Timer // the next check; nil while the log is quiet
	pause   time.Duration
	checked time.Time
	watched int32 // its inotify watch, 0 = none

	pipe        int // the end that is read, -1 = the process has the file itself
	pipeID      proc.FileID
	unwatchPipe func() // cancels the pipe's watch
	drainTimer  *time.Timer
	dropped     int64 // bytes lost since the last successful write
	dropping    error
	tried       time.Time // the last attempt to open a missing log

	problem   string // what the latest check found wrong
	published string // the problem shown in the status
}

// outputNote records for the next keeper where a process writes.
type outputNote struct {
	LogDev  uint64 `json:"logDev,omitempty"`
	LogIno  uint64 `json:"logIno,omitempty"`
	PipeDev uint64 `json:"pipeDev,omitempty"`
	PipeIno uint64 `json:"pipeIno,omitempty"`
}

func (p *process) newOutput() *output {
	return &output{
		process: p, path: keeper.LogPath(p.start.LogDir, p.key.process), limit: logMax(&p.start.Settings),
		file: -1, pipe: -1, pause: memberlog.FirstCheck,
	}
}

// openOutput returns stdout and stderr for the next exec: a log, or a pipe into one. If that fails, the member runs
// without a log, and logNote explains why. done closes the descriptors that only the child needs.
func (p *process) openOutput() (fd int, done func()) {
	p.closeOutput()
	p.logNote = ""
	if p.start.LogDir == "" {
		return p.keeper.launch.Null, func() {}
	}

	o := p.newOutput()
	piped := p.start.Output == keeper.OutputPipe
	flags := unix.O_APPEND
	if piped {
		flags = 0 // splice refuses O_APPEND, and only the keeper writes
	}
	log, err := memberlog.New(o.path, flags)
	if err == nil {
		err = o.take(log)
	}

	if piped {
		o.dropping = err
		if err != nil {
			o.tried = time.Now()
		}
		if fd, err = o.makePipe(&p.start.Exec); err != nil {
			err = fmt.Errorf("cannot create a pipe: %w", err)
		}
	} else {
		fd = o.file
		if err == nil {
			if err := giveTo(fd, &p.start.Exec); err != nil {
				o.warn("cannot change the log's owner to the member's user, so the process cannot reopen /dev/stdout", err)
			}
		}
	}

	if err != nil {
		p.logNote = "output is not being logged: " + err.Error()
		o.close()
		return p.keeper.launch.Null, func() {}
	}

	p.output = o
	o.published = o.troubleLocked()
	p.logNote = o.published
	if piped {
		return fd, func() { unix.Close(fd) }
	}
	return fd, func() {}
}

// giveTo makes the user of a program the owner of the file or pipe that it writes to, so that it may open /dev/stdout
// again. In an image, whose entry point may switch to another user, all users may write to a pipe. Only a process that
// may inspect one of its holders can reach it.
func giveTo(fd int, e *keeper.Exec) error {
	uid := os.Geteuid()
	if e.SetUser {
		uid = int(e.UID)
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return os.NewSyscallError("fstat", err)
	}
	if inImage := !e.Root.IsZero() || e.JoinsImage; inImage && st.Mode&unix.S_IFMT == unix.S_IFIFO {
		if err := unix.Fchmod(fd, 0o622); err != nil {
			return os.NewSyscallError("fchmod", err)
		}
	}
	if int(st.Uid) == uid {
		return nil
	}
	return os.NewSyscallError("fchown", unix.Fchown(fd, uid, -1)) // keep the group, which may read logs
}

// take makes an open file the log.
func (o *output) take(fd int) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		unix.Close(fd)
		return os.NewSyscallError("fstat", err)
	}
	o.file = fd
	o.fileID = proc.FileIDOf(&st)
	o.size = st.Size
	o.seen = st.Size
	o.head = 0
	o.regular = st.Mode&unix.S_IFMT == unix.S_IFREG
	o.block = memberlog.BlockSize(&st)
	o.index = memberlog.NewIndex(o.path, st.Ino)
	o.gone = false
	return nil
}

// begin starts the checks and the copying, once the process runs or was adopted.
func (o *output) begin() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return
	}
	o.checked = time.Now()
	o.scheduleLocked(memberlog.FirstCheck)
	if o.pipe >= 0 {
		o.process.keeper.logGuard.ensure()
		o.watchPipeLocked()
	}
}

// closeOutput copies what is left in the pipe and closes the descriptors.
func (p *process) closeOutput() {
	if p.output != nil {
		p.output.close()
		p.output = nil
	}
}

func (o *output) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return
	}

	if o.pipe >= 0 {
		o.drainLocked(finalRounds)
		o.closePipeLocked()
	}

	o.closed = true
	o.unwatchLocked()
	if o.timer != nil {
		o.timer.Stop()
		o.timer = nil
	}
	if o.file >= 0 {
		unix.Close(o.file)
		o.file = -1
	}
}

// setLimit changes the log's limit from the next check on.
func (o *output) setLimit(n int64) {
	o.mu.Lock()
	o.limit = n
	o.mu.Unlock()
}

// pipeFD is the end of the pipe that is read, -1 if there is none.
func (o *output) pipeFD() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.pipe
}

func (o *output) note() *outputNote {
	o.mu.Lock()
	defer o.mu.Unlock()
	return &outputNote{LogDev: o.fileID.Dev, LogIno: o.fileID.Ino, PipeDev: o.pipeID.Dev, PipeIno: o.pipeID.Ino}
}

// publish puts the output's problem into the process's status. It takes the member's lock and o.mu.
func (o *output) publish() {
	if !o.unpublished() {
		return
	}
	o.process.member.mu.Lock()
	defer o.process.member.mu.Unlock()
	if o.process.output != o {
		return
	}
	o.mu.Lock()
	o.published = o.troubleLocked()
	o.process.logNote = o.published
	o.mu.Unlock()
	o.process.publish()
}

func (o *output) unpublished() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.closed && o.published != o.troubleLocked()
}

func (o *output) troubleLocked() string {
	switch {
	case o.dropping != nil:
		return "output is being dropped because the log cannot be written: " + o.dropping.Error()
	case o.gone:
		return logGone
	}
	return o.problem
}

// adoptOutput takes over the output of a process that an earlier keeper has started.
func (p *process) adoptOutput(n *outputNote) {
	if p.start.LogDir == "" {
		return
	}

	o := p.newOutput()
	piped := n != nil && n.PipeIno != 0
	flags := unix.O_APPEND
	if piped {
		flags = 0
	}
	fd, err := memberlog.Reopen(o.path, flags)
	if err == nil {
		err = o.take(fd)
	}

	removed := errors.Is(err, os.ErrNotExist)
	replaced := err == nil && n != nil && o.fileID != proc.FileID{Dev: n.LogDev, Ino: n.LogIno}
	switch {
	case !piped && (removed || replaced): // the process still writes to the file that it has open
		o.gone = true
		if o.file >= 0 {
			unix.Close(o.file)
			o.file = -1
		}
	case err != nil:
		o.problem = "cannot open the log file: " + err.Error()
	}

	if piped {
		o.pipeID = proc.FileID{Dev: n.PipeDev, Ino: n.PipeIno}
		o.pipe = p.handedPipe
		p.handedPipe = 0
		if o.pipe == 0 {
			o.pipe, err = p.findOpen(o.pipeID, unix.O_RDONLY)
		} else {
			err = nil
		}
		if err != nil {
			o.problem = fmt.Sprintf("can no longer read the output of the process, which may block when it writes: %v", err)
		}
	}

	p.output = o
	o.published = o.troubleLocked()
	p.logNote = o.published
	o.begin()
}

// closeOutputs closes the keeper's side of all outputs. The processes continue to write.
func (k *Keeper) closeOutputs() {
	for _, m := range k.allMembers() {
		m.mu.Lock()
		for _, p := range m.procs {
			p.closeOutput()
		}
		m.mu.Unlock()
	}
}

// logMax is how many bytes are kept of a start's log.
func logMax(s *keeper.Settings) int64 {
	return cmp.Or(s.LogMax, memberlog.DefaultMax)
}
