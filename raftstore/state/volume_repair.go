package state

import (
	"cmp"
	"slices"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// A directory has one record, which its UID identifies, because its name changes. Earlier versions could record a
// directory twice, or leave an adopted one without its claim name. The entry that removes the last such version from the
// cluster repairs those records.

// StrictRecords reports whether all nodes match volume records by UID, can adopt a retained volume, and check a
// definition against retained volumes.
func (v *View) StrictRecords() bool { return v.Supports(StrictVolumeRecords) }

// RecordOf returns the present record of the directory that vol describes, under any name, or nil. vol may come from
// another View.
func (v *View) RecordOf(vol *Volume) *Volume {
	if records := v.recordsOf(vol); len(records) > 0 {
		return records[0]
	}
	return nil
}

// recordsOf returns all records of vol's directory, the one that protects it best first.
func (v *View) recordsOf(vol *Volume) []*Volume {
	named := []*Volume{v.Volume(vol.Namespace, vol.ClaimName()), v.Volume(vol.Namespace, vol.AsideName())}
	records := xslices.Filter(named, func(record *Volume) bool { return record != nil && record.UID == vol.UID })
	slices.SortStableFunc(records, func(a, b *Volume) int { return cmp.Compare(a.deletionStage(), b.deletionStage()) })
	return records
}

// deletionStage grows as a directory gets closer to its deletion.
func (v *Volume) deletionStage() int {
	switch {
	case v.Phase != spec.VolumeReleasing:
		return 0
	case v.Returning():
		return 1
	case v.Recoverable():
		return 2
	}
	return 3
}

// repairVolumes corrects the records that earlier versions have left.
func (t *tx) repairVolumes() {
	for _, vol := range slices.Collect(t.Volumes("")) {
		t.mergeRecords(vol)
	}
	for _, vol := range slices.Collect(t.Volumes("")) {
		if vol = t.RecordOf(vol); vol.Aside {
			t.repairAside(vol)
		}
	}
}

// mergeRecords removes the second record of vol's directory, if it has one. If that record has already taken a needed
// directory to the trash, the record stays until its node has brought the directory back.
func (t *tx) mergeRecords(vol *Volume) {
	records := t.recordsOf(vol)
	if len(records) < 2 {
		return
	}
	kept, duplicate := records[0], records[1]

	wronglyTrashed := duplicate.Phase == spec.VolumeReleasing && duplicate.Trashed && kept.Phase != spec.VolumeReleasing
	if wronglyTrashed && !duplicate.Emptying {
		returning := t.revise(duplicate)
		returning.Undo = true
		t.saveVolume(returning)
		return
	}

	t.deleteVolume(duplicate)
	outcome := "The directory is unchanged"
	if wronglyTrashed {
		outcome = "Node " + kept.Node + " had begun to delete the directory. Any remaining files stay in its trash"
	}
	t.warn(kept.Namespace, "volume/"+kept.Name(), "RecordRepaired",
		"removed %s, which was a second record of this volume's directory. %s", duplicate.Name(), outcome)
	if duplicate.Current() {
		t.restoreClaimName(kept.Namespace, kept.ClaimName())
	}
}

// repairAside corrects a volume that stayed set aside when it was abandoned or adopted.
func (t *tx) repairAside(old *Volume) {
	vol := t.revise(old)
	switch {
	case vol.GivenUp():
		vol.Aside = false
		t.saveVolume(vol)
	case vol.inUse():
		t.moveVolume(vol, spec.VolumeRetained)
		t.warn(vol.Namespace, "volume/"+vol.Name(), "RecordRepaired",
			"this volume was adopted, but member %s never got it. To use it, run: supctl volume adopt %s", vol.Member(), vol.Name())
	case vol.Revived && t.Member(vol.Namespace, vol.Set, vol.Ordinal) == nil:
		t.restoreClaimName(vol.Namespace, vol.ClaimName())
	}
}

// checkSingleRecord refuses to release a directory whose two records have not been merged yet.
func (t *tx) checkSingleRecord(vol *Volume) *spec.Error {
	records := t.recordsOf(vol)
	if len(records) < 2 || !t.StrictRecords() {
		return nil
	}
	return refuse(spec.ReasonVolumeInUse,
		"cannot release volume %s: %s and %s are the same directory. Try again when node %s has restored it from the trash",
		vol.Name(), records[0].Name(), records[1].Name(), vol.Node)
}
