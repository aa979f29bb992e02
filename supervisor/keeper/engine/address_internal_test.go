package engine

import (
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/guard"
)

func TestFencedInitStepDoesNotClaimItsAddress(t *testing.T) {
	t.Parallel()
	now := time.Hour
	l := &lease{clock: func() time.Duration { return now }, runs: map[*runFence]struct{}{}}
	if err := l.term.renew(now, now+time.Minute, time.Minute); err != nil {
		t.Fatal(err)
	}
	fence, err := l.joinRun(&keeper.Run{Epoch: 1}, guard.Target{})
	if err != nil {
		t.Fatal(err)
	}
	owner := linkOwner{&Keeper{lease: l, members: map[string]*member{"db-0": {net: memberNetwork{runs: []*runFence{fence}}}}}}
	end := owner.LeaseEnd()
	if !owner.MayClaim("db-0") {
		t.Error("MayClaim is false while the lease is valid, want true")
	}
	now += time.Hour
	if owner.LeaseEnd() == end {
		t.Error("LeaseEnd has not changed at the end of the lease")
	}
	if owner.MayClaim("db-0") {
		t.Error("MayClaim is true after the lease has expired, want false")
	}
	l.leaveRun(fence)
	if owner.MayClaim("db-0") {
		t.Error("MayClaim is true while the address lingers after the fenced step, want false")
	}
}
