package control

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

// A yes is valid only briefly, a member that said no is asked again after a pause, and only one request is pending at a
// time.
func TestConsentExpiresAndIsRequestedAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := plan.Ask{Namespace: "default", Set: "web", Ordinal: 1, Node: "n1", Epoch: 7}
		m := &state.Member{Namespace: "default", Set: "web", Ordinal: 1, Node: "n1", Epoch: 7}
		again := *m
		again.Epoch = 8
		c := newConsents()
		is := func(what string, want plan.Answer) {
			t.Helper()
			if got := c.lookup(m); got != want {
				t.Errorf("%s: got %q, want %q", what, got, want)
			}
			if got := c.lookup(&again); got != plan.NotAsked {
				t.Errorf("%s: got the answer %q for another epoch, want none", what, got)
			}
		}
		if got := c.due([]plan.Ask{q}); len(got) != 1 {
			t.Fatalf("got the due requests %v, want one", got)
		}
		if got := c.due([]plan.Ask{q}); len(got) != 0 {
			t.Errorf("got the due requests %v while one is pending, want none", got)
		}
		is("while the request is pending", plan.NotAsked)
		changed := c.changed()
		c.answer(q, Answer{Yes: true}, nil)
		select {
		case <-changed:
		default:
			t.Error("the answer did not close the channel from changed")
		}
		is("after a yes", plan.SaidYes)
		time.Sleep(consentTTL + time.Millisecond)
		is("after the yes has expired", plan.NotAsked)
		if got := c.due([]plan.Ask{q}); len(got) != 1 {
			t.Errorf("got the due requests %v after the expiry, want one", got)
		}
		time.Sleep(consentTTL + time.Second)
		c.answer(q, Answer{Yes: true, Took: 5 * time.Millisecond}, nil)
		is("after a yes that was delayed in transit", plan.NotAsked)
		c.due([]plan.Ask{q})
		time.Sleep(consentTTL + time.Second)
		c.answer(q, Answer{Yes: true, Took: 2 * time.Second}, nil)
		is("after a yes from a slow probe", plan.SaidYes)
		time.Sleep(2 * time.Second)
		c.due([]plan.Ask{q})
		c.answer(q, Answer{}, nil)
		is("after a no", plan.SaidNo)
		if got := c.due([]plan.Ask{q}); len(got) != 0 {
			t.Errorf("got the due requests %v immediately after a no, want none", got)
		}
		if d := c.next(); d <= 0 || d > askPause+time.Millisecond {
			t.Errorf("the next request is due in %s, want it within askPause", d)
		}
		time.Sleep(c.next())
		if got := c.due([]plan.Ask{q}); len(got) != 1 {
			t.Errorf("got the due requests %v after the pause, want one", got)
		}
	})
}

func TestFailedRequestCountsAsNo(t *testing.T) {
	t.Parallel()
	q := plan.Ask{Namespace: "default", Set: "web", Node: "n1", Epoch: 7}
	m := &state.Member{Namespace: "default", Set: "web", Node: "n1", Epoch: 7}
	for _, ask := range []func(context.Context, plan.Ask) (Answer, error){
		nil,
		func(context.Context, plan.Ask) (Answer, error) { return Answer{Yes: true}, errors.New("no such node") },
	} {
		c := &Control{opts: Options{MayStop: ask}, log: slog.New(slog.DiscardHandler)}
		asked := newConsents()
		asked.due([]plan.Ask{q})
		c.ask(t.Context(), asked, q)
		if got := asked.lookup(m); got != plan.SaidNo {
			t.Errorf("got %q, want no", got)
		}
	}
}

// A member whose request fails or stays pending is listed, with the reason and the time, until it answers or is no longer
// asked.
func TestUnreachableMemberIsListed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := plan.Ask{Namespace: "default", Set: "web", Ordinal: 1, Node: "n1", Epoch: 7}
		m := &state.Member{Namespace: "default", Set: "web", Ordinal: 1, Node: "n1", Epoch: 7}
		c := newConsents()
		is := func(what, want string) {
			t.Helper()
			if got := c.whyUnreachable(m); got != want {
				t.Errorf("%s: got %q, want %q", what, got, want)
			}
			all := c.unreachable(time.Now())
			if (want == "" && len(all) != 0) || (want != "" && (len(all) != 1 || all[0] != api.Unreachable{Namespace: "default", Set: "web", Ordinal: 1, Epoch: 7, Why: want})) {
				t.Errorf("%s: got the list %v, want the reason %q", what, all, want)
			}
		}
		ask := func() { t.Helper(); c.due([]plan.Ask{q}) }
		is("before any request", "")
		ask() // at 00:00:00
		time.Sleep(askOverdue - time.Millisecond)
		is("just after the request", "")
		time.Sleep(time.Second)
		is("when the request is overdue", "node n1 has not responded since 00:00:00")
		c.answer(q, Answer{}, spec.Errorf(spec.CodeNoLeader, "cannot reach supd at n1"))
		is("when the node cannot be reached", "node n1 has not responded since 00:00:00")
		time.Sleep(askPause + time.Millisecond)
		ask()
		c.answer(q, Answer{}, spec.Errorf(spec.CodeInternal, "it has no such member"))
		is("when the node returns an error", "node n1 has been unable to run the probe (it has no such member) since 00:00:00")
		time.Sleep(askPause + time.Millisecond)
		ask()
		c.answer(q, Answer{}, nil)
		is("after the answer no", "")
		time.Sleep(askPause + time.Millisecond)
		ask()
		c.answer(q, Answer{}, context.DeadlineExceeded)
		is("after a timeout", "node n1 has not responded since 00:00:06")
		time.Sleep(unreachableTTL)
		is("when the member is no longer asked", "")
	})
}
