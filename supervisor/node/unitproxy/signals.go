package unitproxy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/proc"
	"supd/supervisor/sys/systemctl"
)

// ownSignals concern the proxy itself. The Go runtime uses SIGURG, and systemd follows SIGTERM with SIGCONT.
var ownSignals = []os.Signal{syscall.SIGCHLD, syscall.SIGCONT, syscall.SIGPIPE, syscall.SIGURG}

// forwardSignals passes the signals of systemctl kill on to the server. The returned context ends when systemd stops the unit.
func (p Proxy) forwardSignals(ctx context.Context) context.Context {
	untilStop, stop := context.WithCancel(ctx)
	signals := make(chan os.Signal, 64)
	signal.Notify(signals)

	go func() {
		defer stop()
		for {
			select {
			case <-ctx.Done():
				return
			case received := <-signals:
				if !slices.Contains(ownSignals, received) && p.forward(ctx, received, untilStop.Err() != nil) {
					stop()
				}
			}
		}
	}()
	return untilStop
}

// forward passes a signal on, unless it stands for a stop. Both systemctl stop and systemctl kill send SIGTERM, but only a stop
// may run the preStop hook and end the epoch, so systemd must say which one it was. A stop sends only one, so any later SIGTERM is
// from systemctl kill, as for a server that has refused to exit.
func (p Proxy) forward(ctx context.Context, received os.Signal, isStopping bool) (isStop bool) {
	number, _ := received.(syscall.Signal)
	if number == syscall.SIGTERM && !isStopping {
		if state, err := systemctl.Run(ctx, "show", "-P", "ActiveState", p.Service); err != nil || state == "deactivating" {
			return true
		}
	}

	err := p.signalServer(ctx, number)
	if err != nil && number == syscall.SIGTERM {
		return true
	}
	if err != nil {
		p.warn(fmt.Errorf("cannot pass %s on: %w", proc.SignalName(number), err))
	}
	return false
}

func (p Proxy) signalServer(ctx context.Context, number syscall.Signal) error {
	watch := &serverWatch{keeper: p.Keeper, member: p.qualifiedMember()}
	if err := watch.refresh(ctx); err != nil {
		return err
	}

	switch server := watch.server; {
	case server.PID == 0:
		return errNoServer
	case p.Type == Forking:
		return signalDaemons(server.PID, number)
	default:
		return p.Keeper.Signal(ctx, server.Member, server.Process, strconv.Itoa(int(number)))
	}
}

// signalDaemons signals the processes that an init script has started, but not their children. The shell that waits for them
// would die of the signal.
func signalDaemons(shell int, number syscall.Signal) error {
	membership, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", shell))
	if err != nil {
		return err
	}
	_, path, _ := strings.Cut(string(membership), "0::")
	all, err := cgroup.Procs("/sys/fs/cgroup" + strings.TrimSpace(path))

	for _, process := range all {
		isChild := slices.ContainsFunc(all, func(other proc.Stat) bool { return other.PID == process.Parent })
		if process.PID != shell && !isChild {
			err = errors.Join(err, proc.Signal(process, number))
		}
	}
	return err
}

// Exit ends this process, so that systemd sees the exit of the server.
func (e Ending) Exit() error {
	if e.Signal == "" {
		os.Exit(e.Status)
	}

	// The Go runtime would turn some signals into a stack trace and the status 2, so a shell takes the signal instead.
	number, err := proc.ParseSignal(e.Signal)
	if err != nil {
		return err
	}
	script := fmt.Sprintf("ulimit -c 0; kill -%d $$; exit %d", number, 128+number)
	return errors.Join(errors.New("cannot end with the server's signal"), syscall.Exec("/bin/sh", []string{"sh", "-c", script}, nil))
}
