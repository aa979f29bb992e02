package engine

import (
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/launch"
)

// A stop that was under way during an upgrade can still be extended by EXTEND_TIMEOUT_USEC.
func TestStopIsExtendedAfterUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := bareProcess(t)
		defer p.keeper.quiescer.close()
		p.member.mu.Lock()
		p.foundIn(keeper.Stopping)
		p.main = &mainProc{own: &launch.Child{}} // unknown to the reaper, so no signal is sent
		p.killAt, p.killMax = time.Now().Add(time.Second), time.Now().Add(time.Minute)
		p.grace.set(unix.SIGTERM)
		p.rearm()
		p.extendStop(5 * time.Second)
		p.member.mu.Unlock()

		time.Sleep(4 * time.Second)
		if p.grace.get() == 0 {
			t.Error("the process was killed before the extension was over")
		}
		time.Sleep(2 * time.Second)
		if p.grace.get() != 0 {
			t.Error("the process was not killed after the extension")
		}
	})
}
