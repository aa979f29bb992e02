package engine

import (
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/launch"
)

// PanicOnIllegalMove is called by TestMain, so it also applies to the keepers that tests start from this binary.
func PanicOnIllegalMove() { panicOnIllegalMove = true }

// bareProcess returns a process of a keeper that has opened nothing and runs no loops.
func bareProcess(t *testing.T) *process {
	t.Helper()
	k, err := New(Options{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	k.table = newTable(time.Now())
	k.launch = &launch.Launcher{Reaper: launch.NewReaper(k.task, func() {}, k.log)}
	return k.newProcess(k.member("a"), "main")
}

func TestIllegalMoveIsNoticed(t *testing.T) {
	t.Parallel()
	for _, m := range []move{
		{keeper.Running, keeper.Starting},
		{keeper.Running, keeper.Stopped},
		{keeper.Stopping, keeper.Starting},
		{keeper.Stopped, keeper.Running},
		{keeper.Failed, keeper.Backoff},
	} {
		t.Run(string(m.from+" to "+m.to), func(t *testing.T) {
			p := bareProcess(t)
			p.foundIn(m.from)
			defer func() {
				if recover() == nil {
					t.Error("the illegal transition did not panic")
				}
			}()
			p.become(m.to)
		})
	}
}
