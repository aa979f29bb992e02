package takeover

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/spec"
	"supd/supervisor/sys/mountinfo"
	"supd/supervisor/sys/systemctl"
	"supd/supervisor/sys/xslices"
)

// The usual restore of a database replaces its data directory. An operator who finds a mount point there unmounts it, renames its parent,
// or mounts the restored disk over it. If supd then mounted the volume again, it would hide the restored files, and the rest of a running
// restore would overwrite the live data. So supd never covers what someone else has put at an old path since it showed the volume.

// CheckNotReplaced is checkNotReplaced for the mounts, and for the start of the unit, whose server would ignore the restored files.
// Mounts that cannot be read prevent neither.
func (r *Record) CheckNotReplaced() error {
	mounts, _ := hostMounts() // FollowAll reports the error
	return r.checkNotReplaced(mounts)
}

// Remount mounts the old paths that lack their volume, once the member has started. The unit's own commands, such as Debian's ExecStartPost for
// MariaDB, would otherwise write into the bare mount point before the daemon has noticed the start.
func (r *Record) Remount(ctx context.Context) error {
	mounts, err := hostMounts()
	if isMounted := r.checkStillMounted(mounts) == nil && !slices.ContainsFunc(r.Dirs, r.wasAway); err != nil || isMounted {
		return err
	}
	return r.updatePaths(ctx)
}

// updatePaths has systemd update the old paths, unless a bare one has received files. The member runs in either case, because it has its
// own mount. A boot and a user start the same unit without this check.
func (r *Record) updatePaths(ctx context.Context) error {
	if err := r.checkNotFilled(); err != nil {
		return err
	}
	_, err := systemctl.Run(ctx, "start", r.mounter())
	return err
}

// wasAway reports whether a volume was not on this host when its old paths were last updated.
func (r *Record) wasAway(d *Dir) bool {
	return r.Phase == Imported && d.ShownWith == ""
}

// hasLostDisk reports whether a volume's disk was unmounted together with its old path, as for a repair. That explains the missing
// mount, so the record must forget it. The path is then mounted as soon as the disk is back, even while the unit is down.
func (r *Record) hasLostDisk(mounts []mountinfo.Mount) bool {
	return mounts != nil && slices.ContainsFunc(r.Dirs, func(d *Dir) bool {
		_, isMounted := topMount(mounts, d.Source)
		return d.ShownWith != "" && !isMounted && !d.IsInVolume()
	})
}

// checkNotReplaced fails if an old path has someone else's files or mount in place of its volume.
func (r *Record) checkNotReplaced(mounts []mountinfo.Mount) error {
	for _, d := range r.Dirs {
		for _, path := range d.pathsWithoutVolume(mounts) {
			if _, isMounted := topMount(mounts, path); isMounted || hasNewFiles(path) {
				return fmt.Errorf("%s was replaced, but the data of %s is still in %s. A restore must replace the files in that directory. "+
					"If you have renamed a parent of %[1]s, unmount the volume there, because deleting that directory would delete the data. "+
					"Move any files or mounts out of %[1]s, and run: systemctl start %[4]s", path, r.Service(), d.Data, spec.ShellWord(r.mounter()))
			}
		}
	}
	return nil
}

// checkStillMounted fails if someone has unmounted an old path. While the unit is down, a restore into that path may be about to begin.
func (r *Record) checkStillMounted(mounts []mountinfo.Mount) error {
	for _, d := range r.Dirs {
		if paths := d.pathsWithoutVolume(mounts); len(paths) > 0 {
			return fmt.Errorf("%s was unmounted, so a backup of it would miss the data of %s, and a restore into it would have no effect. "+
				"Run: systemctl start %s", paths[0], r.Service(), spec.ShellWord(r.mounter()))
		}
	}
	return nil
}

// checkNotFilled fails if an old path has received anything while its volume was away. Even an empty directory may be the first part of a
// restore, and a mount would send the rest into the volume. Only the operator knows when a restore has ended, because it can pause for any time.
func (r *Record) checkNotFilled() error {
	for _, d := range xslices.Filter(r.Dirs, r.wasAway) {
		for _, path := range d.oldPaths() {
			if entries, _ := d.foreignEntries(path); len(entries) > 0 { // ShowPaths reports a path that cannot be read
				return fmt.Errorf("%s has files that are not in the volume, so a backup of it would miss the data of %s. "+
					"A restore into it has no effect. To keep those files as %[1]s.supd-TIME and mount the volume, "+
					"stop any program that writes them, and run: systemctl start %[3]s", path, r.Service(), spec.ShellWord(r.mounter()))
			}
		}
	}
	return nil
}

// pathsWithoutVolume returns the old paths that have shown the volume, and have since lost supd's mount. It omits a path above which a
// disk was mounted, because that explains other contents. Only the disk's mount point counts, since device numbers can change in a boot.
func (d *Dir) pathsWithoutVolume(mounts []mountinfo.Mount) []string {
	if mounts == nil || !d.IsInVolume() {
		return nil
	}
	before := parseMounts(d.ShownWith)

	return xslices.Filter(d.oldPaths(), func(path string) bool {
		isBelowNewDisk := slices.ContainsFunc(mounts, func(m mountinfo.Mount) bool {
			_, isKnown := topMount(before, m.Point)
			return !isKnown && strings.HasPrefix(path, m.Point+"/")
		})
		own, wasMounted := topMount(before, path)
		now, isMounted := topMount(mounts, path)
		showsVolume := isMounted && now.Device == own.Device && sourceName(now) == sourceName(own)
		return wasMounted && !showsVolume && !isBelowNewDisk
	})
}

// topMount returns the mount that a path shows.
func topMount(mounts []mountinfo.Mount, path string) (mountinfo.Mount, bool) {
	for _, m := range slices.Backward(mounts) {
		if m.Point == path {
			return m, true
		}
	}
	return mountinfo.Mount{}, false
}

// sourceName is the name of a mounted directory. Unlike its path, that name survives the rename and the deletion of a volume.
func sourceName(m mountinfo.Mount) string {
	return filepath.Base(strings.TrimSuffix(m.Root, "//deleted"))
}

// hasNewFiles reports whether a bare mount point has received files since supd wrote its note there. Older files were already covered,
// so they must not keep the service from starting after a boot. Neither must the empty directories that systemd-tmpfiles creates.
func hasNewFiles(path string) bool {
	noteChanged, _ := changeTime(filepath.Join(path, noteName)) // without the note, all files are new
	hasNew := false
	_ = filepath.WalkDir(path+string(os.PathSeparator), func(file string, entry fs.DirEntry, err error) error { // the function returns no error
		if err != nil || entry.IsDir() {
			return nil //nolint:nilerr // a missing path has no files
		}
		if changed, exists := changeTime(file); exists && changed.After(noteChanged) {
			hasNew = true
			return fs.SkipAll
		}
		return nil
	})
	return hasNew
}

// changeTime returns a file's ctime, which a restore cannot set to an earlier time.
func changeTime(file string) (_ time.Time, exists bool) {
	var info unix.Stat_t
	if unix.Lstat(file, &info) != nil {
		return time.Time{}, false
	}
	return time.Unix(info.Ctim.Unix()), true
}
