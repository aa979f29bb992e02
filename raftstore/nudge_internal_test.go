package raftstore

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A commit notice that arrives before its entry is soon repeated. Otherwise every step of an ordered start on that node
// would wait for Raft's 50 to 100 ms. A newer commit replaces an older one, and a follower that lags for longer is left
// to Raft.
func TestCommitNoticeIsRepeated(t *testing.T) {
	t.Parallel()
	type notice struct {
		index uint64
		at    time.Duration
	}
	for name, c := range map[string]struct {
		has    map[uint64]time.Duration // when the follower has an entry
		commit map[uint64]time.Duration
		want   []notice
	}{
		"follower has the entry": {
			has: map[uint64]time.Duration{1: 0}, commit: map[uint64]time.Duration{1: 0},
			want: []notice{{1, 0}},
		},
		"follower gets the entry soon": {
			has: map[uint64]time.Duration{1: 2 * time.Millisecond}, commit: map[uint64]time.Duration{1: 0},
			want: []notice{{1, 0}, {1, time.Millisecond}, {1, 3 * time.Millisecond}},
		},
		"newer commit replaces the notice": {
			has:    map[uint64]time.Duration{1: time.Hour, 2: 10 * time.Millisecond},
			commit: map[uint64]time.Duration{1: 0, 2: 10 * time.Millisecond},
			want:   []notice{{1, 0}, {1, time.Millisecond}, {1, 3 * time.Millisecond}, {1, 7 * time.Millisecond}, {2, 10 * time.Millisecond}},
		},
		"follower never gets the entry": {
			has: map[uint64]time.Duration{1: time.Hour}, commit: map[uint64]time.Duration{1: 0},
			want: []notice{
				{1, 0},
				{1, time.Millisecond},
				{1, 3 * time.Millisecond},
				{1, 7 * time.Millisecond},
				{1, 15 * time.Millisecond},
				{1, 31 * time.Millisecond},
				{1, 63 * time.Millisecond},
				{1, 127 * time.Millisecond},
				{1, 255 * time.Millisecond},
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				var got []notice
				ch := make(chan commit, 1)
				for index, at := range c.commit {
					time.AfterFunc(at, func() { ch <- commit{at: position{Index: index, Term: 1}} })
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				sendCommits(ctx, ch, func(x commit) bool {
					got = append(got, notice{x.at.Index, time.Since(began)})
					return time.Since(began) < c.has[x.at.Index]
				})
				if !slices.Equal(got, c.want) {
					t.Errorf("got the notices %v, want %v", got, c.want)
				}
			})
		})
	}
}
