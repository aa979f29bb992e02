package volumes

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/spec"
)

// A run mark is an empty file with a name such as 7.running or 7.stopped, alone in its directory. A stop only renames that file.
// It therefore needs no free space, which matters because a full disk is the usual reason for copying a volume.

// A volume has its mark in two directories, whose names sort before and after data. rsync works in that order. So a current first
// mark shows that rsync began to read the data after the stop, and a current last mark shows that rsync has copied all of it.
const (
	firstMarkDir = "a-mark"
	lastMarkDir  = "z-mark"
)

func runMarkName(m spec.RunMark) string {
	if m.Ended {
		return fmt.Sprintf("%d.stopped", m.Epoch)
	}
	return fmt.Sprintf("%d.running", m.Epoch)
}

// newestOf returns the latest of the given run marks, or the zero mark if there is none. One directory normally holds a single mark. It
// has several only after repeated runs of rsync without --delete.
func newestOf(marks ...spec.RunMark) (newest spec.RunMark) {
	for _, m := range marks {
		if newest.Before(m) {
			newest = m
		}
	}
	return newest
}

// readRunMarks returns no marks for a directory that does not exist. It ignores other files, such as rsync's temporary ones.
func (d disk) readRunMarks(in *folder, name string) (all []spec.RunMark, err error) {
	dir, err := d.open(in, name)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	defer dir.close()

	names, err := dir.names()
	for _, name := range names {
		number, state, _ := strings.Cut(name, ".")
		epoch, err := strconv.ParseUint(number, 10, 64)
		if m := (spec.RunMark{Epoch: epoch, Ended: state == "stopped"}); err == nil && runMarkName(m) == name {
			all = append(all, m)
		}
	}
	return all, err
}

// writeRunMark durably makes m the run mark in the subdirectory name of in. It renames the newest existing mark instead of writing a
// file, so that it also works on a full disk. It creates the directory and the mark only if they are missing. Older marks stay, because
// they are the evidence of a mixed copy (see isMixed).
func (d disk) writeRunMark(in *folder, name string, m spec.RunMark) error {
	all, err := d.readRunMarks(in, name)
	if err != nil {
		return err
	}
	dir, err := d.openOrMake(in, name, 0o755)
	if err != nil {
		return err
	}
	defer dir.close()

	switch newest := newestOf(all...); {
	case len(all) == 0:
		err = d.writeNew(dir, runMarkName(m), nil, 0o644)
	case newest != m:
		err = d.rename(dir, runMarkName(newest), dir, runMarkName(m))
	}
	if err != nil {
		return err
	}
	return d.sync(dir)
}

// markRun sets both run marks of a volume to the start or stop that h records, and sets h.HasMarks, which the caller must save. It
// begins no mark after ctx has ended, because the stop may have been reported by then, and a later mark would outdate a copy that has
// begun since.
func (p *Pool) markRun(ctx context.Context, volumeDir *folder, h *claimRecord) error {
	// Without HasMarks, any existing marks are from before an acceptance, an adoption or a downgrade. They may have any epoch, and
	// would be mistaken for newer marks or for a mixed copy.
	if !h.HasMarks {
		isMarkDir := func(name string) bool { return name == firstMarkDir || name == lastMarkDir }
		if err := p.clear(ctx, volumeDir, isMarkDir); err != nil {
			return err
		}
	}

	// The last mark changes first. Otherwise a power failure between the two would look like an interrupted copy.
	for _, name := range []string{lastMarkDir, firstMarkDir} {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := p.disk.writeRunMark(volumeDir, name, h.mark()); err != nil {
			return err
		}
	}
	h.HasMarks = true
	return nil
}

// isMixed reports whether a volume directory has the files of several passes of a copy, given the marks in one of its two mark
// directories. Repeating rsync without --delete leaves old run marks behind, and with them any files that the member had deleted in
// between. A database that finds an old log beside its newer files can replay it, and lose committed data.
//
// Release 0.9.0 started members on such directories, and kept the old marks. A member that has run there has its only current data
// there, so a refusal would save nothing, and another copy would discard its writes. Unless the claim file rules that case out, old
// marks therefore count only if they must have arrived after the last start: the directory is not the one in which that start took
// place, or it has both marks of that start's epoch.
func (h claimRecord) isMixed(volumeDir *folder, marks []spec.RunMark) bool {
	if len(marks) < 2 {
		return false
	}
	hasStartAndStop := slices.Contains(marks, spec.RunMark{Epoch: h.Epoch}) && slices.Contains(marks, spec.RunMark{Epoch: h.Epoch, Ended: true})
	return h.SingleMarks || h.isCopy(volumeDir) || hasStartAndStop
}

// dropOldMarks durably removes all but the newest run marks of a directory on which a member runs. Every later copy would otherwise
// inherit the old marks, and be refused as mixed although it is exact.
func (p *Pool) dropOldMarks(volumeDir *folder) error {
	for _, name := range []string{firstMarkDir, lastMarkDir} {
		if err := p.disk.keepNewestMark(volumeDir, name); err != nil {
			return err
		}
	}
	return nil
}

func (d disk) keepNewestMark(in *folder, name string) error {
	all, err := d.readRunMarks(in, name)
	if err != nil || len(all) < 2 {
		return err
	}
	dir, err := d.open(in, name)
	if err != nil {
		return err
	}
	defer dir.close()

	newest := newestOf(all...)
	for _, m := range all {
		if m == newest {
			continue
		}
		if err := d.unlink(dir, runMarkName(m)); err != nil {
			return err
		}
	}
	return d.sync(dir)
}
