package takeover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/flock"
	"supd/supervisor/sys/retry"
)

// Gate is the file through which an imported unit keeps its member from starting. The unit needs neither the daemon nor a
// leader for that. The file is below /run, so no stop outlasts a reboot.
type Gate string

// GateState is the content of a Gate. It is zero for a member that no unit controls.
type GateState struct {
	Unit   string `json:"unit"`
	Closed bool   `json:"closed,omitempty"`
	// ClosedAt is the time of the unit's latest stop.
	ClosedAt time.Time `json:"closedAt,omitzero"`
}

// IsHeld reports whether the unit has neither started nor stopped since the boot.
func (s GateState) IsHeld() bool { return s.Closed && s.ClosedAt.IsZero() }

// IsStopped reports whether the unit has stopped, and has not started since.
func (s GateState) IsStopped() bool { return s.Closed && !s.IsHeld() }

// GatesDir returns the directory of the gates, given the daemon's socket.
func GatesDir(socket string) string { return filepath.Join(filepath.Dir(socket), "units") }

// GateOf returns a member's gate in dir.
func GateOf(dir, namespace, member string) Gate {
	return Gate(filepath.Join(dir, namespace+"."+member))
}

func (g Gate) lockPath() string { return string(g) + ".lock" }

// triedPath exists once supd has asked systemd to start the unit of a held gate.
func (g Gate) triedPath() string { return string(g) + ".tried" }

// Read returns the gate's state.
func (g Gate) Read() (state GateState, _ error) {
	text, err := os.ReadFile(string(g))
	if err != nil {
		return state, ignoreMissing(err)
	}
	return state, json.Unmarshal(text, &state)
}

func (g Gate) write(state GateState) error {
	text, err := json.Marshal(state)
	if err != nil {
		return err
	}
	return errors.Join(
		os.MkdirAll(filepath.Dir(string(g)), 0o700),
		os.WriteFile(g.lockPath(), nil, 0o600),
		durable.WriteFile(string(g), text, 0o600))
}

// hold closes a gate that has not been used since the boot.
func (g Gate) hold(unit string) error {
	if was, err := g.Read(); err != nil || was.Unit != "" {
		return err
	}
	return g.write(GateState{Unit: unit, Closed: true})
}

// Open lets the member start.
func (g Gate) Open(unit string) error {
	was, err := g.Read()
	return errors.Join(err, g.write(GateState{Unit: unit, ClosedAt: was.ClosedAt}))
}

// Close refuses further starts, and waits for those in progress. The keeper then knows every process of the member.
func (g Gate) Close(ctx context.Context, unit string) error {
	if err := g.write(GateState{Unit: unit, Closed: true, ClosedAt: time.Now()}); err != nil {
		return err
	}
	for {
		lock, err := lockFile(g.lockPath())
		if err == nil {
			return flock.Release(lock)
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) || !retry.Pause(ctx, 20*time.Millisecond) {
			return fmt.Errorf("cannot wait for the member's start to end: %w", err)
		}
	}
}

// Pass calls start unless the gate is closed, and makes Close wait meanwhile.
func (g Gate) Pass(start func()) (_ GateState, err error) {
	lock, err := os.Open(g.lockPath())
	if ignoreMissing(err) != nil {
		return GateState{}, err
	}
	if err != nil { // no unit stands for this member
		start()
		return GateState{}, nil
	}
	defer func() { err = errors.Join(err, flock.Release(lock)) }()

	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_SH); err != nil {
		return GateState{}, err
	}
	state, err := g.Read()
	if err == nil && !state.Closed {
		start()
	}
	return state, err
}

// Remove deletes the gate.
func (g Gate) Remove() error {
	return errors.Join(remove(string(g)), remove(g.lockPath()), remove(g.triedPath()), g.AllowStart())
}
