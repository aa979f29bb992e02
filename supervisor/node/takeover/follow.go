package takeover

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"supd/supervisor/node/unitproxy"
	"supd/supervisor/sys/mountinfo"
)

// packageGrace is how long a package's scripts may need an empty directory that they have created.
const packageGrace = time.Minute

// Node is what the cluster knows about this host.
type Node struct {
	// Socket is that of the daemon.
	Socket string
	// Locate returns the directory of a volume, or "" if it is not on this host.
	Locate func(namespace, volume string) string
	// Mounts reports whether a member on this host has a mount at the path.
	Mounts func(path string) bool
}

// FollowAll has systemd update the old paths that do not show their volume. It reports those that could mislead a backup,
// unfinished moves, and units that do not control their member.
func FollowAll(ctx context.Context, dataDir string, node Node) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	records, loadErr := LoadAll(dataDir)
	if len(records) == 0 {
		return loadErr
	}

	mounts, err := hostMounts()
	problems := []error{loadErr, err}
	host := unitproxy.HostOf(node.Socket, dataDir)
	for _, r := range records {
		gate, err := host.Unit(r.Namespace, r.Member()).Gate.Read()
		problems = append(problems, err, r.checkFinished(), r.follow(ctx, node, mounts, gate.Closed), r.checkInControl(ctx, host))
	}
	return errors.Join(problems...)
}

// checkFinished reports an import or an undo whose record has not changed for a minute. The command was probably interrupted, and
// the service stays down until a user repeats it. Testing the command's lock instead could make a new command fail.
func (r *Record) checkFinished() error {
	info, err := os.Stat(r.file)
	if err != nil || r.Phase == Imported || time.Since(info.ModTime()) < time.Minute {
		return ignoreMissing(err)
	}
	return fmt.Errorf("%s has not finished moving, and may be down. If supd import was interrupted, run it again", r.Service())
}

// follow starts the unit that mounts the old paths if they no longer match the volumes, as after a move or a restore. A backup job would
// otherwise read outdated data. The daemon's sandbox cannot change the host's mounts itself.
//
// That unit also removes an old path that a package has created again after the volume left. If such a directory may be in use,
// follow only reports it. During an undo, the command owns the paths, so follow does nothing.
func (r *Record) follow(ctx context.Context, node Node, mounts []mountinfo.Mount, isUnitDown bool) error {
	if r.Phase == Undoing {
		return nil
	}
	if err := r.checkNotReplaced(mounts); err != nil {
		return err
	}
	if err := r.checkStillMounted(mounts); err != nil && isUnitDown {
		return err
	}

	recreated := r.recreatedPaths(node)
	if needsUpdate := r.isOutdated(node, mounts) || (isUnitDown && r.hasLostDisk(mounts)); !needsUpdate {
		if len(recreated) == 0 {
			return nil
		}
		if i := slices.IndexFunc(recreated, mayBeInUse); i >= 0 {
			return fmt.Errorf("%s was created again after its volume left this host, so a backup of it would miss the data. Remove it", recreated[i])
		}
	}
	if err := r.updatePaths(ctx); err != nil {
		return fmt.Errorf("the old data path of %s may be out of date: %w", r.Service(), err)
	}
	return nil
}

// isOutdated reports whether an old path may not show its volume, so that a backup of it would miss the data. That is so if the volume's
// directory has changed, as after a move or a restore, if the path was never mounted, or if a mount at or above either of them has changed.
func (r *Record) isOutdated(node Node, mounts []mountinfo.Mount) bool {
	return slices.ContainsFunc(r.Dirs, func(d *Dir) bool {
		mountsChanged := mounts != nil && d.ShownWith != d.describeMounts(mounts)
		needsMount := r.Phase == Imported && d.IsInVolume()
		mayBeHidden := needsMount && (d.ShownWith == "" || mountsChanged)
		return d.State == Adopted && (d.Data != node.Locate(r.Namespace, r.VolumeName(d)) || mayBeHidden)
	})
}

// hostMounts returns the mounts that a backup job sees. The daemon's sandbox may have others.
func hostMounts() ([]mountinfo.Mount, error) {
	text, err := os.ReadFile("/proc/1/mountinfo")
	if err != nil {
		return nil, fmt.Errorf("cannot check the old data paths of imported services: %w. If /proc has hidepid, add its group to supd.service", err)
	}
	return mountinfo.Parse(string(text)), nil
}

// describeMounts lists the mounts at and above the volume and its old paths. While those stay the same, so does what the paths show.
func (d *Dir) describeMounts(mounts []mountinfo.Mount) (text string) {
	for _, m := range mounts {
		covers := func(path string) bool { return m.Point == "/" || strings.HasPrefix(path+"/", m.Point+"/") }
		if covers(d.Data) || slices.ContainsFunc(d.oldPaths(), covers) {
			text += fmt.Sprintf(mountFormat, m.Device, m.Root, m.Point)
		}
	}
	return text
}

const mountFormat = "%s %q %q\n"

// parseMounts reverses describeMounts.
func parseMounts(text string) (mounts []mountinfo.Mount) {
	for line := range strings.Lines(text) {
		var m mountinfo.Mount
		if _, err := fmt.Sscanf(line, mountFormat, &m.Device, &m.Root, &m.Point); err == nil {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// recreatedPaths returns the old paths that exist although their volume has left this host. A package creates such a directory again,
// and a backup of it would succeed without any data.
func (r *Record) recreatedPaths(node Node) (paths []string) {
	for _, d := range r.Dirs {
		if d.Data != "" {
			continue
		}
		for _, path := range d.oldPaths() {
			if node.Mounts(path) {
				return nil // removing another member's mount point would detach its volume
			}
			if _, err := os.Lstat(path); err == nil {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// mayBeInUse reports whether supd must leave a recreated directory alone. Its files may be a user's data, and an empty but new one may
// still be needed by the package script that has created it. An unreadable directory counts as in use.
func mayBeInUse(dir string) bool {
	info, statErr := os.Lstat(dir)
	entries, readErr := os.ReadDir(dir)
	return statErr != nil || readErr != nil || len(entries) > 0 || time.Since(info.ModTime()).Abs() < packageGrace
}
