package render

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// maxLinks bounds the symbolic links in one path, as the kernel does.
const maxLinks = 40

// resolveFixed resolves an absolute path, whose target need not exist. It fails if any user other than root or the
// daemon's could redirect the path. The result therefore still holds when the keeper opens the path at any restart.
func resolveFixed(path string) (string, error) {
	at, rest := "/", strings.Split(path, "/")
	links := 0
	for len(rest) > 0 {
		next := filepath.Join(at, rest[0])
		rest = rest[1:]
		if next == at {
			continue
		}

		dir, err := os.Lstat(at)
		if err != nil {
			return "", err
		}
		entry, err := os.Lstat(next)
		missing := errors.Is(err, fs.ErrNotExist)
		if err != nil && !missing {
			return "", err
		}

		// In a sticky directory such as /tmp, other users cannot replace an entry that root or the daemon owns.
		pinned := dir.Mode()&fs.ModeSticky != 0 && !missing && ownedByUs(entry)
		othersMayWrite := dir.Mode()&0o022 != 0
		if !ownedByUs(dir) || (othersMayWrite && !pinned) {
			return "", fmt.Errorf("%s is writable by users other than root, who could place a symbolic link there. "+
				"Use a path in which every directory is writable only by root", at)
		}

		if missing {
			return filepath.Join(append([]string{next}, rest...)...), nil
		}
		if entry.Mode()&fs.ModeSymlink == 0 {
			at = next
			continue
		}

		if links++; links > maxLinks {
			return "", syscall.ELOOP
		}
		to, err := os.Readlink(next)
		if err != nil {
			return "", err
		}
		rest = append(strings.Split(to, "/"), rest...)
		if filepath.IsAbs(to) {
			at = "/"
		}
	}
	return at, nil
}

func ownedByUs(info fs.FileInfo) bool {
	st, ok := info.Sys().(*syscall.Stat_t)
	return ok && (st.Uid == 0 || int(st.Uid) == os.Geteuid())
}

// existingPart splits an absolute path into what exists, with its links resolved, and the rest. It also follows a link
// whose target is missing, as the keeper does when it creates a mount point.
func existingPart(path string) (there, rest string, err error) {
	path = filepath.Clean(path)
	for links := 0; links <= maxLinks; {
		if there, err = filepath.EvalSymlinks(path); !errors.Is(err, fs.ErrNotExist) {
			return there, rest, err
		}

		to, err := os.Readlink(path)
		if err != nil { // path is missing, and is not a link to something missing
			path, rest = filepath.Dir(path), filepath.Join(filepath.Base(path), rest)
			continue
		}

		dir := "/"
		if !filepath.IsAbs(to) {
			if dir, err = filepath.EvalSymlinks(filepath.Dir(path)); err != nil {
				return "", "", err
			}
		}
		path, links = filepath.Join(dir, to), links+1
	}
	return "", "", syscall.ELOOP
}

// openToAll reports whether every user may enter a directory, whose path has no links.
func openToAll(dir string) bool {
	info, err := os.Stat(dir)
	return err == nil && info.Mode()&0o001 != 0 && (dir == "/" || openToAll(filepath.Dir(dir)))
}
