package takeover

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"
)

// packageGrace is how long a package's scripts may need an empty directory that they have created.
const packageGrace = time.Minute

// Node is what the cluster knows about this host.
type Node struct {
	// Locate returns the directory of a volume, or "" if it is not on this host.
	Locate func(namespace, volume string) string
	// Mounts reports whether a member on this host has a mount at the path.
	Mounts func(path string) bool
}

// FollowAll has systemd update the old paths that do not show their volume. It reports those that could mislead a backup,
// and unfinished moves.
func FollowAll(ctx context.Context, dataDir string, node Node) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	files, err := fs.Glob(os.DirFS(recordsDir(dataDir)), "*.json")
	problems := []error{err}
	for _, file := range files {
		r, err := Load(dataDir, strings.TrimSuffix(file, ".json"))
		if err == nil {
			err = errors.Join(r.checkFinished(), r.follow(ctx, node))
		}
		problems = append(problems, err)
	}
	return errors.Join(problems...)
}

// checkFinished reports a move that has made no progress for a minute. Testing the lock instead could make a command fail.
func (r *Record) checkFinished() error {
	info, err := os.Stat(r.file)
	if err != nil || r.Phase == Imported || time.Since(info.ModTime()) < time.Minute {
		return ignoreMissing(err)
	}
	return fmt.Errorf("%s has not finished moving, and may be down. If supd import was interrupted, run it again", r.Service())
}

func (r *Record) follow(ctx context.Context, node Node) error {
	if r.Phase == Undoing {
		return nil
	}
	recreated := r.recreatedPaths(node)
	if !r.isOutdated(node) {
		if len(recreated) == 0 {
			return nil
		}
		if i := slices.IndexFunc(recreated, mayBeInUse); i >= 0 {
			return fmt.Errorf("%s was created again after its volume left this host, so a backup of it would miss the data. Remove it", recreated[i])
		}
	}
	if _, err := Systemctl(ctx, "start", r.mounter()); err != nil {
		return fmt.Errorf("the old data path of %s may be out of date: %w", r.Service(), err)
	}
	return nil
}

func (r *Record) isOutdated(node Node) bool {
	return slices.ContainsFunc(r.Dirs, func(d *Dir) bool {
		diskCameLate := r.Phase == Imported && d.IsInVolume() && !d.Shown
		return d.State == Adopted && (d.Data != node.Locate(r.Namespace, r.VolumeName(d)) || diskCameLate)
	})
}

// recreatedPaths returns the old paths that exist although their volume has left.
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

func mayBeInUse(dir string) bool {
	info, statErr := os.Lstat(dir)
	entries, readErr := os.ReadDir(dir)
	return statErr != nil || readErr != nil || len(entries) > 0 || time.Since(info.ModTime()).Abs() < packageGrace
}
