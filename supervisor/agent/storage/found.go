package storage

import (
	"context"
	"fmt"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/spec"
	"supd/volumes"
)

// findStrays reports directories with data that this cluster never had a record of: they are left from another cluster,
// they were imported, or the node was forgotten and rejoined. For directories from a lost part of the log, see findUnknown.
func (t *trash) findStrays(ctx context.Context, v *state.View, now time.Time) {
	of := fmt.Sprintln(v.Cluster.ID, v.Cluster.Recovered, t.pool.LastImport(), t.pool.DiskChanges())
	if forgotten := v.Cluster.Forgotten; len(forgotten) > 0 && t.pool.Class() != "" { // the disk may come from that node
		of += " " + forgotten[len(forgotten)-1].ID
	}
	if t.pool.Trouble() != "" {
		t.strayed = "" // search again when the disk is back
		return
	}
	if t.strayed == of || now.Before(t.strayAt) {
		return
	}

	list, err := t.pool.List()
	if err != nil {
		t.strayAt = now.Add(findAgain)
		t.opts.Logger.Warn("failed to scan for unknown volume directories, will retry", "err", err)
		return
	}
	t.strayed = of
	t.reportLost(v, list)

	known, followsDisk := map[string]bool{}, map[string]bool{}
	for vol := range t.opts.Views.View().Volumes("") { // newer than the list
		known[vol.UID] = true
		followsDisk[vol.UID] = vol.StorageClass == t.pool.Class() && v.MayFollowDisk(vol, t.opts.Node)
	}
	if !t.deleteUnfinished(ctx, list, known) {
		t.strayed, t.strayAt = "", now.Add(findAgain)
	}

	var out []state.StrayVolume
	for _, f := range list {
		if followsDisk[f.Marker.UID] && f.Place == volumes.PlaceLive && !f.Incomplete {
			out = append(out, strayOf(f))
			continue
		}

		hasLiveData := f.Used && !f.Abandoned && f.Place == volumes.PlaceLive
		fromLostLog := !f.Foreign && v.Cluster.Recovered != ""
		if !hasLiveData || known[f.Marker.UID] || fromLostLog {
			continue
		}
		t.opts.Logger.Warn("found a volume directory that contains data but is unknown to the cluster",
			"namespace", f.Namespace, "volume", f.Name, "path", f.Path, "cluster", f.Marker.ClusterID)
		out = append(out, strayOf(f))
	}
	t.opts.Reporter.Stray(out)
}

// reportLost reports the volumes that a class lacks, as after the replacement of its disk, and those that have returned. Their
// members may keep running and seem healthy, and supd would say that the sources of their moves are safe to release.
func (t *trash) reportLost(v *state.View, list []volumes.Found) {
	class := t.pool.Class()
	if class == "" {
		return
	}
	lost := failure.Newf(spec.ReasonVolumeMissing,
		`the directory is no longer in storage class %s. If the disk has failed, follow the runbook "Replace a dead disk"`, class)

	present, isMoveTarget := map[string]bool{}, map[string]bool{}
	for _, f := range list {
		present[f.Path] = true
	}
	for source := range v.Volumes("") {
		isMoveTarget[source.MovedTo] = true
	}

	for vol := range v.Volumes("") {
		if vol.Node != t.opts.Node || vol.StorageClass != class || !vol.Made || vol.Phase == spec.VolumeReleasing {
			continue
		}
		dir, err := t.pool.Where(ClaimOf(&v.Cluster, vol))
		exists := err == nil && present[dir.VolumeDir]
		isNeeded := vol.Phase == spec.VolumeBound || isMoveTarget[vol.UID]

		switch {
		case !exists && isNeeded:
			t.opts.Reporter.Volume(volumeReport(vol, state.VolumeTrouble, "", lost))
		case exists && vol.Message == lost.Message:
			t.opts.Reporter.Volume(volumeReport(vol, state.VolumeMade, vol.Path, nil))
		}
	}
}

// deleteUnfinished deletes this cluster's incomplete copies that have no record, as after a recovery of the log. It also
// finishes such a deletion after a crash. It returns false if any of them is left.
func (t *trash) deleteUnfinished(ctx context.Context, list []volumes.Found, known map[string]bool) bool {
	ctx, cancel := context.WithTimeout(ctx, diskTimeout)
	defer cancel()
	all := true

	for _, f := range list {
		if f.Foreign || known[f.Marker.UID] || (!f.Incomplete && f.Place != volumes.PlaceGone) {
			continue
		}
		if t.opts.Copying(f.Marker.UID) {
			all = false
			continue
		}

		var err error
		if f.Place != volumes.PlaceGone {
			err = t.pool.Trash(f.Claim())
		}
		if err == nil {
			err = t.pool.Empty(ctx, f.Claim())
		}
		if err != nil {
			all = false
			t.opts.Logger.Warn("failed to delete an unfinished copy of a volume, will retry",
				"namespace", f.Namespace, "volume", f.Name, "path", f.Path, "err", err)
		}
	}
	return all
}

// mayReport reports whether the log can record a directory in a class. With an older node, the record would lose its class.
func mayReport(v *state.View, class string) bool {
	return class == "" || v.Supports(state.StorageClasses)
}

func strayOf(f volumes.Found) state.StrayVolume {
	m := f.Marker
	return state.StrayVolume{
		Namespace: m.Namespace, Set: m.Set, Template: m.Template, Ordinal: m.Ordinal, UID: m.UID,
		Path: f.Data(), StorageClass: f.Class, Cluster: m.ClusterID, Epoch: f.Epoch, UsedAt: f.UsedAt,
	}
}

// refuseIfStray refuses to create a volume while this node has data under the same name that an operator has neither
// adopted nor abandoned. The log may have had no record of that data when it placed the member.
func (mb *Member) refuseIfStray(c volumes.Claim) error {
	others, err := mb.opts.Pools.Others(c)
	if err != nil || len(others) == 0 {
		return err
	}

	known := map[string]string{} // phases by uid
	for vol := range mb.opts.Views.View().Volumes(c.Namespace) {
		known[vol.UID] = vol.Phase
	}

	for _, f := range others {
		phase, listed := known[f.Marker.UID]
		if listed && phase != spec.VolumeFound {
			continue
		}
		if !listed && mayReport(mb.opts.Views.View(), f.Class) {
			mb.opts.Reporter.Stray([]state.StrayVolume{strayOf(f)})
		}
		name := f.Name + "." + f.UID8
		return failure.Newf(spec.VolumeFound,
			"refusing to start with an empty volume because %s has data for a volume of the same name (last started with epoch %d). "+
				"Either use that data (supctl volume adopt %s) or start without it (supctl volume abandon %s)",
			f.Data(), f.Epoch, name, name)
	}
	return nil
}

// findAgain is the pause after a failed search for directories.
const findAgain = time.Minute

// findUnknown reports, once after each cluster recovery, the directories that were created in the lost part of the log.
// It skips those that no member was ever started on, because they hold no data.
func (t *trash) findUnknown(v *state.View, now time.Time) {
	if v.Cluster.Recovered == "" || t.found == v.Cluster.Recovered || now.Before(t.findAt) {
		return
	}

	list, err := t.pool.List()
	if err != nil {
		t.findAt = now.Add(findAgain)
		t.opts.Logger.Warn("failed to scan for unknown volume directories after cluster recovery, will retry", "err", err)
		return
	}
	t.found = v.Cluster.Recovered

	known := map[string]bool{}
	for vol := range v.Volumes("") {
		known[vol.UID] = true
	}

	var out []state.FoundVolume
	for _, f := range list {
		if !f.Foreign {
			t.opts.Reporter.Epoch(f.Epoch)
		}
		used := f.Epoch > 0 || f.Why != "" || f.Abandoned
		isOwnLiveVolume := !f.Foreign && !f.Incomplete && f.Place == volumes.PlaceLive
		if !isOwnLiveVolume || known[f.Marker.UID] || !used {
			continue
		}
		t.opts.Logger.Warn("found a volume directory that the recovered cluster has no record of", "namespace", f.Namespace, "volume", f.Name, "path", f.Path)
		m := f.Marker
		out = append(out, state.FoundVolume{
			Namespace: m.Namespace, Set: m.Set, Template: m.Template, Ordinal: m.Ordinal, UID: m.UID,
			Path: f.Data(), StorageClass: f.Class, Abandoned: f.Abandoned, Epoch: f.Epoch, UsedAt: f.UsedAt,
		})
	}
	t.opts.Reporter.Found(out)
}
