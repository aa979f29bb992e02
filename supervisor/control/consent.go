package control

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

const (
	// consentTTL is how long a member's consent is valid after the request, excluding the probe's own duration. It is
	// just long enough for planning, and a delayed response or a pause of this process does not extend it.
	consentTTL = 2 * time.Second
	// askTimeout limits one mayStop request. It exceeds most probe timeouts. A slower response does not count as consent.
	askTimeout = 30 * time.Second
	// askPause is the delay before a member that refused or did not respond is asked again.
	askPause = time.Second
	// askOverdue is the age at which a pending request makes its member count as unreachable.
	askOverdue = 2 * time.Second
	// unreachableTTL is how long a member stays unreachable after the last failed request.
	unreachableTTL = 10 * time.Second
	// maxUnreachable limits the list in each heartbeat response.
	maxUnreachable = 64
)

// Answer is the result of a member's mayStop probe, and its duration.
type Answer struct {
	Yes  bool
	Took time.Duration
}

// consents holds the members' mayStop results in one term. They never enter the log. The results that nodes report to
// the log are only for operators and the next leader.
type consents struct {
	mu     sync.Mutex // guards what follows
	of     map[plan.Ask]*consent
	silent map[plan.Ask]silence
	new    chan struct{} // closed and replaced with each answer
}

// silence is a series of failed requests to one member.
type silence struct {
	since, last time.Time
	why         string // completes "node NAME ... since TIME"
}

type consent struct {
	asked time.Time
	done  bool
	yes   bool
	until time.Time // when the answer expires
}

func newConsents() *consents {
	return &consents{of: map[plan.Ask]*consent{}, silent: map[plan.Ask]silence{}, new: make(chan struct{})}
}

func (c *consents) changed() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.new
}

func askOf(m *state.Member) plan.Ask {
	return plan.Ask{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Node: m.Node, Epoch: m.Epoch}
}

// lookup returns a member's answer, unless it has expired.
func (c *consents) lookup(m *state.Member) plan.Answer {
	c.mu.Lock()
	defer c.mu.Unlock()
	x := c.of[askOf(m)]
	switch {
	case x == nil || !x.done || time.Now().After(x.until):
		return plan.NotAsked
	case x.yes:
		return plan.SaidYes
	}
	return plan.SaidNo
}

// due returns the requests in asks that are neither pending nor answered, and marks them pending. It drops expired
// answers first.
func (c *consents) due(asks []plan.Ask) (now []plan.Ask) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := time.Now()
	maps.DeleteFunc(c.of, func(_ plan.Ask, x *consent) bool { return x.done && at.After(x.until) })
	for _, q := range asks {
		if c.of[q] == nil {
			c.of[q] = &consent{asked: at}
			now = append(now, q)
		}
	}
	return now
}

// next returns the time until a member that did not consent may be asked again, or 0 if there is none.
func (c *consents) next() (next time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, x := range c.of {
		if left := max(time.Until(x.until), 0) + time.Millisecond; x.done && !x.yes && (next == 0 || left < next) {
			next = left
		}
	}
	return next
}

// answer records a member's result, or that it could not be asked.
func (c *consents) answer(q plan.Ask, result Answer, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	x := c.of[q]
	x.done = true
	x.yes = result.Yes
	x.until = x.asked.Add(result.Took + consentTTL)
	if !result.Yes {
		x.until = time.Now().Add(askPause)
	}

	if err != nil {
		s := c.silent[q]
		if s.since.IsZero() {
			s.since = x.asked
		}
		s.last = time.Now()
		s.why = "has been unable to run the probe (" + err.Error() + ")"
		if spec.CodeOf(err) == spec.CodeNoLeader || spec.CodeOf(err) == spec.CodeTimeout || errors.Is(err, context.DeadlineExceeded) {
			s.why = "has not responded"
		}
		c.silent[q] = s
	} else {
		delete(c.silent, q)
	}

	close(c.new)
	c.new = make(chan struct{})
}

// whyUnreachable returns why a member could not be asked, or "".
func (c *consents) whyUnreachable(m *state.Member) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.whyUnreachableLocked(askOf(m), time.Now())
}

func (c *consents) whyUnreachableLocked(q plan.Ask, now time.Time) string {
	s := c.silent[q]
	x := c.of[q]
	open := x != nil && !x.done && now.Sub(x.asked) >= askOverdue
	if open && s.since.IsZero() {
		s.since, s.why = x.asked, "has not responded"
	}
	if s.since.IsZero() || (!open && now.Sub(s.last) >= unreachableTTL) {
		return ""
	}
	return "node " + q.Node + " " + s.why + " since " + s.since.UTC().Format("15:04:05")
}

// unreachable lists the members whose mayStop request got no response, by set and ordinal. Entries expire
// unreachableTTL after the last request.
func (c *consents) unreachable(now time.Time) (out []api.Unreachable) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.silent, func(q plan.Ask, s silence) bool { return c.of[q] == nil && now.Sub(s.last) >= unreachableTTL })
	names := maps.Clone(c.silent)
	for q := range c.of {
		names[q] = silence{}
	}
	for q := range names {
		if why := c.whyUnreachableLocked(q, now); why != "" {
			out = append(out, api.Unreachable{Namespace: q.Namespace, Set: q.Set, Ordinal: q.Ordinal, Epoch: q.Epoch, Why: why})
		}
	}
	slices.SortFunc(out, func(a, b api.Unreachable) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Set, b.Set), cmp.Compare(a.Ordinal, b.Ordinal))
	})
	return out[:min(len(out), maxUnreachable)]
}

// ask runs the mayStop probe of one member.
func (c *Control) ask(ctx context.Context, asked *consents, q plan.Ask) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var result Answer
	var err error
	if c.opts.MayStop != nil {
		if result, err = c.opts.MayStop(ctx, q); err != nil {
			result.Yes = false
			c.log.Warn("failed to run the mayStop probe, will retry",
				"namespace", q.Namespace, "set", q.Set, "member", spec.MemberName(q.Set, q.Ordinal), "peer", q.Node, "err", err)
		}
	}
	asked.answer(q, result, err)
}
