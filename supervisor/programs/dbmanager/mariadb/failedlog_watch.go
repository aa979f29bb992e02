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
	"sync"
	"syscall"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/boottime"
	"supd/supervisor/sys/retry"
)

// A server continues after it has failed to write or sync its binary log, and no query shows that.

// followPause is the time between two looks at the binary log, and at the file that log_error names.
const followPause = 200 * time.Millisecond

// errorLog watches the errors of one server.
type errorLog struct {
	*manager.Call
	server     *os.Process
	serverName string
	// contained makes only the first failure count. One failure can cause many errors.
	contained sync.Once
	// line is the part of a line that has been read so far.
	line string
}

// WatchErrors passes on the server's standard error, and acts on a failure of the binary log. It ignores cancellation, because it
// must last as long as the server.
func WatchErrors(ctx context.Context, call *manager.Call) error {
	if err := call.NeedArgs("RUN", "PID", "SERVER-NAME"); err != nil {
		return err
	}
	pid, err := strconv.Atoi(call.Args[1])
	if err != nil || pid <= 0 {
		return fmt.Errorf("%q is not the ID of a process", call.Args[1])
	}
	server, findErr := os.FindProcess(pid)
	data, dataErr := call.DataDir()
	if err := errors.Join(findErr, dataErr); err != nil {
		return err
	}

	signal.Ignore(syscall.SIGPIPE) // the errors matter even if nothing reads the member's log
	log := &errorLog{Call: call, server: server, serverName: call.Args[2]}

	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	watching.Go(func() { log.watchWriteback(ctx, &writeback{data: data}) })

	err = log.read(bufio.NewReader(call.Stdin), call.Stderr)

	// A server that is still running has replaced its standard error with the file that log_error names.
	for from := io.SeekEnd; err == nil; from = io.SeekStart {
		err = log.follow(log.descriptors()+"/2", from)
	}
	if log.serverHasExited() {
		return nil
	}
	return fmt.Errorf("cannot read the server's error log: %w", err)
}

// watchWriteback looks once more after the server has exited.
func (e *errorLog) watchWriteback(ctx context.Context, log *writeback) {
	defer log.close()
	for isRunning := true; isRunning; {
		isRunning = retry.Pause(ctx, followPause)
		failed, err := log.follow()
		e.Tolerate(err, "cannot watch the binary log")
		if failed {
			e.contained.Do(e.contain)
		}
	}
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

		if showsFailedLog(e.line, e.serverName, e.hasClosedLog) {
			e.contained.Do(e.contain)
		}
		e.line = ""
	}
}

// follow reads the new lines of a file until it has been rotated or closed.
func (e *errorLog) follow(path string, from int) error {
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
	if _, err := file.Seek(0, from); err != nil {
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
func (e *errorLog) descriptors() string { return fmt.Sprintf("/proc/%d/fd", e.server.Pid) }

// serverHasExited is also true during the exit, because a process gives up its arguments before its files.
func (e *errorLog) serverHasExited() bool {
	arguments, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", e.server.Pid))
	return err != nil || len(arguments) == 0
}

func (e *errorLog) hasClosedLog() bool {
	files, err := os.ReadDir(e.descriptors())
	e.Tolerate(err, "cannot list the server's files")
	return len(files) > 0 && !slices.ContainsFunc(files, func(file fs.DirEntry) bool {
		path, err := os.Readlink(filepath.Join(e.descriptors(), file.Name()))
		return err == nil && filepath.Base(path) == logIndex
	})
}

// contain keeps a failure from spreading to the replicas, and records it.
func (e *errorLog) contain() {
	role, roleErr := e.Role()
	waits, waitsErr := (&member{Call: e.Call}).waitsForReplicas()
	if err := errors.Join(roleErr, waitsErr); err != nil {
		e.Say("treating this member as the primary: %v", err)
		role = manager.Primary
	}

	plan := logFailure{role: role, waits: waits, isClosed: e.hasClosedLog()}.containment()
	if plan.kill {
		e.Tolerate(e.server.Kill(), "cannot end the server")
	}
	if plan.yield {
		e.Tolerate(e.Store(yieldingFile, fmt.Sprint(int64(boottime.Now()+yieldTime))), "cannot leave the role to a replica")
	}
	e.Say("the server has failed to write or sync its binary log. Check the disks of this node")

	// The next server must not start without the mark, and waits for this process. Only a stop of the member limits that wait.
	for err := setMark(e.Call, plan.mark); err != nil; err = setMark(e.Call, plan.mark) {
		e.Say("cannot record the failure of the binary log yet: %v", err)
		time.Sleep(time.Second)
	}
}
