package agent

import (
	"os"
	"testing"
	"time"

	"supd/volumes"
)

// After a recovery, the log has no record of the copies that were in progress.
func TestUnfinishedCopyWithoutARecordIsDeleted(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		dirs := map[string]string{}
		end := w.running(func(o *Options) {
			for uid, cluster := range map[string]string{"unfinished": "c1", "complete": "c1", "foreign": "c2"} {
				c := volumes.Claim{ClusterID: cluster, Namespace: "default", Set: "web", Template: "data", Name: "data-web-0", UID: uid}
				dir, _, err := o.Pools.For(c).BeginCopy(t.Context(), c, volumes.Pass{})
				if err == nil && uid == "complete" {
					err = o.Pools.For(c).FinishCopy(c, 0, volumes.History{})
				}
				if err != nil {
					t.Fatal(err)
				}
				dirs[uid] = dir.VolumeDir
			}
		})
		defer end()
		settle(2 * time.Second)
		for uid, dir := range dirs {
			if _, err := os.Stat(dir); os.IsNotExist(err) != (uid == "unfinished") {
				t.Errorf("the %s copy: got Stat error %v, want only the unfinished copy deleted", uid, err)
			}
		}
		for vol := range w.View().Volumes("") {
			t.Errorf("%s was reported", vol.Name())
		}
	})
}
