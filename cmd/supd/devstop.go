package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/client"
	"supd/supervisor/keeper"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
)

// stop stops the members in order, then the daemons, then the keepers, including those that another process started.
// With detach, members and keepers are left running. After a failed start, members and the keepers that hold them are left running.
// When hurry ends, stop no longer waits for members.
func (c *devCluster) stop(hurry context.Context, failed bool) error {
	var errs []error
	if !c.detach && !failed {
		if err := c.stopMembers(hurry); err != nil {
			fmt.Fprintf(c.app.stderr, "supd dev: failed to stop the members in order: %v\n", err)
		}
	}

	for _, n := range c.nodes {
		errs = append(errs, n.signal(unix.SIGTERM))
	}
	deadline := time.Now().Add(devDaemonStop)
	for _, n := range c.nodes {
		errs = append(errs, c.awaitDaemon(n, deadline))
	}
	c.wg.Wait()

	for _, n := range c.nodes {
		if !c.detach {
			errs = append(errs, c.stopKeeper(hurry, n, failed))
		}
		errs = append(errs, n.keeper.Close())
		n.api.Close()
	}
	return errors.Join(errs...)
}

// signal signals the daemon that listens on the node's socket, or else the one that supd dev started. It is not an
// error if the daemon has already exited.
func (n *devNode) signal(sig unix.Signal) error {
	pid := n.daemonPID()
	if pid == 0 {
		if n.child == nil {
			return nil
		}
		if err := n.child.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
			return fmt.Errorf("cannot stop %s: %w", n.name, err)
		}
		return nil
	}
	return signalHeld(pid, sig, func() bool { return n.daemonPID() == pid })
}

// signalHeld opens a pidfd, checks that it refers to the intended process, and signals it. The PID may have been
// reused before the pidfd was opened.
func signalHeld(pid int, sig unix.Signal, still func() bool) error {
	fd, err := unix.PidfdOpen(pid, 0)
	if err == nil {
		defer unix.Close(fd)
		if !still() {
			return nil
		}
		err = unix.PidfdSendSignal(fd, sig, nil, 0)
	}
	if err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("cannot stop process %d: %w", pid, err)
	}
	return nil
}

// stopMembers sets the stop-all flag, and waits until all members whose daemons respond have stopped.
func (c *devCluster) stopMembers(hurry context.Context) error {
	api, err := c.requestStop(hurry)
	if err != nil {
		return err
	}

	var deadline time.Time
	printed := ""
	for {
		members, _, err := client.List[spec.Member](hurry, api, client.Members, client.ReadOptions{})
		if err != nil {
			return err
		}
		left := c.running(members)
		if len(left) == 0 {
			return nil
		}

		if deadline.IsZero() {
			d, err := stopTime(hurry, api, left)
			if err != nil {
				return err
			}
			deadline = time.Now().Add(d)
		}

		if now := strings.Join(left, ", "); now != printed {
			printed = now
			fmt.Fprintf(c.app.stderr, "supd dev: stopping %s\n", now)
		}

		if time.Now().After(deadline) {
			return fmt.Errorf("%s did not stop in time", printed)
		}
		if !retry.Pause(hurry, 50*time.Millisecond) {
			return errors.New("interrupted")
		}
	}
}

// requestStop sets the stop-all flag through the first node that accepts the request.
func (c *devCluster) requestStop(ctx context.Context) (*client.Client, error) {
	err := errors.New("no daemon is running")
	for _, n := range c.nodes {
		if n.daemonPID() == 0 {
			continue
		}
		if err = n.api.Stopping(ctx, true); err == nil {
			return n.api, nil
		}
	}
	return nil, err
}

// running lists the members that have not stopped and whose daemon responds.
func (c *devCluster) running(members []spec.Member) []string {
	answers := map[string]bool{}
	for _, n := range c.nodes {
		answers[n.name] = n.daemonPID() != 0
	}
	var out []string
	for _, m := range members {
		down := m.Status.Phase == spec.MemberStopped || m.Spec.Epoch == 0
		if !down && answers[m.Spec.Node] {
			out = append(out, m.Metadata.Namespace+"/"+m.Metadata.Name)
		}
	}
	return out
}

// stopTime returns how long stopping may take. The members of a set stop one at a time, and each may take the
// longest stop timeout of its processes.
func stopTime(ctx context.Context, api *client.Client, members []string) (time.Duration, error) {
	sets, _, err := client.List[spec.StatefulSet](ctx, api, client.StatefulSets, client.ReadOptions{})
	if err != nil {
		return 0, err
	}
	var most time.Duration
	for _, s := range sets {
		var one time.Duration
		for _, p := range s.Spec.Processes {
			timeout := cmp.Or(p.Stop.Timeout, new(spec.DefaultStopTimeout))
			if p.Stop.Timeout == nil && builtin.SavesAtStop(p.Exec) {
				timeout = new(spec.Duration(builtin.SaveTimeout))
			}
			one = max(one, timeout.D()+keeper.LeastGrace)
		}
		count := xslices.Count(members, func(m string) bool {
			set, _, ok := spec.SplitMember(strings.TrimPrefix(m, s.Metadata.Namespace+"/"))
			return ok && set == s.Metadata.Name
		})
		most = max(most, time.Duration(count)*one)
	}
	return most + devStopSlack, nil
}

// awaitDaemon waits for a daemon to exit, and kills it after the deadline. That does not affect its members.
func (c *devCluster) awaitDaemon(n *devNode, deadline time.Time) error {
	for {
		pid := n.daemonPID()
		if n.child != nil {
			select {
			case <-n.exited:
				if pid == 0 {
					return nil
				}
			default:
				pid = n.child.Process.Pid
			}
		}

		if pid == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			fmt.Fprintf(c.app.stderr, "supd dev: %s did not exit in time, killing it\n", n.name)
			if err := n.signal(unix.SIGKILL); err != nil {
				return err
			}
			deadline = time.Now().Add(devDaemonStop)
		}
		<-time.After(20 * time.Millisecond)
	}
}

// stopKeeper stops a keeper's remaining processes, newest first, and then the keeper. Processes remain if their
// daemon was down or if the ordered shutdown failed. With onlyIdle, a keeper that has processes is left alone.
func (c *devCluster) stopKeeper(hurry context.Context, n *devNode, onlyIdle bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), devDaemonStop)
	defer cancel()
	info, err := n.awaitKeeper(ctx)
	if errors.Is(err, keeper.ErrDown) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("keeper of %s: %w", n.name, err)
	}

	if onlyIdle {
		t, err := n.keeper.List(ctx, 0)
		if err != nil {
			return fmt.Errorf("keeper of %s: %w", n.name, err)
		}
		for _, p := range t.Processes {
			if !p.Gone() {
				return nil
			}
		}
	}

	fd, err := unix.PidfdOpen(info.PID, 0)
	if err != nil {
		return fmt.Errorf("keeper of %s: %w", n.name, err)
	}
	defer unix.Close(fd)
	// If the keeper still responds, the pidfd cannot refer to a later process that reused its PID.
	again, err := n.keeper.Hello(ctx)
	if err == nil && again.PID != info.PID {
		err = fmt.Errorf("replaced by a new keeper with PID %d", again.PID)
	}
	if err != nil {
		return fmt.Errorf("keeper of %s (PID %d): %w", n.name, info.PID, err)
	}

	if err := c.drainKeeper(hurry, n); err != nil {
		return fmt.Errorf("the keeper of %s was left running: %w", n.name, err)
	}
	closing, cancelClosing := context.WithTimeout(context.Background(), devDaemonStop)
	defer cancelClosing()
	if err := n.keeper.CloseServices(closing); err != nil {
		return fmt.Errorf("cannot close the services of %s: %w", n.name, err)
	}
	if err := unix.PidfdSendSignal(fd, unix.SIGTERM, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("keeper of %s: %w", n.name, err)
	}
	if !exitsWithin(fd, devDaemonStop) {
		return fmt.Errorf("the keeper of %s (PID %d) did not exit in time", n.name, info.PID)
	}

	if err := os.Remove(n.cfg.DataDir + "/keeper.pid"); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// awaitKeeper returns the identity of the node's keeper. A keeper that the daemon started just before exiting may not
// respond yet. awaitKeeper waits for it, because it would otherwise be left running.
func (n *devNode) awaitKeeper(ctx context.Context) (keeper.Info, error) {
	for {
		info, err := n.keeper.Hello(ctx)
		if !errors.Is(err, keeper.ErrDown) {
			return info, err
		}
		pid := n.recordedKeeperPID()
		if pid == 0 {
			return info, err
		}
		if !retry.Pause(ctx, 20*time.Millisecond) {
			return info, fmt.Errorf("process %d is running but not responding: %v", pid, err) // must not wrap ErrDown
		}
	}
}

// recordedKeeperPID returns the PID of the keeper that the daemon started last, or 0 if it has exited. A process that reused the
// PID is recognized by its arguments, which do not include the keeper's directory.
func (n *devNode) recordedKeeperPID() int {
	b, err := os.ReadFile(filepath.Join(n.cfg.DataDir, "keeper.pid"))
	if err != nil {
		return 0
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil || pid <= 0 {
		return 0
	}
	if !slices.Contains(keeper.Arguments(pid), filepath.Dir(n.cfg.KeeperSocket())) {
		return 0
	}
	return pid
}

// exitsWithin waits for the process behind a pidfd to exit.
func exitsWithin(fd int, d time.Duration) bool {
	for deadline := time.Now().Add(d); ; {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(max(0, time.Until(deadline).Milliseconds())))
		if !errors.Is(err, unix.EINTR) {
			return err == nil && n == 1
		}
	}
}

// drainKeeper stops all of a keeper's processes and waits for them to exit.
func (c *devCluster) drainKeeper(hurry context.Context, n *devNode) error {
	asked := map[string]bool{}
	var version uint64
	for {
		ctx, cancel := context.WithTimeout(hurry, 5*time.Second)
		t, err := n.keeper.List(ctx, version)
		cancel()
		if err != nil && hurry.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
			continue // nothing changed, but stop timeouts may be long
		}
		if err != nil {
			return err
		}
		version = t.Version

		left := 0
		for _, p := range slices.Backward(t.Processes) {
			if p.Gone() {
				continue
			}
			left++
			if key := p.Member + " " + p.Process; !asked[key] {
				asked[key] = true
				fmt.Fprintf(c.app.stderr, "supd dev: stopping process %s of %s\n", p.Process, p.Member)
				if err := n.keeper.Stop(hurry, p.Member, p.Process); err != nil {
					return err
				}
			}
		}
		if left == 0 {
			return nil
		}
	}
}
