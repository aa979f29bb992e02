package cgroup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/proc"
	"supd/supervisor/sys/mountinfo"
)

// Tree is the keeper's part of the cgroup v2 tree.
type Tree struct {
	Mount string // where cgroup v2 is mounted
	top   string // ROOT, or above it: the highest cgroup whose controllers are ours to enable
	Root  string // MOUNT/supd/NAME, or the one that was delegated to us
}

// Open returns the keeper's subtree: the delegated cgroup root if that is set, or else CGROUP2/supd/name, which it
// creates. name must be a valid file name.
func Open(name, root string) (*Tree, error) {
	mount, err := cgroup2Mount("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	c := placeTree(mount, name, root, systemdRuns())
	if root == "" { // a delegated cgroup must already exist
		if err := os.MkdirAll(c.Root, 0o755); err != nil {
			return nil, err
		}
	}
	if err := unix.Access(filepath.Join(c.Root, "cgroup.procs"), unix.W_OK); err != nil {
		return nil, fmt.Errorf("cannot use %s: %w", c.Root, err)
	}
	return c, nil
}

// placeTree decides where the keeper's cgroups are. Nothing above top is written, because that belongs to the manager
// that delegated the cgroup, or to systemd.
func placeTree(mount, name, root string, systemd bool) *Tree {
	switch {
	case root != "":
		return &Tree{Mount: mount, top: filepath.Clean(root), Root: filepath.Clean(root)}
	case systemd:
		return &Tree{Mount: mount, top: filepath.Join(mount, "supd"), Root: filepath.Join(mount, "supd", name)}
	}
	return &Tree{Mount: mount, top: mount, Root: filepath.Join(mount, "supd", name)}
}

// systemdRuns reports whether systemd is this host's init, as its own sd_booted does.
func systemdRuns() bool {
	_, err := os.Lstat("/run/systemd/system")
	return err == nil
}

// Controllers returns the controllers that limits can use on this host.
func (c *Tree) Controllers() []string {
	offered, err := readControl(filepath.Join(c.top, "cgroup.controllers"))
	if err != nil {
		return nil
	}
	known := []string{"memory", "cpu", "pids", "io"}
	return slices.DeleteFunc(known, func(s string) bool { return !slices.Contains(offered, s) })
}

// cgroup2Mount finds the v2 hierarchy, including on a host that also mounts v1.
func cgroup2Mount(list string) (string, error) {
	b, err := os.ReadFile(list)
	if err != nil {
		return "", err
	}
	for _, mount := range mountinfo.Parse(string(b)) {
		if mount.Type == "cgroup2" && !mount.Has("ro") {
			return mount.Point, nil
		}
	}
	return "", errors.New("no writable cgroup v2 hierarchy is mounted")
}

// Contains reports whether a process is in a cgroup or below.
func (c *Tree) Contains(dir string, pid int) bool {
	at, err := cgroupOf(pid)
	if err != nil {
		return false
	}
	// The path that /proc shows starts at the reader's cgroup namespace, dir at the mount: compare what they share.
	rel, err := filepath.Rel(c.Mount, dir)
	if err != nil {
		return false
	}
	at = strings.TrimSuffix(at, " (deleted)")
	return strings.HasSuffix(at, "/"+rel) || strings.Contains(at+"/", "/"+rel+"/")
}

// gone reports whether err means that a cgroup or its file does not exist. One that is removed while open gives ENODEV.
func gone(err error) bool { return errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ENODEV) }

// Populated reports whether any process is in the cgroup or below. One that does not exist has none.
func Populated(dir string) (bool, error) {
	b, err := os.ReadFile(filepath.Join(dir, "cgroup.events"))
	if gone(err) {
		return false, nil
	}
	if err != nil {
		return true, err
	}
	return !bytes.Contains(b, []byte("populated 0")), nil
}

// MustNotBeFrozen returns an error if the cgroup or an ancestor is frozen. A child forked into it would never reach its
// exec, and the whole keeper would wait for it.
func MustNotBeFrozen(dir string) error {
	b, err := os.ReadFile(filepath.Join(dir, "cgroup.events"))
	if err != nil || !bytes.Contains(b, []byte("frozen 1")) {
		return nil // not frozen, missing, or the kernel has no freezer
	}
	at := dir
	for up := dir; ; up = filepath.Dir(up) {
		word, err := readControl(filepath.Join(up, "cgroup.freeze"))
		if err != nil {
			break
		}
		if slices.Contains(word, "1") {
			at = up
		}
	}
	return fmt.Errorf("cgroup %s is frozen. To thaw it, write 0 to its cgroup.freeze file", at)
}

// Procs lists the processes in the cgroup itself, not those below.
func Procs(dir string) ([]proc.Stat, error) {
	b, err := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
	if gone(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var found []proc.Stat
	for f := range strings.FieldsSeq(string(b)) {
		pid, err := strconv.Atoi(f)
		if err != nil {
			return nil, err
		}
		if s, err := proc.Read(pid); err == nil && !s.Dead() {
			found = append(found, s)
		}
	}
	return found, nil
}

// ProcsBelow lists the processes in the cgroup and below.
func ProcsBelow(dir string) (all []proc.Stat, err error) {
	err = eachCgroup(dir, func(path string) error {
		procs, err := Procs(path)
		all = append(all, procs...)
		return err
	})
	return all, err
}

// Kill kills all processes in the cgroup and below. Before Linux 5.14 that is not atomic, so call it until the cgroup
// is empty.
func Kill(dir string) error {
	err := writeControl(filepath.Join(dir, "cgroup.kill"), "1")
	if gone(err) {
		return killFrozen(dir)
	}
	return err
}

// freezeWait bounds the wait for a cgroup to freeze.
const freezeWait = 200 * time.Millisecond

// killFrozen freezes the cgroup, so that no process can fork, and kills its processes one by one.
func killFrozen(dir string) error {
	freezer := filepath.Join(dir, "cgroup.freeze")
	err := writeControl(freezer, "1")
	if gone(err) {
		return killEach(dir) // the cgroup is gone, or Linux is older than 5.2
	}
	if err == nil {
		_, err = waitEvent(dir, "frozen 1", freezeWait) // on a timeout (a process stuck in the kernel) kill anyway
	}
	err = errors.Join(err, killEach(dir))
	if thawed := writeControl(freezer, "0"); !gone(thawed) { // its last process may have exited, and the cgroup may be gone
		err = errors.Join(err, thawed)
	}
	return err
}

func killEach(dir string) error {
	return eachCgroup(dir, func(d string) error {
		procs, err := Procs(d)
		for _, p := range procs {
			err = errors.Join(err, proc.Signal(p, unix.SIGKILL))
		}
		return err
	})
}

// Remove removes an empty cgroup with all below it.
func Remove(dir string) error {
	return eachCgroup(dir, func(d string) error {
		if err := os.Remove(d); err != nil && !gone(err) {
			return err
		}
		return nil
	})
}

// eachCgroup calls f for a cgroup and all below it, the deepest first.
func eachCgroup(dir string, f func(string) error) error {
	// A directory without subdirectories has two links. Checking that is far cheaper than listing dozens of control files.
	if st := new(unix.Stat_t); unix.Stat(dir, st) == nil && st.Nlink == 2 {
		return f(dir)
	}

	entries, err := os.ReadDir(dir)
	if gone(err) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.IsDir() {
			if err := eachCgroup(filepath.Join(dir, e.Name()), f); err != nil {
				return err
			}
		}
	}
	return f(dir)
}

// makeTries bounds the attempts of Make. An attempt only fails if a parent was removed during it.
const makeTries = 100

// Make creates a cgroup and its parents unless they exist. Unused parents are removed whenever a sibling exits, so Make
// starts over if one vanishes before the cgroup is created in it.
func Make(dir string) error {
	err := os.Mkdir(dir, 0o755)
	if errors.Is(err, os.ErrExist) {
		return nil
	}
	for try := 0; try < makeTries && (gone(err) || errors.Is(err, os.ErrExist)); try++ {
		err = os.MkdirAll(dir, 0o755) // reports ErrExist for a parent that came and went
	}
	return err
}

// KillWait limits the wait for killed processes to exit.
const KillWait = 5 * time.Second

// ErrBusy means that processes remain in a cgroup that must be empty.
var ErrBusy = errors.New("busy")

// WaitEmpty waits until a cgroup has no processes, or fails with ErrBusy.
func WaitEmpty(dir string) error {
	empty, err := waitEvent(dir, "populated 0", KillWait)
	if err == nil && !empty {
		err = fmt.Errorf("%w: timed out waiting for cgroup %s to become empty", ErrBusy, dir)
	}
	return err
}

// waitEvent waits until cgroup.events contains want, and reports whether it did. A removed cgroup counts as success.
func waitEvent(dir, want string, most time.Duration) (bool, error) {
	f, err := os.Open(filepath.Join(dir, "cgroup.events"))
	if gone(err) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	defer f.Close()
	raw, err := f.SyscallConn()
	if err != nil {
		return false, err
	}

	until := time.Now().Add(most)
	for {
		var b [256]byte
		n, err := f.ReadAt(b[:], 0)
		if errors.Is(err, unix.ENODEV) || bytes.Contains(b[:n], []byte(want)) {
			return true, nil
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return false, err
		}

		left := time.Until(until)
		if left <= 0 {
			return false, nil
		}
		err = raw.Control(func(fd uintptr) {
			// Whatever poll returns, the file is read again.
			_, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLPRI}}, int(left.Milliseconds())+1)
		})
		if err != nil {
			return false, err
		}
	}
}

// cgroupOf is the path of a process's cgroup in the v2 hierarchy.
func cgroupOf(pid int) (string, error) {
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cgroup")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(b)) {
		if path, ok := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "0::"); ok {
			return path, nil
		}
	}
	return "", fmt.Errorf("process %d is not in a cgroup v2 hierarchy", pid)
}
