package copier

import (
	"cmp"
	"context"
	"io"
	"time"

	"supd/volumes"
)

// dialTimeout covers the connection and the source's wait for its View.
const dialTimeout = 10 * time.Second

// pull runs a pass of a move on its destination.
func (a attempt) pull(ctx context.Context) error {
	if _, err := a.checkArrival(ctx, a.view, a.Member, a.Source, 0); err != nil {
		return err
	}
	copied, err := a.copied(ctx)
	if err != nil {
		return err
	}

	l, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer l.close()

	// The source begins with its offer. Nothing is written unless the copy fits and its owner exists on this node.
	var o offer
	var list allocationList
	if err := l.receive(&list, &o); err != nil {
		return err
	}
	if o.Fault != nil {
		return newFault(o.Fault.Kind, "%s", o.Fault.Message)
	}
	if _, err := a.checkSpace(max(o.Bytes-copied, 0)); err != nil {
		return err
	}
	allocations, err := list.decode()
	if err != nil {
		return err
	}
	owner, err := a.receiverFor(a.view, a.Member, a.Source, o.Ownership)
	if err != nil {
		return err
	}

	if a.Final && a.Target.Copy.Retained == nil {
		a.progress.begin(time.Now(), 0, 0) // the size of the changes is not known in advance
	} else {
		a.progress.begin(time.Now(), copied, o.Length)
	}
	return a.fill(ctx, owner.Account, false, func(ctx context.Context, dir volumes.Dir) (volumes.History, error) {
		defer context.AfterFunc(ctx, func() { l.fail(context.Cause(ctx)) })()
		history, err := a.receive(l, owner, dir, o)
		if err != nil {
			return history, err
		}
		return history, dir.Allocate(ctx, allocations)
	})
}

func (a attempt) connect(ctx context.Context) (*link, error) {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	req := a.pass
	req.Index = a.view.Index
	conn, err := a.opts.Dial(dialing, a.Source.Node, req)
	if err != nil {
		return nil, newFault(interrupted, "cannot read the volume from node %s: %v", a.Source.Node, err)
	}
	return openLink(ctx, conn, a.Source.Node), nil
}

// receive runs rsync over a link. It succeeds only if the rsyncs on both nodes have.
func (a attempt) receive(l *link, owner receiver, dir volumes.Dir, o offer) (volumes.History, error) {
	rsync, err := a.start(l.ctx, tool{
		program: rsyncName, task: a.CopyTask, user: owner.Account, target: &dir,
		argv: func(_, target string) []string { return receiverArgs(target, a.Final, o, owner) },
	})
	if err != nil {
		return volumes.History{}, err
	}
	defer rsync.stream.Close()

	exited := make(chan error, 1)
	l.tasks.Go(func() { l.relay(rsync.stream) })
	l.tasks.Go(func() {
		err := rsync.wait()
		if err != nil {
			l.fail(err)
		}
		exited <- err
	})

	var end verdict
	if err := l.receive(io.MultiWriter(rsync.stream, &a.progress), &end); err != nil {
		return volumes.History{}, cmp.Or(err, <-exited) // waits for rsync, but the link has the first error
	}
	_ = rsync.stream.CloseWrite() // fails only if the tool was aborted, which wait reports

	// The client prints the errors of both sides, but cannot know why the source's rsync was stopped.
	if err := <-exited; end.Fault == nil || (err != nil && end.Fault.Kind != interrupted) {
		return end.History, err
	}
	return volumes.History{}, newFault(end.Fault.Kind, "%s", end.Fault.Message)
}
