package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"supd/supervisor/keeper/proc"
	"supd/supervisor/sys/retry"
)

// stopUnitCommand runs at each stop of the unit, outside its sandbox. systemd limits its time.
func stopUnitCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "stop-unit",
		Short:  "Stop the daemon of the systemd unit without waiting for a hung disk",
		Hidden: true,
		Args:   noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			text := os.Getenv("MAINPID")
			if text == "" { // the daemon has already exited
				return nil
			}
			pid, err := strconv.Atoi(text)
			if err != nil || pid <= 1 {
				return fmt.Errorf("MAINPID must be the daemon's process ID, not %q", text)
			}
			if err := stopMainProcess(c.Context(), pid); !errors.Is(err, os.ErrProcessDone) {
				return err
			}
			return nil
		},
	}
}

// threadExitTime is how long the threads of an exited process may last before they count as stuck.
const threadExitTime = 300 * time.Millisecond

// stopMainProcess ends the daemon. If a hung disk keeps one of its threads, systemd would wait four times for the unit's
// stop timeout, and the node would lose its lease. So that timeout is shortened until the next start.
func stopMainProcess(ctx context.Context, pid int) error {
	daemon, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	if err := errors.Join(daemon.Signal(syscall.SIGTERM), daemon.Signal(syscall.SIGCONT)); err != nil {
		return err
	}

	lastRunning := time.Now()
	for retry.Pause(ctx, 10*time.Millisecond) {
		stat, err := proc.Read(pid)
		switch {
		case err != nil:
			return errors.Join(err, daemon.Signal(syscall.Signal(0))) // os.ErrProcessDone, if that is the cause
		case stat.Dead():
			return nil
		case !stat.LostMainThread():
			lastRunning = time.Now()
		case time.Since(lastRunning) > threadExitTime:
			return setDropIn(ctx, "[Service]\nTimeoutStopSec=10ms\n")
		}
	}
	return ctx.Err()
}
