package control

import (
	"testing"
	"time"

	"supd/supervisor/api"
)

func TestImpaired(t *testing.T) {
	t.Parallel()
	began := time.Unix(1000, 0)
	l := newLeases(10*time.Second, time.Second, began)
	for _, c := range []struct {
		second time.Duration
		beat   api.Heartbeat
		want   bool
	}{
		{0, api.Heartbeat{Run: "a", Unsettled: true}, false},
		{5, api.Heartbeat{Run: "a", Unsettled: true}, false},
		{6, api.Heartbeat{Run: "a", Unsettled: true}, true},
		{7, api.Heartbeat{Run: "b", Unsettled: true}, false},
		{20, api.Heartbeat{Run: "b"}, false},
		{30, api.Heartbeat{Run: "b", NoKeeper: 6 * time.Second}, true},
	} {
		c.beat.Node = "n1"
		if l.hear(c.beat, began.Add(c.second*time.Second)); l.impaired("n1") != c.want {
			t.Errorf("after %+v at second %d: got impaired=%t, want %t", c.beat, c.second, !c.want, c.want)
		}
	}
}
