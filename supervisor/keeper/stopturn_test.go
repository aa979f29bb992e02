package keeper_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper"
)

func TestStopTurns(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ timeouts, turns, whole string }{
		{"", "", "0s"},
		{"30s", "0s", "30s"},
		{"30s 30s", "0s 15s", "30s"},
		{"30s 30s 30s", "0s 7.5s 15s", "30s"},
		{"10s 5m0s", "0s 2m30s", "5m0s"},
		{"1m0s 10s", "0s 50s", "1m0s"},             // the second process still gets its whole timeout
		{"30s 1s 30s", "0s 15s 15s", "30s"},        // a turn is never earlier than the previous one
		{"0s 0s", "0s 0s", "0s"},                   // both are killed immediately
		{"8s 8s 8s 8s 8s", "0s 1s 2s 3s 4s", "8s"}, // the last process gets half of the timeout
		{"1s 2s 3s 10s", "0s 5s 5s 5s", "10s"},
	} {
		var timeouts []time.Duration
		for f := range strings.FieldsSeq(c.timeouts) {
			d, err := time.ParseDuration(f)
			if err != nil {
				t.Fatal(err)
			}
			timeouts = append(timeouts, d)
		}
		turns, whole := keeper.StopTurns(timeouts)
		if got := strings.Trim(fmt.Sprint(turns), "[]"); got != c.turns || whole.String() != c.whole {
			t.Errorf("timeouts %q: got turns %q within %s, want %q within %s", c.timeouts, got, whole, c.turns, c.whole)
		}
	}
}
