package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/network"
	"supd/supervisor/keeper/proc"
	"supd/supervisor/sys/retry"
)

// listen serves the socket until ctx ends or one of the keeper's loops fails, and returns when all connections are
// done.
func (k *Keeper) listen(ctx context.Context) error {
	l, err := k.listener()
	if err == nil {
		err = k.dirLock.open(l)
	}
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	k.quiescer.start(ctx)
	k.watchDir()
	var loops sync.WaitGroup
	defer loops.Wait()
	defer cancel()
	signal.Notify(k.hup, unix.SIGHUP) // before the first answer, after which a client may send one
	loops.Go(func() { k.upgradeOnSIGHUP(ctx) })

	accepted := make(chan error, 1)
	go func() { accepted <- k.accept(ctx) }() // ends with dirLock.end, and is waited for
	close(k.ready)
	k.log.Info("keeper started", "dir", k.opts.Dir, "boot", k.boot, "cgroup", k.info().Cgroup)

	select {
	case <-ctx.Done():
	case err = <-k.failed:
		cancel()
	case aerr := <-accepted:
		return errors.Join(aerr, k.dirLock.end())
	}
	err = errors.Join(err, k.dirLock.end())
	return errors.Join(err, <-accepted)
}

// accept serves each connection in its own goroutine, until the socket is closed and not replaced.
func (k *Keeper) accept(ctx context.Context) error {
	var conns sync.WaitGroup
	defer conns.Wait()
	w := k.quiescer.enter(nil)
	defer k.quiescer.leave(w)

	for _, h := range k.inherited.conns() {
		if c := k.takeConn(h); c != nil {
			conns.Go(func() { k.serve(ctx, c, &h) })
		}
	}
	k.inherited.done()

	for {
		l := k.dirLock.listener()
		c, err := k.acceptOne(l)
		switch {
		case errors.Is(err, net.ErrClosed):
			if k.dirLock.listener() == l {
				return nil
			}
		case errors.Is(err, os.ErrDeadlineExceeded):
			if !k.quiescer.park(w, &handedConn{}) {
				return nil
			}
		case err != nil:
			k.log.Error("failed to accept a connection", "err", err)
			retry.Pause(k.quiescer.untilQuiesce(), 100*time.Millisecond) // out of descriptors, most likely: don't spin
		default:
			c := k.newConn(c, nil)
			conns.Go(func() { k.serve(ctx, c, nil) })
		}
	}
}

// acceptOne fails with os.ErrDeadlineExceeded when the keeper is quiesced.
func (k *Keeper) acceptOne(l *net.UnixListener) (*net.UnixConn, error) {
	done := make(chan struct{})
	cancel := context.AfterFunc(k.quiescer.untilQuiesce(), func() {
		defer close(done)
		_ = l.SetDeadline(time.Unix(1, 0)) // fails only if already closed
	})
	defer func() {
		if !cancel() {
			<-done
			_ = l.SetDeadline(time.Time{})
		}
	}()
	return l.AcceptUnix()
}

// serve handles a connection until it closes. h is its unfinished call after an upgrade, or nil.
func (k *Keeper) serve(ctx context.Context, c *conn, h *handedConn) {
	defer k.quiescer.leave(c.worker)
	defer c.Close()
	err := k.resumeCall(ctx, c, h)
	if err == nil {
		err = k.serveCalls(ctx, c)
	}
	if err != nil {
		k.log.Debug("connection closed", "err", err)
	}
}

// serveCalls answers one client's calls, one after the other.
func (k *Keeper) serveCalls(ctx context.Context, c *conn) error {
	if err := peerAllowed(c.UnixConn); err != nil {
		return err
	}
	defer c.in.drop()

	for {
		line, err := c.readLine(k.quiescer.untilQuiesce())
		if err == nil && line == nil {
			return nil
		}
		if err != nil && !errors.Is(err, errQuiesced) {
			return err
		}

		var resp *keeper.Response
		if err == nil {
			resp = k.serveCall(ctx, c, line)
		}
		if resp == nil { // not begun: left to the next keeper
			if !k.park(c, handedConn{Unread: c.unread(line)}) {
				return nil
			}
			continue
		}

		c.in.drop()
		if err := k.respond(c, resp); err != nil {
			return err
		}
	}
}

// respond sends a response.
func (k *Keeper) respond(c *conn, resp *keeper.Response) error {
	b, err := json.Marshal(resp)
	if err != nil {
		return err
	}
	k.quiescer.answering(c.worker)
	_, err = c.Write(append(b, '\n'))
	return err
}

// serveCall carries out one request. It returns nil if the request is left to the next keeper.
func (k *Keeper) serveCall(ctx context.Context, c *conn, line []byte) *keeper.Response {
	var req keeper.Request
	if err := json.Unmarshal(line, &req); err != nil {
		return &keeper.Response{Error: keeper.ToWire(keeper.Invalid("cannot parse the request: %v", err))}
	}
	if !k.quiescer.begin(c.worker, req.String()) {
		return nil
	}
	resp, err := k.dispatch(ctx, &req, c)
	if errors.Is(err, errQuiesced) {
		return nil
	}
	resp.Error = keeper.ToWire(err)
	return resp
}

// dispatch calls the request's handler. After errQuiesced the request counts as not begun.
func (k *Keeper) dispatch(ctx context.Context, q *keeper.Request, c *conn) (resp *keeper.Response, err error) {
	resp = &keeper.Response{}
	switch q.Op {
	case "hello":
		if q.Protocol < keeper.MinProtocol {
			err = fmt.Errorf("%w: the client uses version %d, but this keeper supports versions %d to %d",
				keeper.ErrProtocol, q.Protocol, keeper.MinProtocol, keeper.Protocol)
			break
		}
		i := k.info()
		resp.Info = &i
	case "start":
		if q.Start == nil {
			err = keeper.Invalid("no process to start was specified")
			break
		}
		err = k.startProcess(*q.Start)
	case "update":
		if q.Settings == nil {
			err = keeper.Invalid("no settings were specified")
			break
		}
		err = k.updateProcess(q.Member, q.Process, *q.Settings)
	case "stop":
		err = k.stopProcess(q.Member, q.Process, q.Hook, q.Timeout)
	case "restart":
		err = k.restartProcess(q.Member, q.Process, q.Timeout, q.Reason)
	case "attach":
		err = k.attach(q.Member, q.Process, q.Unit)
	case "renew":
		if q.Lease == nil {
			err = keeper.Invalid("no lease was specified")
			break
		}
		err = k.renew(*q.Lease)
	case "giveup":
		err = k.giveUp(q.Member, q.Epoch, q.Locks)
	case "forget":
		err = k.forget(q.Member, q.Process)
	case "remove-placeholder":
		err = removePlaceholder(q.Path)
	case "dir-users":
		resp.Users, err = proc.DirUsers(q.Dirs, q.Caller, os.Getpid())
	case "quota":
		resp.Quota, err = serveQuota(q.Quota)
	case "outdated-files":
		resp.Outdated, err = k.outdated()
	case "blocked-ports":
		resp.Blocked, err = network.BlockedPorts(q.Endpoints)
	case "forward":
		resp.Restricted, err = k.forward(q.Forward)
	case "secrets":
		resp.Secrets, err = k.compareSecrets(q.Member, q.Process)
	case "signal":
		err = k.signalOne(q.Member, q.Process, q.Signal)
	case "list":
		resp.Table, err = k.list(q.After, q.Changes, c)
	case "run":
		if q.Run == nil {
			err = keeper.Invalid("no command was specified")
			break
		}
		resp.Result, err = k.serveRun(ctx, *q.Run, c)
	case "exec":
		if q.Session == nil {
			err = keeper.Invalid("no command was specified")
			break
		}
		resp.Session, err = k.serveSession(ctx, q.Session, c.in.take(), c)
	case "tool":
		if q.Tool == nil {
			err = keeper.Invalid("no command was specified")
			break
		}
		resp.Session, err = k.serveTool(ctx, q.Tool, c.in.take(), c)
	case "upgrade":
		err = k.upgrade(ctx, q.Binary, c)
	default:
		err = fmt.Errorf("%w: this keeper does not support the operation %q", keeper.ErrInvalid, q.Op)
	}
	return resp, err
}

// list waits until the table's version differs from after.
func (k *Keeper) list(after uint64, changes bool, c *conn) (*keeper.Table, error) {
	t, changed := k.table.after(after, changes)
	if t != nil {
		return t, nil
	}

	period := k.quiescer.untilQuiesce()
	here, leave := c.watchHangup(period)
	defer leave()
	for {
		select {
		case <-here.Done():
			if period.Err() != nil {
				return nil, errQuiesced
			}
			return nil, errors.New("the client disconnected")
		case <-changed:
		}
		if t, changed = k.table.after(after, changes); t != nil {
			return t, nil
		}
	}
}
