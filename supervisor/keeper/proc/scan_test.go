package proc

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

func TestScanSeesAllBeforeTheCall(t *testing.T) {
	t.Parallel()
	var scan Scan[int64]
	var world atomic.Int64
	var callers sync.WaitGroup
	for range 1000 {
		callers.Go(func() {
			want := world.Add(1)
			got, err := scan.Do(func() (int64, error) {
				defer runtime.Gosched()
				return world.Load(), nil
			})
			if err != nil || got < want {
				t.Errorf("after change %d, the scan has seen only change %d: %v", want, got, err)
			}
		})
	}
	callers.Wait()
}
