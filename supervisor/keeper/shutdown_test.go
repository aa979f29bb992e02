package keeper_test

import (
	"testing"

	"supd/supervisor/keeper"
)

func TestWhichExitsAreCleanShutdowns(t *testing.T) {
	shutdown := keeper.OwnShutdown{Statuses: []int{0, 143}}
	for _, c := range []struct {
		exit               keeper.Exit
		wasAnnounced, want bool
	}{
		{exit: keeper.Exit{Code: 143}, want: true},
		{exit: keeper.Exit{Code: -1, Signal: "SIGTERM"}, want: true},
		{exit: keeper.Exit{Code: -1, Signal: "SIGKILL"}, wasAnnounced: true},
		{exit: keeper.Exit{Code: 1}},
		{exit: keeper.Exit{OOMKilled: true}},
		{exit: keeper.Exit{Unknown: true}},
		{exit: keeper.Exit{Unknown: true}, wasAnnounced: true, want: true},
	} {
		if got := shutdown.Matches(c.exit, c.wasAnnounced); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
