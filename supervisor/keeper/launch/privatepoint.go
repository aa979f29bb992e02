package launch

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// A missing mount point is normally created on the host. A private one exists only in the program's mount namespace,
// inside a mirror of its directory. A mount point is private if creating it would intrude on others (see
// Exec.Confined), or if another member's mount point of the other kind is in its way.

// place is the existing part of a path, with links resolved.
type place struct {
	dir    string        // the deepest directory that exists on the way
	name   string        // the entry of dir at which the path ends or breaks off
	below  []string      // the rest of the path
	dirs   []unix.Stat_t // the directories on the way; dir is the last
	acl    []byte        // the access control list of dir, if it has one
	exists bool          // dir has an entry of that name
	isDir  bool          // that entry is a directory
}

func (p place) entry() string { return filepath.Join(p.dir, p.name) }

func (p place) path() string { return filepath.Join(p.entry(), filepath.Join(p.below...)) }

// fits reports whether a directory, or else a file, can be mounted at the place as it is.
func (p place) fits(dir bool) bool { return p.exists && len(p.below) == 0 && p.isDir == dir }

// locate finds the place of an absolute path. It follows the links that openTarget follows. self returns the path of a
// descriptor in /proc, which differs inside a mount namespace.
func locate(path string, self func(fd int) string) (place, error) {
	p := place{dir: "/"}
	var failed error
	w := walk{path: path, rest: strings.Split(path, "/")}
	w.visit = func(dir int, name string) {
		var st unix.Stat_t
		if err := unix.Fstat(dir, &st); err != nil {
			failed = err
		} else if st.Mode&unix.S_IFMT == unix.S_IFDIR { // otherwise the previous name is in the way
			p.acl, err = readACL(self(dir))
			failed = errors.Join(failed, err)
			p.dir, err = os.Readlink(self(dir))
			p.name = name
			p.below = slices.Clone(w.rest)
			p.dirs = append(p.dirs, st)
			failed = errors.Join(failed, err)
		}
	}

	fd, err := w.run(nil)
	switch {
	case err == nil:
		p.exists = true
		p.below = nil
		p.isDir, err = isDirectory(fd)
		unix.Close(fd)
	case errors.Is(err, unix.ENOTDIR):
		p.exists = true
		err = nil
	case errors.Is(err, unix.ENOENT):
		err = nil
	}
	if err := errors.Join(err, failed); err != nil {
		return p, &os.PathError{Op: "create mount point", Path: path, Err: err}
	}
	return p, nil
}

// needsPrivatePoint reports whether the mount point for a directory, or else a file, must be private. It fails if
// something is in the way that may not be hidden.
func needsPrivatePoint(e *Exec, p place, dir bool, self func(fd int) string) (bool, error) {
	switch {
	case p.fits(dir) || len(p.dirs) == 0:
		return false, nil
	case !p.exists:
		return e.Confined && intrudes(identityOf(e), p, resolveAll(e.ForeignPaths, self)), nil
	}
	ours := isMountPoint(p.entry())
	if ours && !identityOf(e).mayCreateIn(p.dirs[len(p.dirs)-1], p.acl) { // a mirror is read-only
		return true, nil
	}
	return false, pointConflict(p, dir, ours)
}

// intrudes reports whether creating a missing mount point on the host would put it into one of the foreign paths or
// another user's directory, where the user could not create it either.
func intrudes(user identity, p place, foreign []string) bool {
	if user.uid == 0 || user.mayCreateIn(p.dirs[len(p.dirs)-1], p.acl) {
		return false
	}
	path := p.path()
	return slices.ContainsFunc(p.dirs, func(st unix.Stat_t) bool { return st.Uid != 0 && st.Uid != user.uid }) ||
		slices.ContainsFunc(foreign, func(f string) bool { return covers(f, path) || covers(path, f) })
}

// resolveAll returns the paths, and also where their links lead.
func resolveAll(paths []string, self func(fd int) string) (all []string) {
	for _, path := range paths {
		all = append(all, filepath.Clean(path))
		if p, err := locate(path, self); err == nil { // a path with another user's link cannot be a hostPath
			all = append(all, p.path())
		}
	}
	return all
}

// mayCreateIn reports whether a directory's mode and access control list let w create entries. Root counts as any
// other user.
func (w identity) mayCreateIn(dir unix.Stat_t, acl []byte) bool {
	switch {
	case w.uid == 0:
	case dir.Uid == w.uid:
		return dir.Mode&0o200 != 0
	case len(acl) > 0 && dir.Mode&0o070 != 0: // Linux ignores a list whose mask is empty
		return w.mayWriteByACL(dir, acl)
	case w.inGroup(dir.Gid):
		return dir.Mode&0o020 != 0
	}
	return dir.Mode&0o002 != 0
}

// pointConflict explains why a directory, or else a file, cannot be mounted at a place.
func pointConflict(p place, dir, ours bool) error {
	is := "a file"
	needs := "a directory"
	errno := unix.ENOTDIR
	if p.isDir && !dir {
		is = "a directory"
		needs = "a file"
		errno = unix.EISDIR
	}
	if ours {
		is += " that supd created as a mount point for another member"
	}
	return fmt.Errorf("cannot mount on %s: %s must be %s, but on this node it is %s. Choose another path for the mount (%w)",
		p.path(), p.entry(), needs, is, errno)
}

// outermost returns the mounts that are not below another mount. The others have their mount points inside that mount.
func outermost(steps []mountNSStep) (found []mountNSStep) {
	for i, s := range steps {
		if s.mount != nil && !slices.ContainsFunc(steps[:i], func(o mountNSStep) bool { return o.mount != nil && covers(o.path, s.path) }) {
			found = append(found, s)
		}
	}
	return found
}

// planMirrors returns the directories that need a mirror for the mounts, each with the entries that it must leave out.
func planMirrors(e *Exec, mounts []mountNSStep) (map[string][]string, error) {
	mirrors := map[string][]string{}
	var reachable []mountNSStep
	for _, s := range mounts {
		if gap := s.diskGap(); gap != "" {
			mirrors[filepath.Dir(gap)] = append(mirrors[filepath.Dir(gap)], filepath.Base(gap))
			continue
		}
		reachable = append(reachable, s)

		dir, err := isDirectory(s.tree)
		if err != nil {
			return nil, err
		}
		if hasPoint(s.path, dir) {
			continue
		}
		p, err := locate(s.path, MountNSFDPath)
		if err != nil {
			return nil, err
		}
		private, err := needsPrivatePoint(e, p, dir, MountNSFDPath)
		if err != nil {
			return nil, err
		}
		if private {
			mirrors[p.dir] = append(mirrors[p.dir], p.name)
		}
	}
	if len(mirrors) == 0 {
		return nil, nil
	}

	// The other mount points in a mirror become private too. If the host removed one, it could not be restored there.
	for _, s := range reachable {
		p, err := locate(s.path, MountNSFDPath)
		if err != nil {
			return nil, err
		}
		if mirrors[p.dir] != nil {
			mirrors[p.dir] = append(mirrors[p.dir], p.name)
		}
	}
	return mirrors, nil
}

// diskGap returns the first directory on the way to a mount point on a data disk that is missing or unreadable, or "".
// Nothing may be created in the place of a missing disk, and a dead one must not stop the members of other disks.
func (s mountNSStep) diskGap() (gap string) {
	if !s.mount.OnDataDisk {
		return ""
	}
	if _, err := os.Stat(s.path); err == nil {
		return ""
	}

	for gap = s.path; filepath.Dir(gap) != "/"; gap = filepath.Dir(gap) {
		if _, err := os.ReadDir(filepath.Dir(gap)); err == nil {
			break
		}
	}
	return gap
}

// hasPoint reports whether there is a directory, or else a file, to mount on.
func hasPoint(path string, dir bool) bool {
	fd, err := openTarget(path, nil)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	is, err := isDirectory(fd)
	return err == nil && is == dir
}

// makePrivatePoints mounts the mirrors, creates all mount points that are missing, and makes the mirrors read-only. It
// runs in the mount namespace.
func makePrivatePoints(mirrors map[string][]string, mounts []mountNSStep) (err error) {
	var made []int
	defer func() {
		for _, fd := range made {
			err = errors.Join(err, sealMirror(fd))
			unix.Close(fd)
		}
	}()
	for _, dir := range slices.Sorted(maps.Keys(mirrors)) { // parents first
		fd, err := mountMirror(dir, mirrors[dir])
		if err != nil {
			return &os.PathError{Op: "create a private mount point in", Path: dir, Err: err}
		}
		made = append(made, fd)
	}
	return makePoints(mounts)
}
