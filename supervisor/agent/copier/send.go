package copier

import (
	"context"
	"io"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/render"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/volumes"
)

// catchUpWait is how long a node waits for its View to become as new as that of the node that asks.
const catchUpWait = 2 * time.Second

// served returns the pass for which node self may send a volume to node peer. That is the only one that v shows as due, so
// a final pass is served only while the member is down in the epoch that the request names.
func served(v *state.View, self, peer string, req api.CopyRequest) (state.CopyTask, bool) {
	task, ok := taskOf(v, req)
	return task, ok && task.Target.Copy.Purpose == state.ForMove && task.Target.Node == peer && task.Source.Node == self
}

// serves returns this node's latest View and the pass that it may send to peer, or the reason why it may not.
func (c *Copier) serves(peer string, req api.CopyRequest) (*state.View, state.CopyTask, error) {
	v := c.opts.Views.View()
	if !c.fresh(v) {
		return v, state.CopyTask{}, spec.Errorf(spec.CodeNoLeader, "node %s has not caught up with the leader", c.opts.Host.Node)
	}
	task, ok := served(v, c.opts.Host.Node, peer, req)
	if !ok {
		err := spec.Errorf(spec.CodeRefused, "no move requires node %s to send that volume to node %s now", c.opts.Host.Node, peer)
		err.Reason = spec.ReasonForbidden
		return v, task, err
	}
	return v, task, nil
}

// Admit refuses a request for a volume unless the log shows that node peer must copy it now.
func (c *Copier) Admit(ctx context.Context, peer string, req api.CopyRequest) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	for {
		changed := c.opts.Views.Changed()
		v, _, err := c.serves(peer, req)
		if err == nil || v.Index >= req.Index {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return err
		}
	}
}

// Send serves a request that Admit has accepted, and closes conn. It returns when the pass has ended or is no longer due,
// or when a newer request has replaced this one.
func (c *Copier) Send(ctx context.Context, peer string, req api.CopyRequest, conn io.ReadWriteCloser) {
	l := openLink(ctx, conn, peer)
	defer l.close()
	v, task, err := c.serves(peer, req)
	if err == nil {
		defer c.register(task.Target.UID, l)()
		l.tasks.Go(func() { c.whileServed(l, req) })
		err = c.send(l, v, task, req)
	}
	if err != nil {
		c.opts.Logger.Debug("stopped sending a volume", "namespace", req.Namespace, "volume", req.Volume, "err", err)
	}
}

// register ends an earlier request for the same copy, whose link may be dead without this node having noticed.
func (c *Copier) register(uid string, l *link) (unregister func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.sending[uid]; old != nil {
		old.fail(nil)
	}
	c.sending[uid] = l
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.sending[uid] == l {
			delete(c.sending, uid)
		}
	}
}

// whileServed ends a link as soon as its pass is no longer due. That frees the locks for a member that starts again.
func (c *Copier) whileServed(l *link, req api.CopyRequest) {
	for l.ctx.Err() == nil {
		changed := c.opts.Views.Changed()
		if _, _, err := c.serves(l.peer, req); err != nil {
			l.fail(err)
		}
		select {
		case <-changed:
		case <-l.ctx.Done():
		}
	}
}

// send sends the offer, rsync's stream and the verdict. It then waits for the peer to close the link, because closing it
// with unread data could lose the last message.
func (c *Copier) send(l *link, v *state.View, task state.CopyTask, req api.CopyRequest) error {
	out, err := c.prepareOffer(l.ctx, v, task, req.Baseline)
	if err != nil {
		return c.decline(l, err)
	}
	rsync, err := c.startSender(l, v, task, out)
	if err != nil {
		return c.decline(l, err)
	}
	defer rsync.stream.Close()

	relayed := make(chan struct{})
	l.tasks.Go(func() {
		defer close(relayed)
		if l.send(out.offer) == nil {
			l.relay(rsync.stream)
		}
	})
	l.tasks.Go(func() { l.fail(l.receive(rsync.stream, new(struct{}))) }) // the peer sends no messages
	err = rsync.wait()
	<-relayed

	// The verdict is a success only if the pass is still due after rsync has exited.
	var end verdict
	if err == nil {
		end, err = c.conclude(l.ctx, v, task, out.pass)
	}
	if err == nil {
		_, _, err = c.serves(l.peer, req)
	}
	end.Fault = c.faultOf(err)
	if l.send(end) == nil {
		<-l.ctx.Done()
	}
	return err
}

// decline sends err in place of an offer, and returns it when the peer has closed the link.
func (c *Copier) decline(l *link, err error) error {
	if l.send(offer{Fault: c.faultOf(err)}) == nil {
		_ = l.receive(io.Discard, new(struct{})) // ends with the link
	}
	return err
}

// conclude returns the verdict of a pass whose rsync has succeeded.
func (c *Copier) conclude(ctx context.Context, v *state.View, task state.CopyTask, pass sourcePass) (verdict, error) {
	if task.Final {
		history, err := c.opts.Pools.Of(task.Source.StorageClass).History(sourceClaim(v, task.Source))
		return verdict{History: history}, err
	}

	after, err := c.inspectStamps(ctx, v, task) // the member is stopped next, and may have created a link during the pass
	if err != nil {
		return verdict{}, err
	}
	return c.confirm(task.Target.UID, pass, after), nil
}

// outgoing is what the source knows of a pass before its tool starts.
type outgoing struct {
	source volumes.Source
	offer  offer
	pass   sourcePass
}

// prepareOffer checks the source, and decides how the pass compares its files.
func (c *Copier) prepareOffer(ctx context.Context, v *state.View, task state.CopyTask, asked *api.CopyBaseline) (outgoing, error) {
	if err := c.checkTool(ctx, rsyncName); err != nil {
		return outgoing{}, err
	}
	s, err := c.inspectStamps(ctx, v, task)
	if err != nil {
		return outgoing{}, err
	}
	ownership, err := c.ownership(v, task.Member, task.Source, s.Source)
	if err != nil {
		return outgoing{}, err
	}
	pass, err := c.compare(ctx, task, s, asked)
	if err != nil {
		return outgoing{}, err
	}

	o := offer{Bytes: s.Bytes, Length: s.Length, Ownership: ownership, Comparison: &pass.comparison}
	return outgoing{source: s.Source, offer: o, pass: pass}, nil
}

// startSender sends the source's file lists, and starts its rsync.
func (c *Copier) startSender(l *link, v *state.View, task state.CopyTask, out outgoing) (*process, error) {
	s := out.source
	lists := fileLists{Unchanged: out.pass.unchanged}
	if task.Final {
		allocations, err := s.Allocations()
		if err != nil {
			return nil, err
		}
		lists.Allocations = allocations
	}
	if err := lists.send(l); err != nil {
		return nil, err
	}

	return c.start(l.ctx, tool{
		program: rsyncName, task: task, user: render.Account{UID: s.UID, GID: s.GID}, keepsOwners: len(s.Users) > 0, source: &s,
		argv: func(source, _ string) []string { return senderArgs(source, s, out.offer, bwLimit(v, task)) },
	})
}
