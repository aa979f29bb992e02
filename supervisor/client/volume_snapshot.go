package client

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"supd/supervisor/spec"
)

// SnapshotVolumes begins a snapshot of a stopped set's volumes. The set's status.copy reports the outcome. The result is
// Unchanged if that snapshot is already in progress.
func (c *Client) SnapshotVolumes(ctx context.Context, ns, set string, req SetCopyRequest, o WriteOptions) (*SetCopyBegun, Written, error) {
	k := call{method: http.MethodPost, path: StatefulSets.ObjectPath(ns, set) + "/snapshot", body: req, longer: copyCheckTime}
	return writeObject[SetCopyBegun](ctx, c, k, o)
}

// RestoreVolumes begins to replace a stopped set's volumes with copies of a snapshot. It is otherwise like SnapshotVolumes.
func (c *Client) RestoreVolumes(ctx context.Context, ns, set string, req SetCopyRequest, o WriteOptions) (*SetCopyBegun, Written, error) {
	k := call{method: http.MethodPost, path: StatefulSets.ObjectPath(ns, set) + "/restore", body: req, longer: copyCheckTime}
	return writeObject[SetCopyBegun](ctx, c, k, o)
}

// CancelSetCopy cancels the set's operation in progress, which must be spec.OperationSnapshot or spec.OperationRestore.
func (c *Client) CancelSetCopy(ctx context.Context, ns, set, operation string, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: StatefulSets.ObjectPath(ns, set) + "/cancel-" + seg(operation)}, o, nil)
}

// ReleaseSnapshot releases all volumes of the snapshot that the named volume belongs to, or none. It returns that volume.
func (c *Client) ReleaseSnapshot(ctx context.Context, ns, volume string, req ReleaseRequest, o WriteOptions) (*spec.Volume, Written, error) {
	return writeObject[spec.Volume](ctx, c, call{method: http.MethodPost, path: Volumes.ObjectPath(ns, volume) + "/release-snapshot", body: req}, o)
}

// UndoSnapshotRelease restores all volumes of the snapshot that the named volume belongs to from the trash, or none.
func (c *Client) UndoSnapshotRelease(ctx context.Context, ns, volume string, o WriteOptions) (*spec.Volume, Written, error) {
	return writeObject[spec.Volume](ctx, c, call{method: http.MethodPost, path: Volumes.ObjectPath(ns, volume) + "/undo-release-snapshot"}, o)
}

// States of a VolumeSnapshot.
const (
	SnapshotCopying    = "Copying"
	SnapshotComplete   = "Complete"
	SnapshotIncomplete = "Incomplete" // some of its volumes were released
	SnapshotReleased   = "Released"   // all of its remaining volumes are in the trash
)

// VolumeSnapshot is a snapshot of a set's volumes.
type VolumeSnapshot struct {
	spec.VolumeSnapshotInfo

	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	State     string `json:"state"`
	// Stored are those of its volumes that have not been deleted.
	Stored []spec.Volume `json:"stored"`
}

// VolumeSnapshots lists the snapshots of the volumes that o selects, by namespace and set, the newest first.
func (c *Client) VolumeSnapshots(ctx context.Context, o ReadOptions) ([]VolumeSnapshot, error) {
	volumes, _, err := List[spec.Volume](ctx, c, Volumes, o)
	if err != nil {
		return nil, err
	}

	// Group the volumes by the snapshot that they belong to.
	out, place := []VolumeSnapshot{}, map[string]int{}
	for _, v := range volumes {
		info := v.Status.Snapshot
		if info == nil {
			continue
		}
		i, seen := place[info.ID]
		if !seen {
			i, place[info.ID] = len(out), len(out)
			out = append(out, VolumeSnapshot{VolumeSnapshotInfo: *info, Namespace: v.Metadata.Namespace, Set: v.Spec.Set})
		}
		out[i].Stored = append(out[i].Stored, v)
	}

	for i := range out {
		out[i].State = out[i].state()
	}
	slices.SortStableFunc(out, func(a, b VolumeSnapshot) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Set, b.Set), b.TakenAt.Compare(a.TakenAt))
	})
	return out, nil
}

func (s *VolumeSnapshot) state() string {
	phases := map[string]int{}
	for _, v := range s.Stored {
		phases[v.Status.Phase]++
	}
	switch {
	case phases[spec.VolumeCopying] > 0:
		return SnapshotCopying
	case phases[spec.VolumeSnapshot] == s.Volumes:
		return SnapshotComplete
	case phases[spec.VolumeSnapshot] > 0:
		return SnapshotIncomplete
	}
	return SnapshotReleased
}
