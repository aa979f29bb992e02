package state

import (
	"slices"
	"testing"
)

// A dry run adds events to a View to which the log later adds other events, so adding must not modify the old list.
func TestEventLogKeepsTheNewestAndNeverChanges(t *testing.T) {
	t.Parallel()
	var l eventLog
	var want []*Event
	for seq := range uint64(MaxEvents + 5*eventChunk) {
		e := &Event{Seq: seq}
		before := l
		l, want = l.add(e).newest(MaxEvents), append(want, e)
		want = want[max(0, len(want)-MaxEvents):]
		before.add(&Event{Seq: seq})
		if seq%100 == 99 {
			l, want = l.without([]uint64{seq - 2, seq - 1}), slices.Delete(want, len(want)-3, len(want)-1)
		}
		if got := slices.Collect(l.all); !slices.Equal(got, want) || l.count != len(want) {
			t.Fatalf("after event %d, the log has %d events and counts %d, want the newest %d", seq, len(got), l.count, len(want))
		}
	}
}
