package system

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"supd/supervisor/test/labtest"
	"supd/supervisor/test/waittest"
)

// TestLabWalkHosts runs the walk of TestLongWalk on three hosts that boot systemd. Each has its own address and the files of make install.
// This walk also cuts links, shuts hosts down, cuts their power, boots them with a disk missing, and replaces directories with older copies.
func TestLabWalkHosts(t *testing.T) {
	waittest.Long(t)
	w := newWalk(t)
	w.world = newWalkHosts(t, w)
	w.run(true)
}

// The directories of each host's storage classes.
const (
	walkDefaultClass = "/var/lib/supd-classes/default"
	walkBulkClass    = "/var/lib/supd-classes/bulk"
)

// walkHosts are hosts of configs/lab.sh.
type walkHosts struct {
	t      *testing.T
	hosts  *labtest.Lab
	disks  map[int]string // the mount point of each host's second disk
	hidden [4]atomic.Bool // whether the host's second disk is missing
}

var _ walkWorld = (*walkHosts)(nil)

func newWalkHosts(t *testing.T, w *walk) *walkHosts {
	t.Helper()
	h := &walkHosts{t: t, hosts: labtest.New(t, "a random walk on hosts with systemd"), disks: map[int]string{}}
	files := map[string]string{w.exe: "/walk/member"}
	for _, p := range []string{"supd", "supd-keeper", "supctl"} {
		if w.bin != "" {
			files[filepath.Join(w.bin, p)] = "/usr/local/bin/" + p
		}
	}
	for from, to := range files {
		if out, err := exec.Command("install", "-D", from, h.hosts.Layer()+to).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	w.exe = "/walk/member"

	w.classes = map[string]string{"log": "bulk"}
	for _, dir := range []string{walkDefaultClass, walkBulkClass} {
		if err := os.MkdirAll(h.hosts.Layer()+dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := h.hosts.Do("up", "storage_classes=default="+walkDefaultClass+",bulk="+walkBulkClass,
		"lease="+w.lease.String(), "trash_keep="+walkTrash.String()); err != nil {
		t.Fatal(err)
	}
	return h
}

// root returns the path under which this process sees a host's files, or "" while the host is off.
func (h *walkHosts) root(n int) string {
	b, err := os.ReadFile(h.hosts.Host(n) + "/pid")
	root := fmt.Sprintf("/proc/%s/root", strings.TrimSpace(string(b)))
	if _, serr := os.Stat(root + "/etc/supd"); err != nil || serr != nil {
		return ""
	}
	return root
}

func (h *walkHosts) at(n int, path string) string {
	if root := h.root(n); root != "" {
		return root + path
	}
	return ""
}

func (h *walkHosts) name(n int) string   { return fmt.Sprintf("h%d", n) }
func (h *walkHosts) home(int) string     { return "/var/lib/supd" }
func (h *walkHosts) data(n int) string   { return h.at(n, h.home(n)) }
func (h *walkHosts) socket(n int) string { return h.at(n, "/run/supd/supd.sock") }
func (h *walkHosts) whole(n int) bool    { return !h.hidden[n].Load() }
func (h *walkHosts) machine() []string   { return []string{partHost, partLink, partKeeper, partSupd} }

func (h *walkHosts) command(n int, name string, args ...string) *exec.Cmd {
	return h.hosts.Command(n, append([]string{name}, args...)...)
}

// units maps the parts of a host that are daemons to their systemd units.
var units = map[string]string{partSupd: "supd", partKeeper: "supd-keeper"}

func (h *walkHosts) end(n int, part string, kill bool) error {
	host := fmt.Sprint(n)
	switch part {
	case partLink:
		return h.hosts.Do("unplug", host)
	case partHost:
		if kill {
			return h.hosts.Do("cut", host)
		}
		return h.hosts.Do("off", host)
	case partDisk, partPool:
		return h.hide(n, part)
	}
	do := `systemctl stop "$1"`
	if kill { // systemd must not restart the unit
		do = `mkdir -p "/run/systemd/system/$1.service.d"; printf '[Service]\nRestart=no\n' >"/run/systemd/system/$1.service.d/away.conf"
			systemctl daemon-reload; systemctl kill -s KILL "$1"`
	}
	return h.sh(n, do, units[part])
}

func (h *walkHosts) begin(n int, part string) error {
	host := fmt.Sprint(n)
	switch part {
	case partLink:
		return h.hosts.Do("plug", host)
	case partHost:
		if h.root(n) != "" {
			return nil
		}
		return h.hosts.Do("boot", host)
	case partDisk, partPool:
		if !h.hidden[n].Load() {
			return nil
		}
		err := errors.Join(h.hosts.Do("off", host), h.hosts.Do("show", host, "own"), h.hosts.Do("boot", host))
		h.hidden[n].Store(false)
		return err
	}
	return h.sh(n, `if [ -e "/run/systemd/system/$1.service.d/away.conf" ]; then rm "/run/systemd/system/$1.service.d/away.conf"; systemctl daemon-reload; fi
		systemctl start "$1"`, units[part])
}

func (h *walkHosts) sh(n int, script string, args ...string) error {
	if out, err := h.command(n, "sh", append([]string{"-ec", script, "sh"}, args...)...).CombinedOutput(); err != nil {
		return fmt.Errorf("on %s: %s: %w: %s", h.name(n), script, err, out)
	}
	return nil
}

// hide boots a host without the disk that holds one member's directory, or a whole storage class. A host that has no such disk gets one first,
// and runs with it for a while.
func (h *walkHosts) hide(n int, part string) error {
	host := fmt.Sprint(n)
	if h.disks[n] == "" {
		dir := walkDefaultClass
		if part == partDisk {
			found, err := filepath.Glob(h.at(n, dir) + "/supd/volumes/default/data-keep-*/data/" + rowsFile)
			if err != nil || len(found) == 0 {
				return err // the host has no member's directory to hide
			}
			dir = strings.TrimPrefix(filepath.Dir(found[0]), h.root(n))
		}
		if err := errors.Join(h.hosts.Do("off", host), h.hosts.Do("disk", host, "own", dir), h.hosts.Do("boot", host)); err != nil {
			return err
		}
		h.disks[n] = dir
		err := waittest.Retry(walkHeal, func() error { // wait until the members' data is on the new disk
			found, err := filepath.Glob(h.at(n, dir) + "/" + map[bool]string{true: rowsFile, false: "supd"}[part == partDisk])
			if err == nil && len(found) == 0 {
				err = fs.ErrNotExist
			}
			return err
		})
		if err != nil {
			return err
		}
		<-time.After(3 * time.Second)
	}
	h.hidden[n].Store(true)
	return errors.Join(h.hosts.Do("off", host), h.hosts.Do("hide", host, "own"), h.hosts.Do("boot", host))
}

func (h *walkHosts) setLease(n int, lease time.Duration) error {
	path := h.at(n, "/etc/supd/supd.yaml")
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, regexp.MustCompile(`(?m)^lease: .*`).ReplaceAll(b, []byte("lease: "+lease.String())), 0o644)
}

func (h *walkHosts) empty(n int) error {
	delete(h.disks, n)
	h.hidden[n].Store(false)
	return h.hosts.Do("new", fmt.Sprint(n))
}
