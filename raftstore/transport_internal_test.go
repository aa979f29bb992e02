package raftstore

import (
	"testing"
	"time"
)

func TestHeartbeatDue(t *testing.T) {
	t.Parallel()
	const ms, timeout = time.Millisecond, 300 * time.Millisecond
	origin := time.Now()
	for _, c := range []struct {
		voter      bool
		last, want time.Duration
	}{{true, 7 * ms, 82 * ms}, {false, 0, 150 * ms}, {false, 149 * ms, 150 * ms}, {false, 151 * ms, 300 * ms}} {
		if got := heartbeatDue(origin, origin.Add(c.last), timeout, c.voter).Sub(origin); got != c.want {
			t.Errorf("voter %v, last heartbeat at %s: the next is due at %s, want %s", c.voter, c.last, got, c.want)
		}
	}
}

func TestVerifyReleasesDelayedHeartbeats(t *testing.T) {
	t.Parallel()
	var v verifications
	before := time.Now().Add(-time.Second)
	waiting := v.after(before)
	if isClosed(waiting) {
		t.Error("a heartbeat is released without a Verify")
	}
	began := v.begin()
	if !isClosed(waiting) || !isClosed(v.after(began)) {
		t.Error("a heartbeat is delayed while Raft waits for it")
	}
	v.end()
	if !isClosed(v.after(before)) {
		t.Error("the heartbeat to a voter that the Verify has not reached is delayed")
	}
	if isClosed(v.after(began)) {
		t.Error("a heartbeat is released for a Verify that has ended")
	}
}
