package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// setFollower follows the logs of a set's members, including members that start later, until the set is deleted. With
// a selector instead of a set, it runs until it is canceled.
type setFollower struct {
	app    *app
	client *client.Client
	of     logsOf
	out    *logWriter

	mu    sync.Mutex // guards what follows
	logs  map[string]*memberLog
	open  int
	none  *sync.Cond // signaled when open reaches 0
	begun bool       // the logs of all initial members have been opened
}

// memberLog tracks one log stream of a member.
type memberLog struct {
	uid   string
	epoch uint64 // the newest epoch seen while the stream was open
	ended bool
	lost  error // why the stream was interrupted
}

// errSetGone stops the follower when the set is deleted.
var errSetGone = errors.New("the set was deleted")

func (a *app) followSetLogs(ctx context.Context, c *client.Client, of logsOf, o client.LogOptions) error {
	f := &setFollower{app: a, client: c, of: of, out: &logWriter{out: a.stdout}, logs: map[string]*memberLog{}}
	f.none = sync.NewCond(&f.mu)

	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { return f.members(gctx, g, o) })
	g.Go(func() error {
		if of.set == "" {
			return nil
		}
		err := a.follow(gctx, c, follower{kind: setKind, namespace: a.namespace, name: of.set, what: "deleted", judge: judgeGone})
		if err != nil {
			return err
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		for f.open > 0 { // each stream closes after the last lines of its member
			f.none.Wait()
		}
		return errSetGone
	})

	err := g.Wait()
	switch {
	case ctx.Err() != nil:
		return nil
	case errors.Is(err, errSetGone):
		return f.lostLocked() // no lock is needed: all goroutines have returned
	}
	return err
}

// members follows the log of each member of the set. The options o apply to the members that exist at first. The log of
// a later member is shown from its beginning.
func (f *setFollower) members(ctx context.Context, g *errgroup.Group, o client.LogOptions) error {
	w, err := f.client.Watch(ctx, client.Members, "", 0, client.ReadOptions{Namespace: f.app.namespace, Selector: f.of.selector})
	if err != nil {
		return err
	}
	defer w.Close()

	for {
		ev, err := w.Next()
		switch {
		case errors.Is(err, io.EOF):
			return spec.Errorf(spec.CodeNoLeader, "cannot continue following the members of %s: supd at %s closed the connection",
				f.of.set+f.of.selector, f.client.Addr())
		case err != nil:
			return err
		case ev.Type == client.WatchBookmark:
			o = client.LogOptions{Process: o.Process, Follow: true, Timestamps: o.Timestamps, Tail: -1}
			if err := f.allBegun(); err != nil {
				return err
			}
			continue
		case ev.Type != client.WatchAdded && ev.Type != client.WatchModified:
			continue
		}

		var m spec.Member
		if err := json.Unmarshal(ev.Object, &m); err != nil {
			return spec.Errorf(spec.CodeInternal, "cannot decode a member in the daemon's response: %v", err)
		}
		if !f.of.has(m) || !f.begin(m) {
			continue
		}
		lines := o // a copy, because o changes at the bookmark
		g.Go(func() error {
			return f.end(m.Metadata.Name, f.out.copy(ctx, f.client, f.app.namespace, m.Metadata.Name, f.of.prefix, lines))
		})
	}
}

// begin reports whether to open a member's log now: either it was never opened, or it was interrupted and the member
// has restarted since.
func (f *setFollower) begin(m spec.Member) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	name := m.Metadata.Name
	uid := m.Metadata.UID
	epoch := m.Spec.Epoch

	l := f.logs[name]
	endedInThisRun := l != nil && l.ended && l.uid == uid && l.epoch == epoch
	switch {
	case epoch == 0 || endedInThisRun:
		return false
	case l != nil && !l.ended:
		l.epoch = epoch
		return false
	}
	f.logs[name] = &memberLog{uid: uid, epoch: epoch}
	f.open++
	return true
}

// end records how a member's log stream closed. It returns an error if the whole follower must stop.
func (f *setFollower) end(member string, err error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open--
	if f.open == 0 {
		f.none.Broadcast()
	}
	l := f.logs[member]
	l.ended = true

	e, _ := errors.AsType[*spec.Error](err)
	switch {
	case e == nil:
		return err
	case e.Code == spec.CodeNotFound && e.Reason != client.ReasonLogRemoved: // the member has no log yet: try again at its next change
		delete(f.logs, member)
		return nil
	case e.Code == spec.CodeNoLeader, e.Code == spec.CodeNotFound:
		l.lost = err
		if f.begun && f.open == 0 {
			return f.lostLocked()
		}
		f.app.notef("supctl: %s (this log resumes when the member next starts, and the other logs continue)", err.Error())
		return nil
	}
	return err
}

// allBegun records that the logs of all initial members were opened. It fails if all of them are already interrupted.
func (f *setFollower) allBegun() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.begun = true
	if f.open == 0 {
		return f.lostLocked()
	}
	return nil
}

// lostLocked returns the errors of the logs that were interrupted and not reopened.
func (f *setFollower) lostLocked() error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(f.logs)) {
		errs = append(errs, f.logs[name].lost)
	}
	return errors.Join(errs...)
}
