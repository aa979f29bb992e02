package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/guard"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/proc"
	"supd/supervisor/sys/retry"
)

// The log guard empties the output pipes of members while no keeper runs, so that they do not block. It sleeps until
// its keeper has exited. Then it finds the pipes as a new keeper would, and copies them with the keeper's own code. It
// starts nothing, signals nothing and writes no record. The next keeper kills it before it reads a pipe, which loses
// nothing, because splice moves the bytes without a buffer in between.

const (
	// logGuardFlag makes the command "guard" run the log guard.
	logGuardFlag = "--logs"
	// logGuardKeeperFD is the log guard's pidfd of its keeper.
	logGuardKeeperFD = 3
	// logGuardPoll is how often a log guard without a keeper checks whether it is still needed.
	logGuardPoll = 250 * time.Millisecond
)

// logGuardMain is the command "guard --logs DIR [LOGFILE]", which only a keeper starts.
func logGuardMain(args []string, stderr io.Writer) int {
	if !proc.WaitExited(logGuardKeeperFD, -1) {
		fmt.Fprintln(stderr, "supd-keeper: the log guard cannot wait for the keeper to exit")
		return 1
	}
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM, unix.SIGINT)
	defer stop()
	log := guard.Logger(args, stderr)
	k, err := New(Options{Dir: args[0], Logger: log})
	if err == nil {
		err = k.copyPipes(ctx)
	}
	if err != nil {
		log.Error("cannot write the members' output to their logs while the keeper is down", "err", err)
		return 1
	}
	return 0
}

// copyPipes copies the output of the recorded processes until it is no longer needed. It opens only those parts of k
// that outputs use.
func (k *Keeper) copyPipes(ctx context.Context) (err error) {
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer null.Close()
	k.launch = &launch.Launcher{Null: int(null.Fd())}
	k.table = newTable(time.Now())
	if k.boot, err = proc.BootID(); err != nil {
		return err
	}
	if k.logs, err = newLogWatch(); err != nil {
		return err
	}
	defer unix.Close(k.logs.fd)
	if k.watch, err = newWatcher(k.task); err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(ctx)
	watched := make(chan error, 1)
	go func() {
		defer cancel()
		watched <- k.watch.loop(ctx)
	}()
	err = k.adoptPipes()
	k.awaitLogGuardEnd(ctx)
	cancel()
	k.quiescer.close()
	return errors.Join(err, <-watched)
}

// adoptPipes takes over the output of every recorded process that writes to a pipe.
func (k *Keeper) adoptPipes() error {
	keys, _, err := k.files.listRecords()
	for _, key := range keys {
		l, lerr := k.files.readExecRecord(key)
		ranInThisBoot := lerr == nil && l.Boot == k.boot && l.PID != 0
		hasPipe := l.Output != nil && l.Output.PipeIno != 0
		if !ranInThisBoot || !hasPipe {
			continue // the next keeper reports damaged files
		}
		r, rerr := k.files.readRecord(key)
		if rerr != nil {
			continue
		}

		m := k.member(key.member)
		m.mu.Lock()
		p := k.newProcess(m, key.process)
		p.start = packStart(r.Start)
		p.adoptedCgroup = l.Cgroup
		p.main = &mainProc{stat: proc.Stat{PID: l.PID, Ticks: l.Ticks}}
		p.adoptOutput(l.Output) // finds the pipe by its inode, so a reused pid does no harm
		m.mu.Unlock()
	}
	return err
}

// awaitLogGuardEnd returns when no pipe has a writer left, or when a keeper answers. Only a keeper of release 0.2.0
// or earlier does that without having killed the log guard.
func (k *Keeper) awaitLogGuardEnd(ctx context.Context) {
	client := keeper.Dial(k.opts.socket())
	defer client.Close()
	for k.hasPipes() {
		if !retry.Pause(ctx, logGuardPoll) {
			return
		}
		hello, cancel := context.WithTimeout(ctx, haltAnswer)
		_, err := client.Hello(hello)
		cancel()
		if err == nil {
			return
		}
	}
}

// hasPipes reports whether any process may still write to an output pipe.
func (k *Keeper) hasPipes() (found bool) {
	for _, m := range k.allMembers() {
		m.mu.Lock()
		for _, p := range m.procs {
			found = found || (p.output != nil && p.output.pipeFD() >= 0)
		}
		m.mu.Unlock()
		if found {
			break
		}
	}
	return found
}
