package copier

import (
	"cmp"
	"context"
	"io"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/volumes"
)

// dialTimeout covers the connection and the source's wait for its View.
const dialTimeout = 10 * time.Second

// pull runs the final pass of a move on its destination, or the passes beside the running member.
func (a attempt) pull(ctx context.Context) error {
	if a.Final {
		_, err := a.pullOnce(ctx, nil)
		return err
	}

	var passes livePasses
	limit := a.Member.Move.Limits.MaxDowntime.D()
	for len(passes) == 0 || passes.needsAnother(limit) {
		cost, err := a.pullOnce(ctx, passes)
		optional := len(passes) > 0 && state.FinalPassTime(passes.last().remaining) <= limit // the final pass has time for the changes
		if err != nil && optional && a.faultOf(err).Kind == toolFailed {
			a.opts.Logger.Warn("failed to catch up with the changes of a volume", "namespace", a.Target.Namespace, "volume", a.Target.Name(), "err", err)
			break
		}
		if err != nil {
			return err
		}
		passes = append(passes, cost)
	}
	a.report(state.VolumeReport{Event: state.VolumePrimed, Forecast: passes.forecast()})
	return nil
}

// pullOnce runs one pass after the earlier ones of this attempt.
func (a attempt) pullOnce(ctx context.Context, earlier livePasses) (passCost, error) {
	if _, err := a.checkArrival(ctx, a.view, a.Member, a.Source, a.needs(0)); err != nil {
		return passCost{}, err
	}
	held := a.baselines.heldBy(a.Target.UID)
	l, err := a.connect(ctx, api.CopyBaseline{ID: held.id, Rehearse: len(earlier) > 0})
	if err != nil {
		return passCost{}, err
	}
	defer l.close()

	// Nothing is written unless the copy fits and its owner exists on this node.
	survey, err := a.survey(ctx) // the source walks through its files at the same time
	if err != nil {
		return passCost{}, err
	}
	in, err := a.receiveOffer(l)
	if err != nil {
		return passCost{}, err
	}
	in.survey = survey
	copied := survey.Bytes
	if _, err := a.checkSpace(a.needs(max(in.Bytes-copied, 0))); err != nil {
		return passCost{}, err
	}
	if in.owner, err = a.receiverFor(a.view, a.Member, a.Source, in.Ownership); err != nil {
		return passCost{}, err
	}

	nothingToCompare := a.Final && copied == 0 // the member was stopped before its move, or the volume is retained
	if !nothingToCompare {
		a.fallback = cmp.Or(in.Comparison.Fallback, a.whyDistrusted(held))
	}

	began := time.Now()
	if sendsChanges := len(earlier) > 0 || (a.Final && a.Target.Copy.Retained == nil); sendsChanges {
		copied = 0
		a.progress.begin(began, 0, 0) // their size is not known in advance
	} else {
		a.progress.begin(began, copied, in.Length)
	}

	var end verdict
	err = a.fill(ctx, in.owner.Account, false, func(ctx context.Context, dir volumes.Dir) (volumes.History, error) {
		defer context.AfterFunc(ctx, func() { l.fail(context.Cause(ctx)) })()
		var err error
		end, err = a.update(ctx, l, in, dir, held)
		return end.History, err
	})

	cost := passCost{compared: in.Comparison.Length, remaining: end.Remaining, fallback: a.fallback}
	cost.took = unthrottled(time.Since(began), a.progress.count()-copied, bwLimit(a.view, a.CopyTask))
	return cost, err
}

// whyDistrusted returns a clause that says why the final pass trusts none of the copy's files, or "". A pass beside the member
// restores that trust.
func (a attempt) whyDistrusted(held heldBaseline) string {
	if a.Final && held.idle.ClockWasSet() {
		return "the clock of the destination node was set during the move"
	}
	return ""
}

func (a attempt) connect(ctx context.Context, baseline api.CopyBaseline) (*link, error) {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	req := a.pass
	req.Index, req.Baseline = a.view.Index, &baseline
	conn, err := a.opts.Dial(dialing, a.Source.Node, req)
	if err != nil {
		return nil, newFault(interrupted, "cannot read the volume from node %s: %v", a.Source.Node, err)
	}
	return openLink(ctx, conn, a.Source.Node), nil
}

// incoming is what the destination knows of a pass before its tool starts.
type incoming struct {
	offer
	lists  fileLists
	owner  receiver
	survey volumes.Survey
}

// receiveOffer returns an offer that has a Comparison.
func (a attempt) receiveOffer(l *link) (in incoming, err error) {
	var lists encodedLists
	if err := l.receive(&lists, &in.offer); err != nil {
		return in, err
	}
	if in.Fault != nil {
		return in, newFault(in.Fault.Kind, "%s", in.Fault.Message)
	}
	if in.Comparison == nil {
		in.Comparison = new(oldComparison(a.Final, in.Length))
	}
	in.lists, err = lists.decode()
	return in, err
}

// update makes the copy's files equal those of the source, and records which baseline they match.
func (a attempt) update(ctx context.Context, l *link, in incoming, dir volumes.Dir, held heldBaseline) (verdict, error) {
	trust := volumes.Trust{Unchanged: in.lists.Unchanged, Idle: held.idle, StaleTime: in.Comparison.StaleTime, Survey: in.survey}
	existing, err := a.pool().PrepareCopy(ctx, a.claim(), trust)
	if err != nil {
		return verdict{}, err
	}

	// From here on, the size and time of a file show whether it is complete. An interrupted pass can therefore resume.
	baseline := in.Comparison.Baseline
	defer func() {
		a.awaitTool()
		a.baselines.hold(a.Target.UID, baseline)
	}()
	end, err := a.receive(l, in, dir, existing)
	if err != nil {
		return end, err
	}
	baseline = cmp.Or(end.Baseline, baseline)

	if existing.Holes || in.sparse() {
		err = dir.Allocate(ctx, in.lists.Allocations)
	}
	return end, err
}

// receive runs rsync over a link. It succeeds only if the rsyncs on both nodes have.
func (a attempt) receive(l *link, in incoming, dir volumes.Dir, existing volumes.Prepared) (verdict, error) {
	rsync, err := a.start(l.ctx, tool{
		program: rsyncName, task: a.CopyTask, user: in.owner.Account, keepsOwners: len(in.Users) > 0, target: &dir,
		argv: func(_, target string) []string { return receiverArgs(target, in.offer, in.owner, existing) },
	})
	if err != nil {
		return verdict{}, err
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
		return verdict{}, cmp.Or(err, <-exited) // waits for rsync, but the link has the first error
	}
	_ = rsync.stream.CloseWrite() // fails only if the tool was aborted, which wait reports

	// Depending on the version of rsync, either node may have the message that names a file.
	switch err := <-exited; {
	case end.Fault == nil:
		return end, err
	case err != nil && end.Fault.Kind != interrupted:
		own := a.faultOf(err)
		return verdict{}, newFault(own.Kind, "%s. %s", own.Message, end.Fault.Message)
	}
	return verdict{}, newFault(end.Fault.Kind, "%s", end.Fault.Message)
}
