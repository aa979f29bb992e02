package main

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

const killWarning = "warning: member/kv-1 did not stop within its stop timeout and was killed"

const drainableKV = kvDefinition + "  updateStrategy: {rollingUpdate: {maxUnavailable: 100%}}\n"

// slowStops is a cluster that acts whenever supctl begins to watch it. While isSlow is set, kv-1 is killed at each stop.
type slowStops struct {
	scripted
	isSlow *atomic.Bool
}

func newSlowStops(t *testing.T) slowStops {
	t.Helper()
	n := servertest.New("node-1")
	n.Form(1)
	s := slowStops{isSlow: &atomic.Bool{}}
	s.scripted = scriptOf(t, n, n.Options(), func(server http.Handler, w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("watch") {
			s.act()
		}
		server.ServeHTTP(w, r)
	})

	s.do("apply --wait -f -", drainableKV, exitOK, "created")
	s.isSlow.Store(true)
	return s
}

func (s *slowStops) act() {
	s.n.Sleep("node-1", true)
	s.n.Settle()
	if m := s.n.View().MemberNamed(spec.DefaultNS, "kv-1"); s.isSlow.Load() && m != nil && m.Stopping() {
		s.n.See(m, state.Observation{Phase: spec.MemberStopped, Reason: spec.ReasonStopTimeout})
	}

	s.n.Sleep("node-1", false)
	for range 3 {
		s.n.Settle()
		s.n.Advance(time.Second)
	}
}

func (s *slowStops) warnings(args string) string {
	s.Helper()
	changed := strings.Replace(drainableKV, "infinity", "1d", 1)
	r := call(s.T, s.Context(), s.n, changed, append(strings.Fields(args), "--wait", "--timeout", "1m", "--addr", s.addr)...)
	if r.status != exitOK {
		s.Fatalf("supctl %s = %d, want %d:\n%s", args, r.status, exitOK, r.stderr)
	}
	return r.stderr
}

func TestAWaitReportsAKillAtTheStopTimeout(t *testing.T) {
	t.Parallel()
	for _, args := range []string{
		"restart kv", "restart kv-1", "apply -f -", "scale kv --replicas 1", "stop kv", "delete sts kv", "delete member kv-1", "drain node-1",
	} {
		t.Run(args, func(t *testing.T) {
			t.Parallel()
			s := newSlowStops(t)
			if got := s.warnings(args); strings.Count(got, killWarning) != 1 || strings.Contains(got, "kv-0 did not stop") {
				t.Errorf("got %q, want %q once, and no such warning about kv-0", got, killWarning)
			}
		})
	}
}

func TestAWaitOmitsAnEarlierKill(t *testing.T) {
	t.Parallel()
	s := newSlowStops(t)
	s.warnings("restart kv-1")

	s.isSlow.Store(false)
	if got := s.warnings("restart kv-1"); strings.Contains(got, killWarning) {
		t.Errorf("got %q, want no warning", got)
	}
}
