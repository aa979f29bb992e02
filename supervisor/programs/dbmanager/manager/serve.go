package manager

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"supd/supervisor/programs/dbmanager/wire"
	"supd/supervisor/sys/boottime"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/unixsock"
)

const (
	// managerLock is the file that the resident process locks for its whole life. A second one cannot take its socket.
	managerLock = "manager.lock"
	// period is the time between two pulses, and between two calls of Database.Watch or Database.Tend.
	period = time.Second
	// unattendedAfter is how long after supd's last command the manager begins to tend the server itself.
	unattendedAfter = 2 * time.Second
	// tendLimit bounds one call of Database.Tend or Database.Watch.
	tendLimit = 10 * time.Second
	// hungAfter is how long a cancelled command may keep the lock. The pulse then stops, so that the shell replaces the manager.
	hungAfter = 5 * time.Second
)

// resident is the manager that runs beside a server.
type resident struct {
	*manager
	process *Call

	mu sync.Mutex // guards the fields below
	// waiting is the number of serial commands that are running or waiting, and attendedAt is when the last one ended.
	waiting    int
	attendedAt time.Duration
	// stopTending cancels the running call of Database.Tend. It may be nil.
	stopTending context.CancelFunc
}

// serve runs until standard input ends, which it does when the server has exited. It prints a line each second.
func (m *manager) serve(ctx context.Context, process *Call) int {
	m.resident = true
	r := &resident{manager: m, process: process}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // a read of standard input cannot be interrupted, so this goroutine ends with the process
		_, _ = io.Copy(io.Discard, process.Stdin) // an error ends the input too
		cancel()
	}()

	var tasks sync.WaitGroup
	tasks.Go(func() { every(ctx, r.pulse) })
	err := r.listen(ctx, &tasks)
	serverExited := ctx.Err() != nil
	cancel()
	tasks.Wait()

	if !serverExited {
		r.ownCall().Say("the database manager has failed: %v", err)
		return 1
	}
	return 0
}

// listen serves requests until it fails or ctx ends.
func (r *resident) listen(ctx context.Context, tasks *sync.WaitGroup) error {
	lock, err := LockFile(ctx, filepath.Join(r.runDir, managerLock))
	if err != nil {
		return err
	}
	defer lock.Close()

	listener, err := bind(filepath.Join(r.runDir, wire.Socket))
	if err != nil {
		return err
	}
	defer listener.Close()
	defer context.AfterFunc(ctx, func() { listener.Close() })()

	tasks.Go(func() { every(ctx, r.tend) })
	if r.database.Watch != nil {
		tasks.Go(func() { every(ctx, r.watch) })
	}
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		tasks.Go(func() {
			r.ownCall().Tolerate(wire.Answer(ctx, conn, r.handle), "the database manager has ignored a caller")
		})
	}
}

// bind replaces the socket. Only the member's user can connect, because each command has a superuser's privileges.
func bind(path string) (net.Listener, error) {
	if err := Remove(path); err != nil {
		return nil, err
	}
	short, done, err := unixsock.ShortPath(path)
	if err != nil {
		return nil, err
	}
	defer done()

	// The socket file inherits the mode of the unbound socket.
	config := net.ListenConfig{Control: func(_, _ string, socket syscall.RawConn) (err error) {
		controlErr := socket.Control(func(fd uintptr) { err = syscall.Fchmod(int(fd), 0o600) })
		return errors.Join(controlErr, err)
	}}
	listener, err := config.Listen(context.Background(), "unix", short)
	if err != nil {
		return nil, err
	}
	listener.(*net.UnixListener).SetUnlinkOnClose(false) // the short path is no longer valid then
	return listener, nil
}

func (r *resident) handle(ctx context.Context, request wire.Request, from *wire.Caller) int {
	if r.database.Serial[request.Command] != nil {
		defer r.attend()()
	}
	request.Env = Env(request.Env).over(r.process.Env)
	return r.run(ctx, request, caller{stdout: from.Stdout(), stderr: from.Stderr(), confirm: from.Confirm})
}

// attend suspends Database.Tend until done is called, so that a hung server's check cannot delay an order.
func (r *resident) attend() (done func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting++
	if r.stopTending != nil {
		r.stopTending()
	}

	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.waiting--
		r.attendedAt = boottime.Now()
	}
}

// beginTending reports whether the server is unattended. If so, the next serial command calls stop.
func (r *resident) beginTending(stop context.CancelFunc) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopTending = stop
	return r.waiting == 0 && boottime.Now()-r.attendedAt >= unattendedAfter
}

func (r *resident) tend(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, tendLimit)
	defer cancel()
	if !r.beginTending(cancel) {
		return
	}

	call := r.ownCall()
	err := r.serialize(ctx, call, caller{}, func() error {
		call.Replicas = call.shared.Replicas
		return r.database.Tend(ctx, call)
	})
	if interrupted := errors.Is(ctx.Err(), context.Canceled); !interrupted {
		call.Tolerate(err, "cannot check the server")
	}
}

func (r *resident) watch(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, tendLimit)
	defer cancel()
	call := r.ownCall()
	call.Tolerate(r.database.Watch(ctx, call), "cannot watch the server")
}

func (r *resident) pulse(context.Context) {
	cancelledAt := time.Duration(r.cancelledAt.Load())
	if isHung := cancelledAt != 0 && boottime.Now()-cancelledAt > hungAfter; !isHung {
		fmt.Fprintln(r.process.Stdout)
	}
}

// ownCall returns a call with the manager's own variables, whose messages go to the member's log.
func (r *resident) ownCall() *Call {
	return r.newCall(r.process.Env, caller{stdout: io.Discard, stderr: r.process.Stderr})
}

// every calls work at each multiple of period on the boot clock, so that all tasks share one wakeup.
func every(ctx context.Context, work func(context.Context)) {
	for retry.Pause(ctx, period-boottime.Now()%period) {
		work(ctx)
	}
}
