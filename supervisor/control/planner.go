package control

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"golang.org/x/sync/errgroup"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// How often the planner checks whether heartbeats alone have changed what it may do: while anything waits, and otherwise.
const (
	silencePoll     = 250 * time.Millisecond
	idleSilencePoll = 2 * time.Second
)

// plan runs the planner and proposes its commands until ctx ends. mayStop requests run in goroutines of g.
func (c *Control) plan(ctx context.Context, g *errgroup.Group, asked *consents) error {
	held := backoffs{}
	var memory plan.Memory
	since := c.opts.Store.Now()

	for {
		changed, answered := c.opts.Store.Changed(), asked.changed()
		silent := c.silentNodes() // read before planning, so that planAgain sees every later change
		now, v := c.opts.Store.Now(), c.opts.Store.View()
		if v.Cluster.Frozen != nil {
			since = now
		}
		p := memory.Make(v, now, plan.Facts{
			Silent:      c.Silent,
			Unsettled:   c.Unsettled,
			Unconfirmed: c.Unconfirmed,
			Impaired:    c.impaired,
			UID:         c.opts.UID,
			Since:       since,
			MayStop:     asked.lookup,
			Unreachable: asked.whyUnreachable,
			TrashKeep:   c.opts.TrashKeep,
		})

		for _, q := range asked.due(p.Asks) {
			g.Go(func() error { c.ask(ctx, asked, q); return nil })
		}
		cmds, next := held.free(p.Commands, now)
		if len(cmds) > 0 {
			if err := c.propose(ctx, cmds, held); err != nil {
				return err
			}
			continue
		}

		next = spec.Earlier(next, p.Next)
		if d := asked.next(); d > 0 {
			next = spec.Earlier(next, now.Add(d))
		}
		poll := idleSilencePoll
		if len(p.Waits)+len(p.Commands) > 0 {
			poll = silencePoll
		}
		if err := c.planAgain(ctx, changed, answered, next, silent, poll); err != nil {
			return err
		}
	}
}

// planAgain waits for a reason to plan again: a new View, a mayStop result, the time next, or a change in which nodes
// are silent.
func (c *Control) planAgain(ctx context.Context, changed, answered <-chan struct{}, next time.Time, silent string, poll time.Duration) error {
	tick := time.NewTicker(poll)
	defer tick.Stop()
	var due <-chan time.Time
	if !next.IsZero() {
		timer := time.NewTimer(max(time.Millisecond, next.Sub(c.opts.Store.Now())))
		defer timer.Stop()
		due = timer.C
	}

	for {
		select {
		case <-changed:
			return nil
		case <-answered:
			return nil
		case <-due:
			return nil
		case <-tick.C:
			if c.silentNodes() != silent {
				return nil
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// silentNodes returns a summary of the nodes that are in doubt. Its only use is to detect a change.
func (c *Control) silentNodes() string {
	var out string
	for n := range c.opts.Store.View().Nodes() {
		switch {
		case c.Silent(n.Name):
			out += n.Name + " "
		case c.impaired(n.Name):
			out += n.Name + "# "
		case c.Unsettled(n.Name):
			out += n.Name + "? "
		case c.Unconfirmed(n.Name) != "":
			out += n.Name + "! "
		}
	}
	return out
}

// propose proposes planned commands in order, and records those that were refused or changed nothing.
func (c *Control) propose(ctx context.Context, cmds []state.Command, held backoffs) error {
	now := c.opts.Store.Now()
	entries := xslices.Map(cmds, func(cmd state.Command) state.Entry { return state.Entry{Who: planner, Cmd: cmd} })
	results, err := c.opts.Store.ProposeAll(ctx, entries)
	for i, res := range results {
		if res.Err == nil && res.Changed {
			held.done(cmds[i])
			continue
		}
		held.failed(cmds[i], now)
		if res.Err != nil {
			c.log.Debug("planned command rejected", "command", fmt.Sprintf("%T", cmds[i]), "index", res.Index, "err", res.Err)
		}
	}
	if err != nil {
		return fmt.Errorf("cannot propose the planned commands: %w", err)
	}
	return nil
}

// backoffs keeps the planner from filling the log with commands that are always rejected. After two consecutive
// failures, the same kind of command for the same subject is delayed with exponential backoff.
type backoffs map[string]backoff

type backoff struct {
	times int
	until time.Time
}

const (
	backoffMin = 50 * time.Millisecond
	backoffMax = 5 * time.Second
)

// free returns the commands that may be proposed now, and when the next delayed command is due.
func (h backoffs) free(cmds []state.Command, now time.Time) (out []state.Command, next time.Time) {
	if len(h) == 0 {
		return cmds, next
	}
	wanted := map[string]bool{}
	for _, cmd := range cmds {
		k := subject(cmd)
		wanted[k] = true
		if until := h[k].until; until.After(now) {
			next = spec.Earlier(next, until)
			continue
		}
		out = append(out, cmd)
	}
	maps.DeleteFunc(h, func(k string, _ backoff) bool { return !wanted[k] })
	return out, next
}

func (h backoffs) done(cmd state.Command) {
	if len(h) > 0 {
		delete(h, subject(cmd))
	}
}

func (h backoffs) failed(cmd state.Command, now time.Time) {
	k := subject(cmd)
	x := h[k]
	x.times++
	if x.times > 1 {
		x.until = now.Add(min(backoffMax, backoffMin<<min(x.times-2, 10)))
	}
	h[k] = x
}

// subject identifies a command by its type and target, ignoring its preconditions.
func subject(cmd state.Command) string {
	var about struct {
		Namespace, Set, Name string
		Ordinal              int
		Slot                 struct{ Ordinal int }
	}
	b, err := json.Marshal(cmd)
	if err == nil {
		err = json.Unmarshal(b, &about)
	}
	if err != nil {
		return fmt.Sprintf("%T", cmd)
	}
	return fmt.Sprintf("%T %s/%s%s/%d/%d", cmd, about.Namespace, about.Set, about.Name, about.Ordinal, about.Slot.Ordinal)
}
