package proc

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"unique"

	"golang.org/x/sys/unix"
)

// deletedSuffix follows the name of a file in /proc once that name was removed or given to another file.
const deletedSuffix = " (deleted)"

// mappedFile is a file from which processes execute code.
type mappedFile struct {
	inode  string // device and inode number, as in /proc/PID/maps
	name   string // as /proc showed it when the maps were read
	origin string // the path at which it was first seen
	main   bool   // it is the program of a main process
}

// fileHandle shares one mappedFile between all processes that map it.
type fileHandle = unique.Handle[mappedFile]

// mapping is a range of a process's memory that holds code from a file.
type mapping struct {
	file       fileHandle
	pid        int
	start, end uint64
}

// readMappings returns one mapping for each file that the processes execute. before may be nil.
func readMappings(main int, others []int, before *treeCode) (all []mapping) {
	origins := map[string]string{}
	if before != nil {
		for _, m := range before.mappings {
			origins[m.file.Value().inode] = m.file.Value().origin
		}
	}

	program, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", main)) // if this fails, so does reading the maps
	listed := map[string]bool{}
	for i, pid := range append([]int{main}, others...) {
		if i > 0 && pid == main {
			continue
		}
		maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
		if err != nil {
			continue // it has exited, or may not be traced
		}
		for line := range strings.Lines(string(maps)) {
			m, f, ok := parseMapping(line)
			if !ok || listed[f.inode] {
				continue
			}
			listed[f.inode] = true
			if origin, known := origins[f.inode]; known {
				f.origin = origin
			}
			f.main = f.name == program
			m.file, m.pid = unique.Make(f), pid
			all = append(all, m)
		}
	}
	return slices.Clip(all)
}

// parseMapping parses a line of /proc/PID/maps. It reports false unless the line is a private, executable mapping of a
// file, as programs and libraries are. Code that a program generates is anonymous, shared or in a memfd.
func parseMapping(line string) (m mapping, f mappedFile, ok bool) {
	addresses, rest, _ := strings.Cut(line, " ")
	if !strings.HasPrefix(rest, "r-xp ") {
		return m, f, false
	}
	fields := strings.SplitN(rest, " ", 5) // permissions, offset, device, inode, name
	if len(fields) < 5 {
		return m, f, false
	}
	f.inode = fields[2] + " " + fields[3]
	f.name = strings.ReplaceAll(strings.TrimLeft(strings.TrimSuffix(fields[4], "\n"), " "), `\012`, "\n")
	f.origin = strings.TrimSuffix(f.name, deletedSuffix)
	from, to, _ := strings.Cut(addresses, "-")
	var err1, err2 error
	m.start, err1 = strconv.ParseUint(from, 16, 64)
	m.end, err2 = strconv.ParseUint(to, 16, 64)
	isFile := strings.HasPrefix(f.name, "/") && !hasAnyPrefix(f.name, "/memfd:", "/dev/zero", "/anon_hugepage")
	return m, f, err1 == nil && err2 == nil && isFile
}

func hasAnyPrefix(s string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(s, p) })
}

// verdict is the state of a mapped file.
type verdict int

const (
	intact   verdict = iota
	replaced         // another file is at its path
	removed          // it was deleted, and nothing is at its path
	renamed          // its name in /proc has changed since the maps were read
	unmapped         // the process has exited, or no longer maps it there
)

// examine compares a mapping with the file system as its process sees it. It touches a disk only for a file that was
// renamed or deleted.
func (m mapping) examine() verdict {
	f := m.file.Value()
	name, err := os.Readlink(fmt.Sprintf("/proc/%d/map_files/%x-%x", m.pid, m.start, m.end))
	switch {
	case err != nil:
		return unmapped
	case name != f.name:
		return renamed
	case name == f.origin:
		return intact
	}

	var st unix.Stat_t
	err = unix.Stat(fmt.Sprintf("/proc/%d/root%s", m.pid, f.origin), &st)
	gone := errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR)
	deleted := strings.HasSuffix(name, deletedSuffix)
	notReplaced := err != nil || strings.HasSuffix(f.inode, " "+strconv.FormatUint(st.Ino, 10))
	switch {
	case !deleted && notReplaced:
		return intact // it was only moved
	case !gone:
		return replaced
	case f.main || hasAnyPrefix(f.origin, "/usr/", "/lib/", "/lib64/"):
		return removed
	}
	return intact // many programs unpack a library, load it and delete it
}
