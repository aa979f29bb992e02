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
	"regexp"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/render"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

// The scripts of a built-in Program report to the node through files in their scratch directory. This file reads them.

// maxProgramFile bounds what is read of a script, or of a file that the scripts have written.
const maxProgramFile = 1 << 20

// ProgramReport collects what the member's built-in Programs have recorded.
func (mb *Member) ProgramReport(watched []render.Program) (report state.ProgramReport, err error) {
	mb.saving.Lock()
	defer mb.saving.Unlock()

	outside, outsideErr := programFiles(mb.renderer.Dir(), builtin.OutsideFile)
	warnings, warningsErr := programFiles(mb.renderer.Dir(), builtin.WarningFile)
	archive, archiveErr := programFiles(mb.renderer.Dir(), builtin.ArchiveFile)
	collations, collationsErr := programFiles(mb.renderer.Dir(), builtin.CollationsFile)
	notices, noticesErr := programFiles(mb.renderer.Dir(), builtin.NoticesFile)
	starts, keptErr := mb.keptStarts()
	left, leftErr := mb.leftByEarlierServer()
	if err := errors.Join(outsideErr, warningsErr, archiveErr, collationsErr, noticesErr, keptErr, leftErr); err != nil {
		return report, err
	}

	report.Kept = failure.OneLine(left)
	for _, start := range starts {
		report.Kept = cmp.Or(report.Kept, failure.OneLine(start.data))
	}
	for _, program := range watched {
		addOutside(&report, program.Process, outside[program.Process])
		warning, _, _ := strings.Cut(warnings[program.Process], "\n")
		if names := collations[program.Process]; names != "" { // it takes precedence, because queries can return wrong results
			warning = state.CollationWarning + names
		}
		report.Warning = cmp.Or(report.Warning, failure.OneLine(warning))
		report.Archive = cmp.Or(report.Archive, failure.OneLine(archive[program.Process]))
		report.Notices = addNotices(report.Notices, notices[program.Process])
		report.OldScripts = report.OldScripts || mb.runsOldScripts(program)
	}
	err = mb.addLayers(&report)
	return report, err
}

// maxNotices bounds the notices of a member, which can write anything to their file.
const maxNotices = 16

var noticeWord = regexp.MustCompile(`^[a-z][a-z-]{0,39}$`)

// addNotices returns a list with the valid lines of a process's builtin.NoticesFile that it lacks.
func addNotices(list state.NoticeList, lines string) state.NoticeList {
	for word, detail := range state.NoticeList(lines).All() {
		hasRoom := strings.Count(string(list), "\n") < maxNotices
		if hasRoom && noticeWord.MatchString(word) && !list.Has(word) {
			list = list.With(word, failure.OneLine(detail))
		}
	}
	return list
}

// addOutside adds the lines of a process's builtin.OutsideFile to a report.
func addOutside(report *state.ProgramReport, process, lines string) {
	for line := range strings.Lines(lines) {
		kind, path, _ := strings.Cut(failure.OneLine(line), " ")
		switch {
		case kind == builtin.OutsideFixed: // it takes precedence, because the user must export it before a stop
			report.AtRisk, report.RescueIn = path, ""
		case kind == builtin.OutsideMovable && report.AtRisk == "":
			report.AtRisk, report.RescueIn = path, process
		}
	}
}

// sortingLibcFile has the version of the C library that a server's databases sort their text with. It is empty if none does.
const sortingLibcFile = "supd-sorting-libc"

// SortingLibc returns the version of the C library on which the indexes of the member's databases depend, or "" if its built-in
// Programs know of no such dependency. It reads the disk, so it also works for a stopped member.
func SortingLibc(rd render.Renderer) (version string, err error) {
	versions, err := programFiles(rd.Dir(), sortingLibcFile)
	for _, process := range slices.Sorted(maps.Keys(versions)) {
		version = cmp.Or(version, failure.OneLine(strings.TrimSpace(versions[process])))
	}
	return version, err
}

// DataOutsideVolumes returns the paths at which the member's built-in Programs and images have data outside its volumes.
// They are the paths that the member sees, or the host's for data that no check has seen and for what earlier starts have
// left. It reads the disk, because the report of a stopped member does not change.
func DataOutsideVolumes(rd render.Renderer) (paths []string, err error) {
	outside, err := programFiles(rd.Dir(), builtin.OutsideFile)
	if err != nil {
		return nil, err
	}
	for _, process := range slices.Sorted(maps.Keys(outside)) {
		for line := range strings.Lines(outside[process]) {
			_, path, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
			paths = append(paths, path)
		}
	}

	unchecked, err := uncheckedData(rd)
	if err != nil {
		return nil, err
	}
	for _, process := range slices.Sorted(maps.Keys(unchecked)) {
		for line := range strings.Lines(unchecked[process]) {
			paths = append(paths, filepath.Join(rd.Dir(), pathOfLine(line)))
		}
	}

	lists, err := fs.Glob(os.DirFS(rd.KeptDir()), "*/"+neededPrefix+"*")
	if err != nil {
		return nil, err
	}
	for _, list := range lists {
		dir := filepath.Join(rd.KeptDir(), filepath.Dir(list))
		needed, err := os.ReadFile(filepath.Join(rd.KeptDir(), list))
		if err != nil && !isAbsent(err) {
			return nil, err
		}
		if len(linesWithData(dir, string(needed))) > 0 {
			paths = append(paths, dir)
		}
	}

	inLayers, currentErr := findLayerData(rd, 0)
	kept, keptErr := oldLayers(rd, keptLayers)
	return slices.Concat(paths, inLayers.atRisk, kept), errors.Join(currentErr, keptErr)
}

// TemporaryData returns the paths in the temporary directories of the member's images that may hold its only data.
func TemporaryData(rd render.Renderer) ([]string, error) {
	if !volumesAreEmpty(rd) { // this is cheaper than reading the layers
		return nil, nil
	}
	found, err := findLayerData(rd, 0)
	return found.temporary, err
}

// HasDataInSharedMemory reports whether the server of a process has stored data in /dev/shm.
func (mb *Member) HasDataInSharedMemory(process string) (bool, error) {
	protected, err := protectedPaths(mb.renderer.Dir())
	return strings.Contains(protected[process], builtin.KeptSharedMemory), err
}

// IsKeeping reports whether a process's builtin.KeepingFile has the token.
func (mb *Member) IsKeeping(process, token string) (bool, error) {
	tokens, err := programFiles(mb.renderer.Dir(), builtin.KeepingFile)
	return strings.TrimSpace(tokens[process]) == token, err
}

// runsOldScripts reports whether the next start will change one of the process's scripts.
func (mb *Member) runsOldScripts(program render.Program) bool {
	return slices.ContainsFunc(slices.Sorted(maps.Keys(program.Replaced)), func(name string) bool {
		text, err := readMemberFile(mb.renderer.Scratch(spec.ProgramScratch), name, maxProgramFile)
		return err != nil || (render.File{Content: []byte(text)}).Sum() != program.Replaced[name]
	})
}

// guarded reports whether the member's next start runs the data guard.
func (mb *Member) guarded() bool {
	return len(mb.part.Volumes) > 0 && slices.ContainsFunc(mb.part.Template.Processes, func(proc spec.Process) bool {
		guarded, _ := builtin.Guard(proc)
		return guarded
	})
}

// passedChecks returns an entry for each process whose server has passed the data guard.
func passedChecks(dir string) (map[string]string, error) {
	return programFiles(dir, builtin.CheckedFile)
}

// protectedPaths returns the lines of each process's builtin.ProtectedFile.
func protectedPaths(dir string) (map[string]string, error) {
	return programFiles(dir, builtin.ProtectedFile)
}

// uncheckedPeriods returns the lines of each process's builtin.UncheckedFile.
func uncheckedPeriods(dir string) (map[string]string, error) {
	return programFiles(dir, builtin.UncheckedFile)
}

// checkedUntil returns the time up to which the checks have covered each process's latest server.
func checkedUntil(dir string) (map[string]string, error) {
	return programFiles(dir, builtin.CheckedUntilFile)
}

// programFiles reads the files of one name that the scripts have written, by process. dir is the run directory or a kept
// start. The files may belong to an earlier revision, so their paths do not follow from the template.
func programFiles(dir, name string) (map[string]string, error) {
	base := filepath.Join(dir, scratchDirs, spec.ProgramScratch)
	root, err := os.OpenRoot(base)
	if errors.Is(err, fs.ErrNotExist) {
		return map[string]string{}, nil
	} else if err != nil {
		return nil, err
	}
	defer root.Close()

	mounts, err := fs.Glob(root.FS(), "*/[0-9]*")
	if err != nil {
		return nil, err
	}
	texts := map[string]string{}
	for _, mount := range mounts {
		file := filepath.Join(mount, name)
		if info, err := root.Lstat(file); isAbsent(err) || (err == nil && !info.Mode().IsRegular()) {
			continue
		}
		text, err := readMemberFile(base, file, maxProgramFile)
		if err != nil && !isAbsent(err) {
			return nil, err
		}
		texts[filepath.Dir(mount)] = text
	}
	return texts, nil
}

// A built-in Program does not start a server whose data would not survive a restart. Only its script, which runs with
// the process's mounts, sees the final arguments and files. The script writes its reason to a file for the status.

// maxRefusal bounds what is read of that file.
const maxRefusal = 2 << 10

// Refusal returns why the process's built-in Program did not start its server, or "".
func (mb *Member) Refusal(proc spec.Process) string {
	name := builtin.RefusalFile(proc.Exec)
	if name == "" {
		return ""
	}
	text, err := readMemberFile(mb.renderer.Scratch(spec.ProgramScratch), name, maxRefusal)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		mb.opts.Logger.Warn("failed to read the built-in Program's reason for refusing to start its server", "member", mb.part.Key.String(), "err", err)
	}
	return failure.OneLine(text)
}

// readMemberFile reads the beginning of a file below a directory that the member controls.
func readMemberFile(base, name string, limit int64) (string, error) {
	root, err := os.OpenRoot(base)
	if err != nil {
		return "", err
	}
	defer root.Close()

	file, err := root.OpenFile(name, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return "", err
	}
	defer file.Close()

	info, err := file.Stat()
	if err != nil {
		return "", err
	}
	if st, ok := info.Sys().(*syscall.Stat_t); !ok || !info.Mode().IsRegular() || st.Nlink > 1 {
		return "", fmt.Errorf("%s is not a regular file, or has more than one hard link", name)
	}
	text, err := io.ReadAll(io.LimitReader(file, limit))
	return string(text), err
}
