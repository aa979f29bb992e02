package storage

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/agent/render"
	"supd/supervisor/spec"
)

// A server can choose a location and exit before the next periodic check. The scripts therefore record the periods that
// no check has covered, and the agent searches the scratch directories for data files that changed in them. Older files
// were there when a check found that the server did not use them, so a backup in /tmp is not mistaken for live data.

const (
	// clockLag allows for the coarse clock with which the kernel stamps files.
	clockLag = 20 * time.Millisecond
	// searchedFile is in scratchDirs. It caches the search for the periods that have ended.
	searchedFile = ".searched"
)

// period is a range of time, in microseconds since 1970.
type period struct{ from, to int64 }

func (p period) contains(t time.Time) bool {
	return p.from <= t.Add(clockLag).UnixMicro() && t.UnixMicro() <= p.to
}

// parsePeriod reads "FROM TO" or "FROM". A missing or damaged bound does not limit the period.
func parsePeriod(line string) period {
	p := period{to: math.MaxInt64}
	from, to, _ := strings.Cut(strings.TrimSpace(line), " ")
	if n, err := strconv.ParseInt(from, 10, 64); err == nil {
		p.from = n
	}
	if n, err := strconv.ParseInt(to, 10, 64); err == nil && n >= p.from {
		p.to = n
	}
	return p
}

// uncheckedData returns the unprotected data files in the current directories that no check has seen, by process. The
// texts are in the format of builtin.ProtectedFile, without the paths that the process sees.
func uncheckedData(rd render.Renderer) (map[string]string, error) {
	periods, endedErr := uncheckedPeriods(rd.Dir())
	latest, latestErr := checkedUntil(rd.Dir())
	if err := errors.Join(endedErr, latestErr); err != nil {
		return nil, err
	}
	for process, since := range latest {
		periods[process] += "\n" + since + "\n"
		if strings.TrimSpace(since) == "" { // a power failure has emptied the file
			periods[process] += "0\n"
		}
	}
	return searchPeriods(rd, periods)
}

// leftByEarlierServer returns the first data file that a server wrote before it was restarted in place, or "". It runs
// with every check, so it searches only after another restart.
func (mb *Member) leftByEarlierServer() (string, error) {
	periods, err := uncheckedPeriods(mb.renderer.Dir())
	if err != nil || len(periods) == 0 {
		return "", err
	}

	key := fmt.Sprintf("%x\n", sha256.Sum256(fmt.Append(nil, periods)))
	cached, err := os.ReadFile(mb.renderer.Scratch(searchedFile))
	if err != nil && !isAbsent(err) {
		return "", err
	}
	list, current := strings.CutPrefix(string(cached), key)
	if !current {
		found, err := searchPeriods(mb.renderer, periods)
		if err != nil {
			return "", err
		}
		list = strings.Join(slices.Collect(maps.Values(found)), "\n")
		file := render.File{Base: mb.renderer.Scratch(""), Rel: searchedFile, Content: []byte(key + list), Mode: 0o600, UID: -1, GID: -1}
		if err := file.Write(); err != nil {
			mb.opts.Logger.Debug("failed to save the search for data files, will search again", "member", mb.part.Key.String(), "err", err)
		}
	}

	if lines := linesWithData(mb.renderer.Dir(), list); len(lines) > 0 {
		return filepath.Join(mb.renderer.Dir(), pathOfLine(lines[0])), nil
	}
	return "", nil
}

// searchPeriods is uncheckedData for the given periods, which are one to a line, by process.
func searchPeriods(rd render.Renderer, periods map[string]string) (map[string]string, error) {
	protected, err := protectedPaths(rd.Dir())
	if err != nil {
		return nil, err
	}

	found := map[string]string{}
	for process, text := range periods {
		search := dataSearch{dir: rd.Dir(), skipped: foreignDirs(rd.Part.Template, process)}
		for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' }) {
			search.periods = append(search.periods, parsePeriod(line))
		}
		if len(text) >= maxProgramFile { // the newest periods were not read
			search.periods = []period{parsePeriod("")}
		}
		for line := range strings.Lines(protected[process]) {
			search.skipped = append(search.skipped, pathOfLine(line))
		}

		paths, err := search.run(process)
		if err != nil {
			return nil, err
		}
		if len(paths) > 0 {
			found[process] = strings.Join(paths, "\t\n") + "\t"
		}
	}
	return found, nil
}

// foreignDirs returns the scratch directories that only other processes mount, such as a sidecar's cache. They are
// relative to the run directory. t is nil if the definition is no longer known.
func foreignDirs(t *spec.Template, process string) (dirs []string) {
	if t == nil {
		return nil
	}
	for _, scratch := range t.Scratch {
		var users []string
		for _, p := range t.Processes {
			if slices.ContainsFunc(p.Mounts, func(m spec.Mount) bool { return m.Volume == scratch.Name }) {
				users = append(users, p.Name)
			}
		}
		if scratch.MountPath == "" && len(users) > 0 && !slices.Contains(users, process) {
			dirs = append(dirs, filepath.Join(scratchDirs, scratch.Name))
		}
	}
	return dirs
}

// dataSearch finds the data files of one server in a run directory.
type dataSearch struct {
	dir     string
	periods []period
	// skipped are relative to dir, as are the results.
	skipped []string
}

func (s dataSearch) run(process string) (paths []string, err error) {
	root, err := os.OpenRoot(s.dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()

	// Each process has its own directories in the Programs' scratch directory.
	shared := filepath.Join(scratchDirs, spec.ProgramScratch)
	own := filepath.Join(shared, process)
	s.skipped = append(slices.Clip(s.skipped), shared)

	for _, format := range dataFormats() {
		if _, err := root.Lstat(filepath.Join(own, "bin", format.Command)); isAbsent(err) {
			continue
		}
		for _, top := range []string{own, scratchDirs, privateDirs} {
			paths = append(paths, s.walk(root, top, format)...)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(paths))), nil
}

// walk returns the data below one directory. In doubt, a path counts as data.
func (s dataSearch) walk(root *os.Root, top string, format dataFormat) (paths []string) {
	relative := func(path string) string { return strings.TrimPrefix(path, s.dir+"/") }
	add := func(path string) {
		for strings.ContainsAny(path, "\t\n") { // the lists cannot hold such a name
			path = filepath.Dir(path)
		}
		paths = append(paths, relative(path))
	}

	visit := func(path string, entry fs.DirEntry, err error) error {
		skipped := slices.Contains(s.skipped, relative(path))
		switch {
		case isAbsent(err), errors.Is(err, unix.ENAMETOOLONG): // no server can open a longer path
		case err != nil:
			add(path)
		case skipped && entry.IsDir():
			return fs.SkipDir
		case !skipped && entry.Type().IsRegular() && s.changedUnchecked(entry):
			if data := format.DataAt(path, func() string { return headOf(root, relative(path)) }); data != "" {
				add(data)
			}
		}
		return nil
	}
	if err := filepath.WalkDir(filepath.Join(s.dir, top), visit); err != nil {
		add(filepath.Join(s.dir, top))
	}
	return paths
}

// changedUnchecked reports whether a file was last changed in one of the periods. No program can set that time.
func (s dataSearch) changedUnchecked(entry fs.DirEntry) bool {
	info, err := entry.Info()
	if err != nil {
		return !isAbsent(err)
	}
	changed := time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix())
	return slices.ContainsFunc(s.periods, func(p period) bool { return p.contains(changed) })
}

// headOf returns the first bytes of a file, or "" if it cannot be read.
func headOf(root *os.Root, path string) string {
	file, err := root.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return ""
	}
	defer file.Close()

	head := make([]byte, 16)
	n, _ := file.ReadAt(head, 0) // a short file is not an error
	return string(head[:n])
}
