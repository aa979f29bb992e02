package keeper

import (
	"context"
	"sync"
	"time"
)

// slotTime is how long work may keep its slot, so that a member on a hung disk does not block the others.
const slotTime = 2 * time.Second

// Slots limit how many members are worked on concurrently. Each costs memory and a keeper thread, and more would only
// wait for the same disk and the same kernel locks.
type Slots chan struct{}

// Take waits for a slot, or until ctx ends. The caller must call done.
func (s Slots) Take(ctx context.Context) (done func()) {
	select {
	case s <- struct{}{}:
	case <-ctx.Done():
		return func() {}
	}
	end := sync.OnceFunc(func() { <-s })
	late := time.AfterFunc(slotTime, end)
	return func() {
		late.Stop()
		end()
	}
}
