package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"supd/supervisor/agent/render"
	"supd/supervisor/spec"
)

// A built-in Program checks its server's locations only after the start has emptied the scratch directories. The agent
// therefore moves the previous directories to kept/NUMBER, and deletes them when the check has passed. It never deletes
// directories that hold a path from builtin.ProtectedFile, or data that no check has seen (see unchecked.go).

const (
	// scratchDirs is the parent of the scratch directories, in the run directory and in a kept start.
	scratchDirs = "scratch"
	// privateDirs is the parent of the private /tmp and /var/tmp, in the same places.
	privateDirs = "private"
	// unusedMarker is a file in scratchDirs. It means that no server has run unless there is a builtin.CheckedFile.
	unusedMarker = ".guarded"
	// neededPrefix and a process's name form a file in a kept start. It has the protected paths that exist there.
	neededPrefix = "needed."
	// minFreeToKeep is the free space below which only protected data is kept, so that a restart can still free a full disk.
	minFreeToKeep = 16 << 20
)

// keptStart holds the scratch directories and the private /tmp of one earlier start.
type keptStart struct {
	dir string
	// data is the first protected path that exists in dir, or "".
	data string
}

func isAbsent(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) }

// keepScratch sets the directories of the previous start aside, if they may hold a server's data.
func (mb *Member) keepScratch() error {
	if err := mb.ReleaseKept(false); err != nil {
		return err
	}
	mb.saving.Lock()
	defer mb.saving.Unlock()

	if err := mb.setAside(mb.guarded()); err != nil {
		return fmt.Errorf("cannot keep the directories of the previous start: %w", err)
	}
	return nil
}

// markUnused marks the new scratch directories, so that a series of failed starts does not keep each of them.
func (mb *Member) markUnused() error {
	if mb.guarded() {
		return os.WriteFile(mb.renderer.Scratch(unusedMarker), nil, 0o600)
	}
	return os.RemoveAll(mb.renderer.Scratch(unusedMarker))
}

// worthKeeping reports whether the current directories hold protected data, or must wait for the next start's check.
func (mb *Member) worthKeeping(checkFollows bool) (bool, error) {
	checked, checkedErr := passedChecks(mb.renderer.Dir())
	protected, protectedErr := protectedPaths(mb.renderer.Dir())
	var disk unix.Statfs_t
	if err := errors.Join(checkedErr, protectedErr, unix.Statfs(mb.renderer.Dir(), &disk)); err != nil {
		return false, err
	}

	if len(checked) == 0 && !render.IsMissing(mb.renderer.Scratch(unusedMarker)) {
		return false, nil
	}
	for _, lines := range protected {
		if len(linesWithData(mb.renderer.Dir(), lines)) > 0 {
			return true, nil
		}
	}
	diskFull := disk.Bavail*uint64(disk.Bsize) < minFreeToKeep
	return checkFollows && (len(checked) == 0 || !diskFull), nil
}

// setAside moves the current directories into a new kept start, if they are worth keeping.
func (mb *Member) setAside(checkFollows bool) error {
	scratch, err := os.Lstat(mb.renderer.Scratch(spec.ProgramScratch))
	if isAbsent(err) {
		return nil
	} else if err != nil {
		return err
	}
	starts, err := mb.keptStarts()
	if err != nil {
		return err
	}
	unchecked, err := uncheckedData(mb.renderer)
	if err != nil {
		return err
	}
	keep, err := mb.worthKeeping(checkFollows)
	if keep = keep || len(unchecked) > 0; err != nil || !keep {
		return err
	}

	newest := 0
	if len(starts) > 0 {
		if newest, err = strconv.Atoi(filepath.Base(starts[0].dir)); err != nil {
			return err
		}
	}
	dir := filepath.Join(mb.renderer.KeptDir(), fmt.Sprintf("%06d", newest+1))
	if err := cmp.Or(render.MakeDir(mb.renderer.KeptDir(), 0o755), render.MakeDir(dir, 0o755)); err != nil {
		return err
	}

	for process, lines := range unchecked {
		if err := writeNeeded(dir, neededPrefix+process, lines); err != nil {
			return err
		}
	}

	// The scratch directories move last, so that the next attempt continues after a crash. The member gets its /tmp,
	// because no mount leads there any more.
	if owner, ok := scratch.Sys().(*syscall.Stat_t); ok && !render.IsMissing(mb.renderer.TmpDir()) {
		if err := os.Lchown(mb.renderer.TmpDir(), int(owner.Uid), int(owner.Gid)); err != nil {
			return err
		}
		if err := os.Rename(mb.renderer.TmpDir(), filepath.Join(dir, privateDirs)); err != nil {
			return err
		}
	}
	if err := os.Rename(mb.renderer.Scratch(""), filepath.Join(dir, scratchDirs)); err != nil {
		return err
	}

	_, err = mb.keptStarts() // the scripts read the lists that it writes
	return errors.Join(err, syncPaths(dir, mb.renderer.KeptDir(), mb.renderer.Dir()))
}

// keptStarts returns the kept starts, newest first, and updates their lists of needed paths. A start protects paths in
// its own directories and in all earlier ones.
func (mb *Member) keptStarts() ([]keptStart, error) {
	entries, err := os.ReadDir(mb.renderer.KeptDir())
	if err != nil && !isAbsent(err) {
		return nil, err
	}
	if len(entries) == 0 {
		return nil, nil
	}
	protected, err := protectedPaths(mb.renderer.Dir())
	if err != nil {
		return nil, err
	}

	var starts []keptStart
	for _, entry := range slices.Backward(entries) {
		if !entry.IsDir() || strings.Trim(entry.Name(), "0123456789") != "" {
			continue
		}
		start := keptStart{dir: filepath.Join(mb.renderer.KeptDir(), entry.Name())}
		own, err := protectedPaths(start.dir)
		if err != nil {
			return nil, err
		}
		for process, lines := range own {
			protected[process] += "\n" + lines
		}
		if start.data, err = updateNeeded(start.dir, protected); err != nil {
			return nil, err
		}
		starts = append(starts, start)
	}
	return starts, nil
}

// updateNeeded adds protected paths to the lists of a kept start, and drops those without data. It returns the first path.
func updateNeeded(dir string, protected map[string]string) (first string, err error) {
	lists, err := fs.Glob(os.DirFS(dir), neededPrefix+"*")
	if err != nil {
		return "", err
	}
	for _, process := range slices.Sorted(maps.Keys(protected)) {
		lists = append(lists, neededPrefix+process)
	}
	slices.Sort(lists)

	for _, list := range slices.Compact(lists) {
		before, err := os.ReadFile(filepath.Join(dir, list))
		if err != nil && !isAbsent(err) {
			return "", err
		}
		lines := linesWithData(dir, string(before)+"\n"+protected[strings.TrimPrefix(list, neededPrefix)])
		if len(lines) > 0 {
			first = cmp.Or(first, filepath.Join(dir, pathOfLine(lines[0])))
		}

		if now := strings.Join(lines, "\n"); now != string(before) {
			if err := writeNeeded(dir, list, now); err != nil {
				return "", err
			}
		}
	}
	return first, nil
}

// writeNeeded durably replaces one list of a kept start.
func writeNeeded(dir, list, lines string) error {
	file := render.File{Base: dir, Rel: list, Content: []byte(lines), Mode: 0o644, UID: -1, GID: -1}
	return cmp.Or(file.Write(), syncPaths(filepath.Join(dir, list), dir))
}

// pathOfLine returns the path relative to the run directory from a line of a builtin.ProtectedFile.
func pathOfLine(line string) string {
	path, _, _ := strings.Cut(line, "\t")
	return path
}

// linesWithData returns those lines of a builtin.ProtectedFile whose paths hold data in dir.
func linesWithData(dir, text string) []string {
	lines := slices.Compact(slices.Sorted(strings.SplitSeq(text, "\n")))
	return slices.DeleteFunc(lines, func(line string) bool {
		path := pathOfLine(line)
		return !filepath.IsLocal(path) || !holdsData(dir, path)
	})
}

// holdsData reports whether a path in dir is anything other than missing or an empty directory. In doubt, it is.
func holdsData(dir, path string) bool {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return !isAbsent(err)
	}
	defer root.Close()

	if info, err := root.Lstat(path); err != nil || !info.IsDir() {
		return !isAbsent(err)
	}
	entries, err := root.OpenFile(path, unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return true
	}
	defer entries.Close()
	_, err = entries.Readdirnames(1)
	return !errors.Is(err, io.EOF)
}

// ReleaseKept deletes the kept starts without protected data, once the current start has passed the check. Unless the
// member is ready, every process that ran a server in a kept start must have passed.
func (mb *Member) ReleaseKept(ready bool) error {
	if render.IsMissing(mb.renderer.KeptDir()) {
		return nil
	}
	mb.saving.Lock()
	defer mb.saving.Unlock()

	// The scripts protect paths before they pass, so the results are read in the opposite order.
	passed, passedErr := passedChecks(mb.renderer.Dir())
	starts, keptErr := mb.keptStarts()
	if err := errors.Join(passedErr, keptErr); err != nil || len(passed) == 0 {
		return err
	}

	for _, start := range starts {
		awaited, err := passedChecks(start.dir)
		if err != nil {
			return err
		}
		serversKnown := len(awaited) > 0 || len(mb.part.Template.Processes) == 1
		for process := range passed {
			delete(awaited, process)
		}
		allPassed := ready || (serversKnown && len(awaited) == 0)
		if start.data != "" || !allPassed {
			continue
		}
		if err := mb.discard(start.dir); err != nil {
			return err
		}
	}
	return nil
}

// removeRunDir removes the run directory, except for protected data. The member finds that again if it returns.
func (mb *Member) removeRunDir() error {
	mb.saving.Lock()
	defer mb.saving.Unlock()

	if err := mb.setAside(false); err != nil {
		return err
	}
	starts, err := mb.keptStarts()
	if err != nil {
		return err
	}
	needed := slices.IndexFunc(starts, func(start keptStart) bool { return start.data != "" })
	if needed < 0 {
		return removeVia(render.RunDir(mb.opts.DataDir), mb.renderer.Dir())
	}

	mb.opts.Logger.Warn("keeping data that a removed member stored outside its volumes. Delete it if it is no longer needed",
		"member", mb.part.Key.String(), "path", starts[needed].data)
	entries, err := os.ReadDir(mb.renderer.Dir())
	for _, entry := range entries {
		if path := filepath.Join(mb.renderer.Dir(), entry.Name()); path != mb.renderer.KeptDir() {
			err = errors.Join(err, mb.discard(path))
		}
	}
	return err
}

func syncPaths(paths ...string) error {
	for _, path := range paths {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		if err := errors.Join(file.Sync(), file.Close()); err != nil {
			return err
		}
	}
	return nil
}
