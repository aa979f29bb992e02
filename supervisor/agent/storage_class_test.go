package agent

import (
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/volumes"
)

func TestAMemberOnAFailedDiskServesButIsUnhealthy(t *testing.T) {
	t.Parallel()
	disk := t.TempDir()
	inBubble(t, func(t *testing.T, w *fixture) {
		var hasFailed atomic.Bool
		pools, err := volumes.OpenPools(volumes.Options{
			Dir: filepath.Join(w.dir, "volumes"), Home: w.dir, ClusterID: func() string { return "c1" },
			Fault: func(_, _ string) error { return map[bool]error{true: unix.EIO}[hasFailed.Load()] },
		}, map[string]string{"default": disk})
		if err != nil {
			t.Fatal(err)
		}
		self := func() state.Node {
			n := w.self("")
			n.StorageClasses, n.UnavailableClasses = pools.Classes()
			return n
		}
		defer w.running(func(o *Options) { o.Pools, o.Self = pools, self })()
		settle(time.Second)

		w.put(func(s *spec.StatefulSetSpec, _ *spec.Template) { s.Volumes = []spec.VolumeSpec{{Name: "data"}} }, sleeper("a"))
		w.reserve(1)
		w.start(0)
		for _, fails := range []bool{false, true, false} {
			hasFailed.Store(fails)
			settle(15 * time.Second)
			w.want(0, spec.MemberRunning, true)
			if healthy, _, why := w.View().Healthy(w.member(0)); healthy == fails {
				t.Fatalf("the disk fails: %t: got healthy %t (%s), want %t", fails, healthy, why, !fails)
			}
		}
	})
}
