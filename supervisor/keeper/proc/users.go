package proc

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"supd/supervisor/sys/mountinfo"
)

// DirUser is a process that uses a directory.
type DirUser struct {
	PID     int    `json:"pid"`
	Command string `json:"command"`
	// Use is a clause such as "has a file open in it".
	Use string `json:"use"`
}

// DirUsers returns one user for each of the directories that is in use, in any mount namespace. It skips the processes
// in ignore, and those that exit or that the caller may not inspect.
//
// It does not walk the directories. A path in /proc that contains the name of a directory is only a candidate, because
// another mount namespace may show something else there. It counts if it is the same file as the one in the directory.
func DirUsers(dirs []string, ignore ...int) (map[string]DirUser, error) {
	pids, err := PIDs()
	if err != nil {
		return nil, err
	}

	search := userSearch{byName: map[string][]string{}, namespaces: map[string]bool{}, users: map[string]DirUser{}}
	for _, dir := range dirs {
		name := filepath.Base(dir)
		search.byName[name] = append(search.byName[name], dir)
	}

	for _, pid := range pids {
		if !slices.Contains(ignore, pid) {
			search.pid, search.proc = pid, "/proc/"+strconv.Itoa(pid)
			search.links()
			search.mappings()
			search.mounts()
		}
	}
	return search.users, nil
}

type userSearch struct {
	byName     map[string][]string // the directories, by the last element of their paths
	namespaces map[string]bool     // the mount namespaces that have been searched
	users      map[string]DirUser

	// The process that is being examined, and its directory in /proc.
	pid  int
	proc string
}

func (s *userSearch) links() {
	s.link("cwd", "has its working directory in it")
	s.link("root", "has its root directory in it")

	descriptors, _ := os.ReadDir(s.proc + "/fd") // none if the process has exited
	for _, fd := range descriptors {
		s.link("fd/"+fd.Name(), "has a file open in it")
	}
}

func (s *userSearch) link(name, use string) {
	link := s.proc + "/" + name
	if path, err := os.Readlink(link); err == nil {
		s.match(path, use, func(id FileID) bool { return leadsTo(link, id) })
	}
}

// mappings finds files that are mapped into memory, which need no descriptor. They include the process's program.
func (s *userSearch) mappings() {
	text, _ := os.ReadFile(s.proc + "/maps") // empty if the process has exited
	for line := range strings.Lines(string(text)) {
		slash := strings.IndexByte(line, '/')
		if slash < 0 {
			continue
		}

		// The device in this file differs from that of stat on btrfs and overlayfs, so only the inode is compared.
		s.match(strings.TrimSuffix(line[slash:], "\n"), "has mapped one of its files", func(id FileID) bool {
			return strings.HasSuffix(strings.TrimSpace(line[:slash]), " "+strconv.FormatUint(id.Ino, 10))
		})
	}
}

// mounts finds bind mounts, through which a process uses a directory under another name.
func (s *userSearch) mounts() {
	namespace, err := os.Readlink(s.proc + "/ns/mnt")
	if err != nil || s.namespaces[namespace] {
		return
	}
	text, err := os.ReadFile(s.proc + "/mountinfo")
	s.namespaces[namespace] = err == nil

	for _, mount := range mountinfo.Parse(string(text)) {
		s.match(mount.Root, "has it mounted at "+mount.Point, func(id FileID) bool { return leadsTo(s.proc+"/root"+mount.Point, id) })
	}
}

// match records the process as the user of each directory that contains the file which it knows as path.
func (s *userSearch) match(path, use string, isFile func(FileID) bool) {
	for rest := path; rest != ""; {
		var name string
		name, rest, _ = strings.Cut(rest, "/")

		for _, dir := range s.byName[name] {
			if _, known := s.users[dir]; known {
				continue
			}
			var st unix.Stat_t
			if unix.Lstat(filepath.Join(dir, rest), &st) == nil && isFile(FileIDOf(&st)) {
				command, _ := os.ReadFile(s.proc + "/comm") // the PID is enough without it
				s.users[dir] = DirUser{PID: s.pid, Command: strings.TrimSpace(string(command)), Use: use}
			}
		}
	}
}

func leadsTo(path string, id FileID) bool {
	found, err := FileIDAt(path)
	return err == nil && found == id
}
