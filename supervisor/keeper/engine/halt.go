package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/sys/sdnotify"
	"supd/supervisor/sys/xslices"
)

// Time limits of halt, in addition to the members' own stop timeouts.
const (
	haltInOrder = 45 * time.Second       // for stopping in order; then the remaining members stop in parallel
	haltMargin  = 15 * time.Second       // for killing processes that did not stop in time
	haltAnswer  = 5 * time.Second        // for one response from the keeper
	haltRetry   = 200 * time.Millisecond // between attempts to reach or replace a keeper
	haltReport  = 2 * time.Second        // between two messages to systemd
)

// halt stops all processes of a keeper's directory, with their preStop hooks.
//   - Different sets stop in parallel.
//   - A set stops from its highest ordinal down, each member when the one above is gone.
//   - A member's processes stop from the last to the first, within one stop timeout: see keeper.StopTurns.
type halt struct {
	opts    Options
	inOrder time.Duration
	only    string // the one member to stop, or "" for all
	notify  func(string) error
	log     *slog.Logger

	client *keeper.Client
	began  time.Time
	asked  map[key]bool         // stops sent to the current keeper
	stops  map[string]time.Time // when each member began to be stopped
	until  time.Time            // when halt times out
}

// run returns when all processes are gone, or with an error that names the rest. It replaces a keeper that dies.
func (h *halt) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	h.client = keeper.Dial(h.opts.socket())
	h.began = time.Now()
	h.until = h.began.Add(h.inOrder + haltMargin)
	h.stops = map[string]time.Time{}
	defer h.client.Close()

	for {
		ended, err := h.reach(ctx)
		if err != nil {
			return err
		}
		h.asked = map[key]bool{}
		err = h.stopAll(ctx)
		if errors.Is(err, keeper.ErrDown) && ctx.Err() == nil && time.Now().Before(h.until) {
			continue
		}
		cancel()
		return errors.Join(err, ended())
	}
}

// reach makes sure that a keeper responds, and runs a temporary one in this process if there is none. ended waits for
// that keeper to exit.
func (h *halt) reach(ctx context.Context) (ended func() error, err error) {
	for {
		hello, cancel := context.WithTimeout(ctx, haltAnswer)
		_, err = h.client.Hello(hello)
		cancel()
		if err == nil {
			return func() error { return nil }, nil
		}
		if errors.Is(err, keeper.ErrDown) {
			if ended, err = h.runTemporaryKeeper(ctx); err == nil {
				return ended, nil
			}
		}

		if ctx.Err() != nil || time.Now().After(h.until) {
			return nil, fmt.Errorf("the keeper is not responding and cannot be replaced: %w", err)
		}
		if terr := h.notify(sdnotify.ExtendTimeout(haltAnswer + haltMargin)); terr != nil {
			h.log.Warn("failed to notify systemd", "err", terr)
		}
		time.Sleep(haltRetry)
	}
}

// runTemporaryKeeper runs a keeper in this process. It fails if another keeper holds the directory.
func (h *halt) runTemporaryKeeper(ctx context.Context) (ended func() error, err error) {
	k, err := New(h.opts)
	if err != nil {
		return nil, err
	}
	done := make(chan error, 1)
	go func() { done <- k.Run(ctx) }() // ends with ctx, and is waited for by ended
	select {
	case <-k.Ready():
		h.log.Info("no keeper is running, adopting its processes to stop them")
		return func() error { return <-done }, nil
	case err := <-done:
		return nil, err
	}
}

func (h *halt) stopAll(ctx context.Context) error {
	var table keeper.Table
	wait := haltReport
	for {
		t, err := h.list(ctx, table.Version, wait)
		switch {
		case errors.Is(err, context.DeadlineExceeded) && table.Version == 0: // no table is not an empty one
			return keeper.ErrDown
		case errors.Is(err, context.DeadlineExceeded): // nothing has changed
		case err != nil:
			return err
		default:
			table = t
		}
		if h.only != "" {
			table.Processes = processesOf(table, h.only)
		}

		left := slices.DeleteFunc(slices.Clone(table.Processes), keeper.Status.Gone)
		if len(left) == 0 {
			return h.finish(ctx, table)
		}
		if err := h.notify(sdnotify.ExtendTimeout(haltReport+haltMargin) + fmt.Sprintf("\nSTATUS=Stopping members, processes remaining: %d", len(left))); err != nil {
			h.log.Warn("failed to notify systemd", "err", err)
		}

		next := left
		if time.Since(h.began) < h.inOrder {
			next = stopNext(left)
		}
		if wait, err = h.stopMembers(ctx, table, next); err != nil {
			return err
		}

		// A process with a long stop timeout extends halt's own time limit.
		for _, s := range left {
			if by := s.KillAt.Add(haltMargin); by.After(h.until) {
				h.until = by
			}
		}
		if time.Now().After(h.until) {
			return fmt.Errorf("timed out waiting for processes to stop (%d remaining): %s", len(left), nameList(left))
		}
	}
}

// finish follows the exit of the last process.
func (h *halt) finish(ctx context.Context, t keeper.Table) error {
	took := time.Since(h.began).Round(time.Millisecond)
	if h.only == "" {
		h.log.Info("all members have stopped", "after", took)
		return h.client.CloseServices(ctx)
	}
	h.log.Info("the member has stopped", "member", h.only, "after", took)

	// A process that has Failed stays down for the rest of its epoch, but systemctl restart must try it again.
	ctx, cancel := context.WithTimeout(ctx, haltAnswer)
	defer cancel()
	for _, s := range t.Processes {
		if s.State != keeper.Failed {
			continue
		}
		if err := h.client.GiveUp(ctx, s.Member, s.Epoch); err != nil {
			return err
		}
		if err := h.client.Forget(ctx, s.Member, s.Process); err != nil {
			return err
		}
	}
	return nil
}

// list waits for a change of the table, at most for wait.
func (h *halt) list(ctx context.Context, after uint64, wait time.Duration) (keeper.Table, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return h.client.List(ctx, after)
}

// stopMembers stops the members of next, each from its last process to its first. The caller must call it again within
// wait, when another process's turn may have come.
func (h *halt) stopMembers(ctx context.Context, t keeper.Table, next []keeper.Status) (wait time.Duration, err error) {
	wait = haltReport
	seen := map[string]bool{}
	for _, s := range next {
		if seen[s.Member] {
			continue
		}
		seen[s.Member] = true

		if h.stops[s.Member].IsZero() {
			h.stops[s.Member] = time.Now()
		}
		passed := time.Since(h.stops[s.Member])
		now, left, turn := haltNow(processesOf(t, s.Member), passed)
		if turn > 0 {
			wait = min(wait, turn)
		}
		if err := h.stop(ctx, now, left); err != nil {
			return 0, err
		}
	}
	return wait, nil
}

// stop stops processes of one member; left is what remains of the member's stop timeout.
func (h *halt) stop(ctx context.Context, now []keeper.Status, left time.Duration) error {
	for _, s := range now {
		k := key{s.Member, s.Process}
		if h.asked[k] {
			continue
		}
		h.asked[k] = true
		h.log.Info("stopping", "member", s.Member, "process", s.Process, "epoch", s.Epoch, "pid", s.PID)
		call, cancel := context.WithTimeout(ctx, haltAnswer)
		err := h.client.Halt(call, s.Member, s.Process, left)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) { // a slow disk can delay the keeper
			delete(h.asked, k)
		} else if err != nil && !errors.Is(err, keeper.ErrNotFound) {
			return err
		}
	}
	return nil
}

// stopNext returns the processes of each set's highest member.
func stopNext(left []keeper.Status) []keeper.Status {
	highest := map[string]int{}
	for _, s := range left {
		set, ordinal := splitOrdinal(s.Member)
		highest[set] = max(highest[set], ordinal)
	}
	next := slices.DeleteFunc(slices.Clone(left), func(s keeper.Status) bool {
		set, ordinal := splitOrdinal(s.Member)
		return ordinal < highest[set]
	})
	slices.SortStableFunc(next, func(a, b keeper.Status) int { return cmp.Compare(b.Epoch, a.Epoch) })
	return next
}

// splitOrdinal splits a name such as default/web-2. A name without an ordinal counts as a separate set.
func splitOrdinal(member string) (set string, ordinal int) {
	set, digits, _ := strings.CutLast(member, "-")
	ordinal, err := strconv.Atoi(digits)
	if err != nil {
		return member, 0
	}
	return set, ordinal
}

func nameList(left []keeper.Status) string {
	names := xslices.Map(left, func(s keeper.Status) string { return s.Member + " " + s.Process })
	return strings.Join(names, ", ")
}

// haltNow plans the stop of one member, which began passed ago. It returns the processes that are due to stop, the
// member's remaining time, and the time until the next one is due (0 if none is waiting). The keeper of release 0.1.0
// reports no Place, and all processes then stop together.
func haltNow(member []keeper.Status, passed time.Duration) (now []keeper.Status, left, turn time.Duration) {
	order := slices.Clone(member)
	slices.SortStableFunc(order, func(a, b keeper.Status) int { return b.Place - a.Place })
	timeouts := xslices.Map(order, func(s keeper.Status) time.Duration { return s.StopTimeout })
	turns, whole := keeper.StopTurns(timeouts)
	left = max(whole-passed, keeper.LeastGrace)
	for i, s := range order {
		switch {
		case s.Gone():
		case len(now) > 0 && s.Place > 0 && passed < turns[i]:
			return now, left, turns[i] - passed
		default:
			now = append(now, s)
		}
	}
	return now, left, 0
}

// processesOf returns the processes of one member.
func processesOf(t keeper.Table, member string) []keeper.Status {
	return xslices.Filter(t.Processes, func(s keeper.Status) bool { return s.Member == member })
}
