package volumes

import (
	"context"
	"fmt"
	"path/filepath"
	"sort"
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

// parseRunMark rejects any other name, such as that of rsync's temporary file.
func parseRunMark(name string) (m spec.RunMark, isMark bool) {
	number, state, _ := strings.Cut(name, ".")
	epoch, err := strconv.ParseUint(number, 10, 64)
	m = spec.RunMark{Epoch: epoch, Ended: state == "stopped"}
	return m, err == nil && runMarkName(m) == name
}

// runMarks are the marks in one directory, oldest first. Only a copy that was made in several passes has more than one.
type runMarks []spec.RunMark

// newest returns the zero mark if there is none.
func (all runMarks) newest() spec.RunMark {
	if len(all) == 0 {
		return spec.RunMark{}
	}
	return all[len(all)-1]
}

// readRunMarks returns no marks for a directory that does not exist.
func (d disk) readRunMarks(in *folder, name string) (all runMarks, err error) {
	dir, err := d.open(in, name)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	defer dir.close()

	names, err := dir.names()
	for _, name := range names {
		if m, isMark := parseRunMark(name); isMark {
			all = append(all, m)
		}
	}
	sort.Slice(all, func(i, j int) bool { return all[i].Before(all[j]) })
	return all, err
}

// writeRunMark durably renames the newest mark in a directory. It creates the directory and the mark if they are missing.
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

	switch {
	case len(all) == 0:
		err = d.writeNew(dir, runMarkName(m), nil, 0o644)
	case all.newest() != m:
		err = d.rename(dir, runMarkName(all.newest()), dir, runMarkName(m))
	}
	if err != nil {
		return err
	}
	return d.sync(dir)
}

// markRun makes both marks of a volume agree with h, which the caller saves afterward. It begins no mark after ctx has ended.
func (p *Pool) markRun(ctx context.Context, volumeDir *folder, h *claimRecord) error {
	// Marks that the claim does not vouch for are from before an acceptance, an adoption or a downgrade, and may have any epoch.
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

// WhyMixed explains that a volume's directory has the files of several passes of a copy, or returns "". Such a directory is
// not refused, because supd cannot tell whether the member has deleted any file between the passes.
func (p *Pool) WhyMixed(c Claim) (why string, err error) {
	defer setOp("read the marks of volume "+c.Name, &err)
	volumeDir, err := p.openUnlocked(c)
	if err != nil {
		return "", err
	}
	defer volumeDir.close()
	all, err := p.disk.readRunMarks(volumeDir, lastMarkDir)
	if len(all) <= 1 {
		return "", err
	}

	why = volumeDir.path + " has the files of more than one copy, as after rsync without --delete. " +
		"It may contain files that the member had deleted, and a database can lose data by reading them. " +
		"Before the member starts, copy the original directory again with rsync --delete. If you have checked the data instead, run: rm"
	for _, earlier := range all[:len(all)-1] {
		why += " " + filepath.Join(volumeDir.path, lastMarkDir, runMarkName(earlier))
	}
	return why, nil
}
