package engine

import (
	"context"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/sys/sdnotify"
)

// reportToSystemd sends READY, and then WATCHDOG four times in each watchdog period if all loops respond. It ends with
// ctx.
func (k *Keeper) reportToSystemd(ctx context.Context, s sdnotify.Manager) {
	select {
	case <-k.ready:
	case <-ctx.Done():
		return
	}

	lastErr := ""
	send := func(what string) {
		switch err := s.Send(what); {
		case err == nil:
			lastErr = ""
		case err.Error() != lastErr:
			lastErr = err.Error()
			k.log.Warn("failed to notify systemd", "err", err)
		}
	}

	send("READY=1")
	if s.Watchdog == 0 {
		return
	}

	tick := time.NewTicker(s.Watchdog / 4)
	defer tick.Stop()
	for {
		err := k.alive(ctx, s.Watchdog/2)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			send("WATCHDOG=1")
		} else {
			k.log.Error("keeper failed its watchdog check", "err", err)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// alive checks that the reaper, the watcher (and with it tasks) and the socket respond. It ignores a member that hangs
// on its disk, since a new keeper could not help that.
func (k *Keeper) alive(ctx context.Context, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	if err := k.launch.Reaper.Ping(ctx); err != nil {
		return fmt.Errorf("the child reaper is not responding: %w", err)
	}
	if err := k.watch.ping(ctx); err != nil {
		return fmt.Errorf("the event watcher is not responding: %w", err)
	}
	c := keeper.Dial(k.files.socket())
	defer c.Close()
	info, err := c.Hello(ctx)
	if err == nil && info.PID != os.Getpid() {
		err = fmt.Errorf("a different process (PID %d) is listening on the socket", info.PID)
	}
	if err != nil {
		return fmt.Errorf("the check of the keeper's socket failed: %w", err)
	}
	return nil
}

// ping sends an event through the watcher and waits for it.
func (w *watcher) ping(ctx context.Context) error {
	fd, err := unix.Eventfd(1, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK) // ready from the start
	if err != nil {
		return os.NewSyscallError("eventfd", err)
	}
	defer unix.Close(fd)
	done := make(chan struct{})
	cancel, err := w.add(fd, unix.EPOLLIN, func() { close(done) })
	if err != nil {
		return err
	}
	defer cancel()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
