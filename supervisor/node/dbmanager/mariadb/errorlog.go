package mariadb

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"supd/supervisor/node/dbmanager/manager"
)

// A server continues after it has failed to write or sync its binary log, and only its error log shows that.

const (
	// failedLogMark is in the data directory of a primary whose binary log no replica may read again.
	failedLogMark = ".supd-log-failed"
	// yieldingFile makes a restart in place leave the role to a replica.
	yieldingFile = "yielding"
	// followPause is the time between two reads of the file that log_error names.
	followPause = 100 * time.Millisecond
)

// errorLog reads the errors of one server.
type errorLog struct {
	*manager.Call
	pid        int
	serverName string
	// line is the part of a line that has been read so far.
	line string
}

// WatchErrors passes on the server's standard error, and acts on a failure of the binary log. It ignores cancellation, because it
// must last as long as the server.
func WatchErrors(_ context.Context, call *manager.Call) error {
	if err := call.NeedArgs("RUN", "PID", "SERVER-NAME"); err != nil {
		return err
	}
	pid, err := strconv.Atoi(call.Args[1])
	if err != nil || pid <= 0 {
		return fmt.Errorf("%q is not the ID of a process", call.Args[1])
	}

	signal.Ignore(syscall.SIGPIPE) // the errors matter even if nothing reads the member's log
	log := &errorLog{Call: call, pid: pid, serverName: call.Args[2]}
	err = log.read(bufio.NewReader(call.Stdin), call.Stderr)

	// A server that is still running has replaced its standard error with the file that log_error names.
	for err == nil {
		err = log.follow(log.descriptors() + "/2")
	}
	if log.serverHasExited() {
		return nil
	}
	return fmt.Errorf("cannot read the server's error log: %w", err)
}

// read handles the lines that are available.
func (e *errorLog) read(from *bufio.Reader, copyTo io.Writer) error {
	for {
		text, err := from.ReadString('\n')
		fmt.Fprint(copyTo, text)
		e.line += text
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}

		if fault := faultIn(e.line, e.serverName, e.hasClosedLog); fault != noFault {
			e.contain(fault)
		}
		e.line = ""
	}
}

// follow reads the new lines of a file until it has been rotated or closed.
func (e *errorLog) follow(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()

	last, err := file.Stat()
	if err != nil {
		return err
	}
	if !last.Mode().IsRegular() {
		return errors.New("log_error does not name a regular file")
	}
	if _, err := file.Seek(0, io.SeekEnd); err != nil {
		return err
	}

	for lines := bufio.NewReader(file); ; {
		time.Sleep(followPause)
		current, statErr := os.Stat(path)
		if err := errors.Join(e.read(lines, io.Discard), statErr); err != nil {
			return err
		}
		if !os.SameFile(last, current) || current.Size() < last.Size() {
			return nil
		}
		last = current
	}
}

// descriptors returns the directory of the server's open files.
func (e *errorLog) descriptors() string { return fmt.Sprintf("/proc/%d/fd", e.pid) }

// serverHasExited is also true during the exit, because a process gives up its arguments before its files.
func (e *errorLog) serverHasExited() bool {
	arguments, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", e.pid))
	return err != nil || len(arguments) == 0
}

func (e *errorLog) hasClosedLog() bool {
	files, err := os.ReadDir(e.descriptors())
	e.Tolerate(err, "cannot list the server's files")
	return len(files) > 0 && !slices.ContainsFunc(files, func(file fs.DirEntry) bool {
		path, err := os.Readlink(filepath.Join(e.descriptors(), file.Name()))
		return err == nil && filepath.Base(path) == "binlog.index"
	})
}

// contain ends a primary before its next commit, if it can. A replica only needs a rebuild.
func (e *errorLog) contain(fault logFault) {
	mark := skippedMark
	if role, err := e.Role(); err != nil || role == manager.Primary {
		mark = failedLogMark
		e.Tolerate(syscall.Kill(e.pid, syscall.SIGKILL), "cannot end the server")
		e.Say("ended the server, because it has failed to write or sync its binary log")

		// After a closed log, only this member may have the last acknowledged commits, so it should keep its role.
		if fault == failedCommit {
			e.Tolerate(manager.Touch(e.Path(yieldingFile)), "cannot leave the role to a replica")
		}
	}

	// The next server must not start without the mark, and waits for this process. Only a stop of the member limits that wait.
	for err := setMark(e.Call, mark); err != nil; err = setMark(e.Call, mark) {
		e.Say("cannot record the failure of the binary log yet: %v", err)
		time.Sleep(time.Second)
	}
}
