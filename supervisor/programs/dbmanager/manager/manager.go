// Package manager runs the replication commands of a member's database, either in the resident process beside the server or
// once. It has what all databases share: the lock, the saved state, the report and the gate.
//
// Goroutines of the resident process: one accepts connections, and starts one for each request. One prints the pulse for the
// shell that restarts the process. One calls Database.Watch, and one Database.Tend. The status command starts at most one
// test for each volume and each silent peer. All end with the server.
package manager

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"supd/supervisor/programs/dbmanager/wire"
	"supd/supervisor/sys/boottime"
	"supd/supervisor/sys/flock"
	"supd/supervisor/sys/retry"
)

// Command is one operation on a database.
type Command func(context.Context, *Call) error

// Database is the manager's part for one kind of server.
type Database struct {
	// Serial has the commands that run one at a time, and may use the saved state.
	Serial map[string]Command
	// Concurrent has the commands that never wait for another one.
	Concurrent map[string]Command

	// Tend runs like a serial command, each second while supd runs none.
	Tend Command
	// Watch runs like a concurrent command, each second. It may be nil.
	Watch Command

	// MemberState and ServerState point to the structs that are saved as JSON. Both survive a crash of the manager. A restart of
	// the server in place clears ServerState.
	MemberState, ServerState any

	// Close ends the kept connection.
	Close func()
}

const (
	// commandLock is the file that a serial command locks, so that a command without the manager cannot overlap with it.
	commandLock = "command.lock"
	// lockPause is the time between two attempts to lock a file.
	lockPause = 10 * time.Millisecond
)

// manager runs the commands of one process.
type manager struct {
	database Database
	runDir   string
	resident bool

	// turn holds a token while a serial command runs. It guards store and peers.
	turn    chan struct{}
	store   store
	peers   peerWatches
	volumes volumeChecks
	// cancelledAt is when the running serial command was cancelled, on the boot clock, or 0.
	cancelledAt atomic.Int64
}

func newManager(database Database, runDir string) *manager {
	return &manager{
		database: database,
		runDir:   runDir,
		turn:     make(chan struct{}, 1),
		store:    newStore(runDir, database),
		peers:    peerWatches{},
		volumes:  volumeChecks{allocations: map[string]*allocation{}},
	}
}

// caller is whoever waits for a command.
type caller struct {
	stdout, stderr io.Writer
	// confirm fails if the caller has gone. It may be nil.
	confirm func() error
}

func (m *manager) newCall(env Env, from caller) *Call {
	return &Call{
		Env:      env,
		Stdout:   from.stdout,
		Stderr:   from.stderr,
		RunDir:   m.runDir,
		Replicas: parseReplicas(env),
		resident: m.resident,
	}
}

// run runs a command, and returns its exit status.
func (m *manager) run(ctx context.Context, request wire.Request, from caller) int {
	call := m.newCall(request.Env, from)
	call.Input = request.Input
	if request.Command == "status" {
		m.volumes.report(ctx, call)
	}
	if request.Command == wire.LimitsCommand {
		call.Tolerate(call.noteLargest(ctx), "cannot measure the data directory")
	}

	var err error
	if command := m.database.Concurrent[request.Command]; command != nil {
		err = command(ctx, call)
	} else if command := m.database.Serial[request.Command]; command != nil {
		err = m.serialize(ctx, call, from, func() error { return m.runForCaller(ctx, call, command) })
	} else {
		err = fmt.Errorf("unknown replication command: %s", request.Command)
	}

	if err != nil {
		call.Say("%v", err)
		return 1
	}
	return 0
}

// runForCaller first records what a call from supd says about the set.
func (m *manager) runForCaller(ctx context.Context, call *Call, command Command) error {
	if call.isFromDaemon() && m.resident {
		call.peers = m.peers
		defer m.peers.endUnused()
	}
	if call.isFromDaemon() {
		call.shared.Replicas = call.Replicas
		call.shared.Members = addMembers(call.shared.Members, call.Env.Get("SUP_MEMBER_ORDINALS"))
		call.Admission.Members = call.shared.Members
		call.shared.Weakened.acknowledge(call.Env)
	}
	if err := call.noteLineage(); err != nil {
		return err
	}
	return command(ctx, call)
}

// serialize runs work with the lock and the saved state.
func (m *manager) serialize(ctx context.Context, call *Call, from caller, work func() error) error {
	select {
	case m.turn <- struct{}{}:
		defer func() { <-m.turn }()
	case <-ctx.Done():
		return errors.New("an earlier replication command is still running")
	}

	lock, err := LockFile(ctx, filepath.Join(m.runDir, commandLock))
	if err != nil {
		return err
	}
	defer func() { call.Tolerate(flock.Release(lock), "cannot release the lock") }()

	// A caller that abandons a silent manager runs its command itself. That command must not run again after a later one.
	if from.confirm != nil {
		if err := from.confirm(); err != nil {
			return err
		}
	}

	if err := m.store.load(); err != nil {
		return err
	}
	call.shared, call.store = &m.store.state.Shared, &m.store
	if err := call.loadAdmission(); err != nil {
		return err
	}
	defer m.watchCancellation(ctx)()

	err = work()
	if saveErr := m.store.save(); !call.published { // a report has said so before its last line
		call.Tolerate(saveErr, cannotSave)
	}
	return err
}

// watchCancellation maintains cancelledAt until stop is called.
func (m *manager) watchCancellation(ctx context.Context) (stop func()) {
	noted := make(chan struct{})
	prevent := context.AfterFunc(ctx, func() {
		m.cancelledAt.Store(int64(boottime.Now()))
		close(noted)
	})

	return func() {
		if !prevent() {
			<-noted
		}
		m.cancelledAt.Store(0)
	}
}

// LockFile waits for an exclusive lock.
func LockFile(ctx context.Context, path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}

	for {
		err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			return file, nil
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) || !retry.Pause(ctx, lockPause) {
			return nil, errors.Join(fmt.Errorf("cannot lock %s: %w", path, err), file.Close())
		}
	}
}

// Exclusively runs a part of Database.Watch that must not overlap with a serial command.
func (c *Call) Exclusively(ctx context.Context, work func() error) error {
	lock, err := LockFile(ctx, c.Path(commandLock))
	if err != nil {
		return err
	}
	return errors.Join(work(), flock.Release(lock))
}
