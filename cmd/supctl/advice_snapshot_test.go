package main

import (
	"net/http"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

const (
	stopWeb     = "stop web --wait=false"
	startWeb    = "start web --wait=false"
	snapshotWeb = "volume snapshot web --name before --wait=false"
	restoreWeb  = "volume restore web --snapshot before --confirm web --wait=false"
)

// afterSnapshot returns a running set that has a snapshot, and the data in that snapshot.
func afterSnapshot(t *testing.T, set *spec.StatefulSet) (*operator, map[string]string) {
	t.Helper()
	o := newOperator(t, set)
	o.run(stopWeb, snapshotWeb, startWeb)
	return o, o.served()
}

func TestRestoreAbandonsTheVolumesOfLaterMembers(t *testing.T) {
	t.Parallel()
	for _, lastSize := range []string{"3", "2", "0"} {
		o, data := afterSnapshot(t, webWith(2, "data"))
		o.run("scale web --replicas 3")
		later := o.volume("data-web-2")

		o.wantText(o.run("scale web --replicas "+lastSize, stopWeb, restoreWeb), "does not include data-web-2")
		o.run(startWeb)
		o.wantServed(data)
		o.run("scale web --replicas 3")
		o.wantPhase(later, spec.VolumeAbandoned)
	}
}

func TestRestoreKeepsAVolumeThatWasRetainedBeforeTheSnapshot(t *testing.T) {
	t.Parallel()
	o := newOperator(t, webWith(3, "data"))
	data := o.served()
	o.run("scale web --replicas 2", stopWeb, snapshotWeb, restoreWeb, startWeb, "scale web --replicas 3")
	o.wantServed(data)
}

func TestRestoreBringsBackRemovedMembers(t *testing.T) {
	t.Parallel()
	for retention, phase := range map[string]string{spec.Retain: spec.VolumeAbandoned, spec.Delete: spec.VolumeReleasing} {
		set := webWith(3, "data", "wal")
		set.Spec.VolumeRetention.WhenScaled = retention
		o, data := afterSnapshot(t, set)
		damaged := o.volume("data-web-2")

		o.wantText(o.run("scale web --replicas 1", stopWeb, restoreWeb), "changes replicas from 1 to 3")
		o.run(startWeb)
		o.wantServed(data)
		o.wantPhase(damaged, phase)
		if got := o.volume("data-web-2").PathInMember(); got != damaged.Path {
			t.Errorf("web-2 sees its volume at %s, want %s", got, damaged.Path)
		}
		if o.n.View().MemberNamed(shop, "web-2").Joining {
			t.Error("web-2 joins as a new member, although the restored data of its peers includes it")
		}
	}
}

func TestSnapshotKeepsItsPathInARecreatedSet(t *testing.T) {
	t.Parallel()
	for _, replicas := range []int{2, 1} {
		o, data := afterSnapshot(t, webWith(2, "data"))
		first := o.volume("data-web-1").Path
		o.run("delete sts web --wait=false", "volume release data-web-0", "volume release data-web-1", o.applying(webWith(2, "data")))
		if o.volume("data-web-1").Path == first {
			t.Fatalf("the recreated set has the path %s, want a new one", first)
		}

		o.run(o.applying(webWith(replicas, "data")), stopWeb, restoreWeb, startWeb)
		o.wantServed(data)
		if got := o.volume("data-web-1").PathInMember(); got != first {
			t.Errorf("after a restore at %d replicas, web-1 sees its volume at %s, want %s", replicas, got, first)
		}
	}
}

func TestRestoreReturnsToTheFirstOrdinalOfTheSnapshot(t *testing.T) {
	t.Parallel()
	o, data := afterSnapshot(t, webWith(2, "data"))
	shifted := webWith(2, "data")
	shifted.Spec.Ordinals = &spec.Ordinals{Start: 1}
	o.run(o.applying(shifted), stopWeb, restoreWeb, startWeb)
	o.wantServed(data)
}

func TestRestoreDoesNotGrowASetBeyondItsQuota(t *testing.T) {
	t.Parallel()
	o, _ := afterSnapshot(t, webWith(3, "data"))
	o.run("scale web --replicas 1", stopWeb)
	o.n.Do(&state.PutNamespace{Name: shop, UID: "ns", Spec: spec.NamespaceSpec{Quota: spec.Quota{Members: new(2)}}})
	o.wantText(o.refused(restoreWeb), "quota.members is 2")
}

func TestRestoreEmptiesAVolumeThatWasAddedLater(t *testing.T) {
	t.Parallel()
	o, data := afterSnapshot(t, webWith(1, "data"))
	o.run(o.applying(webWith(1, "data", "wal")), "move web-0 --to node-3")
	later := o.volume("wal-web-0")

	o.run(stopWeb, restoreWeb, startWeb)
	o.wantPhase(later, spec.VolumeAbandoned)
	data["wal-web-0"] = o.volume("wal-web-0").UID
	o.wantServed(data)
}

func TestAdviceRestoresASnapshotOfARenamedVolume(t *testing.T) {
	t.Parallel()
	o, data := afterSnapshot(t, webWith(2, "data"))
	o.run(o.applying(webWith(2, "store"))+" --confirm web", stopWeb)
	later := o.volume("store-web-0")

	o.follow(o.refused(restoreWeb), "rollout undo")
	o.run(restoreWeb, startWeb)
	o.wantServed(data)
	o.wantPhase(later, spec.VolumeAbandoned)
}

func TestAdviceBringsBackAReleasedSnapshot(t *testing.T) {
	t.Parallel()
	o, data := afterSnapshot(t, webWith(3, "data"))
	part := o.n.View().Snapshots(shop, "web")[0].Stored[0].Name()

	o.run(stopWeb, "volume release "+part)
	o.follow(o.refused(restoreWeb), "volume undo-release")
	o.follow(o.follow(o.refused(snapshotWeb), "volume release"), "volume undo-release")
	o.follow(o.run("volume release --snapshot before web", "explain volume/"+part), "volume undo-release")
	o.run(restoreWeb, startWeb)
	o.wantServed(data)
}

func TestASnapshotIsReleasedAndBroughtBackAsAWhole(t *testing.T) {
	t.Parallel()
	o, _ := afterSnapshot(t, webWith(3, "data"))
	parts := o.n.View().Snapshots(shop, "web")[0].Stored
	entry := o.n.View().Index + 1
	o.run("volume release --snapshot before web")
	for _, part := range parts {
		if got := o.volume(part.Name()).Generation; got != entry {
			t.Errorf("entry %d has released %s, want entry %d for all volumes", got, part.Name(), entry)
		}
	}

	// The quota has room for only two of the three volumes.
	o.n.Do(&state.PutNamespace{Name: shop, UID: "ns", Spec: spec.NamespaceSpec{Quota: spec.Quota{Storage: "50Gi"}}})
	o.refused("volume undo-release --snapshot before web")
	for _, part := range parts {
		o.wantPhase(part, spec.VolumeReleasing)
	}
}

func TestASnapshotIsReleasedThroughAnOlderDaemon(t *testing.T) {
	t.Parallel()
	o, _ := afterSnapshot(t, webWith(2, "data"))
	o.addr = serveThrough(t, o.n, func(daemon http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.URL.Path = strings.Replace(r.URL.Path, "release-snapshot", "unknown", 1)
			servertest.Trusting(daemon).ServeHTTP(w, r)
		})
	})

	parts := o.n.View().Snapshots(shop, "web")[0].Stored
	released := o.run("volume release --snapshot before web")
	for _, part := range parts {
		o.wantPhase(part, spec.VolumeReleasing)
	}
	o.follow(released, "volume undo-release")
	for _, part := range parts {
		o.wantPhase(part, spec.VolumeSnapshot)
	}
}
