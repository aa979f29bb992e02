package e2e

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/test/waittest"
)

// These timeouts allow for an emulated machine on a busy host.
const (
	vmBoot = 2 * waittest.Patience
	vmWait = waittest.Patience
)

// qemu is a Debian machine in QEMU. Its root file system is in memory and is recreated at each boot. /var/lib/supd is a
// persistent disk.
type qemu struct {
	guest
	t      testing.TB // the subtest that last used the machine
	dir    string
	base   string   // the directory with the kernel and the root file system
	layers []string // archives on top of the root file system, where later ones take precedence
	boots  int
	cmd    *exec.Cmd
	ended  chan error
	shell  net.Conn
	answer *bufio.Reader
}

// masked lists the units of Debian that the test machine does not need.
var masked = strings.Fields(`systemd-udevd.service systemd-udev-trigger.service systemd-udevd-kernel.socket
	systemd-udevd-control.socket getty.target getty-static.service serial-getty@.service apt-daily.timer
	apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer e2scrub_reap.service fstrim.timer dbus.service dbus.socket
	systemd-logind.service dev-hugepages.mount systemd-binfmt.service systemd-hwdb-update.service
	systemd-update-utmp.service systemd-update-utmp-runlevel.service systemd-random-seed.service systemd-pcrphase.service
	systemd-pcrphase-sysinit.service systemd-tmpfiles-clean.timer ldconfig.service systemd-journal-catalog-update.service
	modprobe@.service sys-kernel-debug.mount sys-kernel-tracing.mount systemd-update-done.service`)

// board is the hardware that QEMU emulates.
type board struct {
	// architecture is Debian's and Go's name.
	architecture string
	// command adds a serial port for the character device sh.
	command []string
	// console and shellPort are the machine's names for its serial ports.
	console, shellPort string
}

var (
	amd64Board = board{"amd64", strings.Fields("qemu-system-x86_64 -cpu qemu64,+rdrand -device isa-serial,chardev=sh,index=1"), "ttyS0", "ttyS1"}
	arm64Board = board{"arm64", strings.Fields("qemu-system-aarch64 -machine virt -cpu cortex-a72 -device pci-serial,chardev=sh"), "ttyAMA0", "ttyS0"}
)

// guest is a Debian system for a board.
type guest struct {
	board
	suite string
	// packages include a kernel.
	packages  []string
	memoryMiB int
	// countsInstructions advances a busy machine's clock by a nanosecond for each instruction, so that a slow host trips no timeout in it.
	countsInstructions bool
}

// needMachine skips the test if this host cannot run a virtual machine.
func needMachine(t *testing.T, b board) {
	t.Helper()
	waittest.Long(t)
	const not = "NOT TESTED in a virtual machine: "
	if os.Geteuid() != 0 {
		t.Skip(not + "only root can create its files")
	}
	for _, p := range []string{b.command[0], "apt-get", "depmod", "cpio", "zstd", "mkfs.ext4", "mkfs.xfs", "make"} {
		if _, err := exec.LookPath(p); err != nil {
			t.Skip(not + p + " is missing (apt-get install qemu-system-x86 qemu-system-arm kmod cpio zstd e2fsprogs xfsprogs make)")
		}
	}
}

// newQEMU creates the disks, and the layer with the test's own files.
func newQEMU(t *testing.T, g guest) *qemu {
	t.Helper()
	needMachine(t, g.board)
	m := &qemu{guest: g, t: t, dir: t.TempDir(), base: baseImage(t, g)}
	m.host("mkfs.ext4 -q -F disk 4G && tune2fs -O project,quota -Q prjquota disk && mkfs.xfs -q -d file,name=xfs,size=300m")
	m.host(`cp -r "$1" root && cd root/etc/systemd/system && shift && mkdir -p multi-user.target.wants local-fs.target.wants &&
		ln -s ../vm-shell.service multi-user.target.wants/ && ln -s ../vm-disk.service local-fs.target.wants/ &&
		for u; do ln -s /dev/null "$u"; done`, append([]string{abs(t, "testdata/vm/root")}, masked...)...)
	m.layer("root")
	t.Cleanup(func() { m.cut(t) })
	t.Cleanup(func() { m.keepLogs(t) })
	return m
}

// addSource adds a layer with the result of make install, and with the keeper's tests.
func (m *qemu) addSource() {
	m.t.Helper()
	m.host(`CGO_ENABLED=0 make -s -C "$1" install DESTDIR="$2/supd" BIN="$2/bin"`, abs(m.t, "../../.."), m.dir)
	m.host(`cd "$1" && CGO_ENABLED=0 go test -c -o "$2/supd/vm/keeper.test" ./supervisor/keeper/engine`, abs(m.t, "../../.."), m.dir)
	m.layer("supd")
}

// addPackage adds a layer with the files of the deb package, and with its scripts in /DEBIAN.
func (m *qemu) addPackage() {
	m.t.Helper()
	m.host(`make -s -C "$1" packages ARCHS="$2" FORMATS=deb BIN="$PWD/bin" && dpkg-deb --raw-extract bin/packages/supd_*.deb supd`,
		abs(m.t, "../../.."), m.architecture)
	m.layer("supd")
}

// baseImage builds the base image and returns its directory. The image is cached until the guest or the scripts change.
func baseImage(t *testing.T, g guest) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = "/var/cache"
	}
	dir := filepath.Join(cache, "supd-vm")
	began := time.Now()
	const build = `set -e
		d=$0/$(echo "$@" | cat - testdata/vm/base.sh ../scripts/unpack-debian.sh | sha256sum | cut -c1-16); mkdir -p "$d"; exec 9>"$d/lock"; flock 9
		[ -e "$d/base.cpio.zst" ] || bash testdata/vm/base.sh "$d" "$@" >"$d/log" 2>&1 || { tail -n 20 "$d/log" >&2; exit 1; }
		echo "$d"`
	out, err := exec.CommandContext(t.Context(), "/bin/sh", append([]string{"-c", build, dir, g.suite, g.architecture}, g.packages...)...).Output()
	if err != nil {
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			err = fmt.Errorf("%w: %s", err, exit.Stderr)
		}
		t.Fatalf("cannot build the base image: %v", err)
	}
	if d := time.Since(began); d > 5*time.Second {
		t.Logf("built the base image in %s", d.Round(time.Second))
	}
	return strings.TrimSpace(string(out))
}

func abs(t testing.TB, path string) string {
	t.Helper()
	p, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// host runs a script on this host, in the machine's directory.
func (m *qemu) host(script string, args ...string) {
	m.t.Helper()
	cmd := exec.CommandContext(m.t.Context(), "/bin/sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = m.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		m.t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// layer adds a subdirectory of m.dir to the root file system, starting with the next boot.
func (m *qemu) layer(dir string) {
	m.t.Helper()
	m.host(`cd "$1" && find . -print0 | cpio --quiet -0 -o -H newc -R 0:0 >"../$1.cpio"`, dir)
	m.layers = append(m.layers, dir+".cpio")
}

// boot starts the machine and waits for its shell.
func (m *qemu) boot(t testing.TB) {
	m.t = t
	t.Helper()
	m.boots++
	began := time.Now()
	m.host(`zstd -dqcf "$1/base.cpio.zst" >initrd; shift; cat "$@" >>initrd; rm -f shell.sock`, append([]string{m.base}, m.layers...)...)
	serial := fmt.Sprintf("serial-%d.log", m.boots)
	m.cmd = exec.Command(m.command[0], "-accel", "tcg", "-m", strconv.Itoa(m.memoryMiB), "-smp", "1",
		"-nodefaults", "-display", "none", "-no-reboot", "-kernel", filepath.Join(m.base, "vmlinuz"), "-initrd", "initrd",
		"-append", "console="+m.console+" systemd.setenv=VM_SHELL="+m.shellPort+" TERM=dumb cryptomgr.notests panic=-1 loglevel=4 mitigations=off systemd.show_status=no "+
			"systemd.journald.forward_to_console=1 systemd.journald.max_level_console=info",
		"-chardev", "file,id=log,path="+serial, "-serial", "chardev:log",
		"-chardev", "socket,id=sh,path=shell.sock,server=on,wait=off",
		"-drive", "file=disk,if=virtio,format=raw", "-drive", "file=xfs,if=virtio,format=raw")
	m.cmd.Args = append(m.cmd.Args, m.command[1:]...)
	if m.countsInstructions {
		m.cmd.Args = append(m.cmd.Args, "-icount", "shift=0")
	}
	m.cmd.Dir = m.dir
	var said bytes.Buffer
	m.cmd.Stderr = &said
	if err := m.cmd.Start(); err != nil {
		m.t.Fatal(err)
	}
	ended := make(chan error, 1)
	cmd := m.cmd
	go func() { ended <- cmd.Wait() }() // returns when QEMU exits, which off and cut wait for
	m.ended = ended
	for m.shell == nil {
		c, err := net.Dial("unix", filepath.Join(m.dir, "shell.sock"))
		if err == nil {
			m.shell, m.answer = c, bufio.NewReader(c)
			break
		}
		select {
		case err := <-ended:
			ended <- err
			m.t.Fatalf("QEMU exited: %v: %s", err, said.String())
		case <-time.After(50 * time.Millisecond):
		}
		if time.Since(began) > vmWait {
			m.t.Fatal("QEMU did not open the shell's socket in time")
		}
	}
	for line := ""; !strings.Contains(line, "ready"); {
		line = m.read(vmBoot)
	}
	m.t.Logf("boot %d: the shell was ready after %s", m.boots, time.Since(began).Round(time.Second))
}

// read reads one line from the machine's shell.
func (m *qemu) read(within time.Duration) string {
	m.t.Helper()
	if err := m.shell.SetReadDeadline(time.Now().Add(within)); err != nil {
		m.t.Fatal(err)
	}
	line, err := m.answer.ReadString('\n')
	if err != nil {
		m.t.Fatalf("the machine did not respond within %s: %v", within, err)
	}
	return strings.TrimSpace(line)
}

// run runs a script in the machine. It returns the output, and an error if the script failed.
func (m *qemu) run(t testing.TB, d time.Duration, script string) (string, error) {
	t.Helper()
	m.tell(t, script)
	status, rest, _ := strings.Cut(m.read(d), " ")
	out, err := base64.StdEncoding.DecodeString(rest)
	if err != nil {
		m.t.Fatalf("cannot decode the machine's response to %q: %v", script, err)
	}
	if status != "0" {
		return string(out), fmt.Errorf("exit status %s: %s", status, out)
	}
	return string(out), nil
}

// tell starts a script in the machine without waiting for it.
func (m *qemu) tell(t testing.TB, script string) {
	m.t = t
	t.Helper()
	if _, err := fmt.Fprintf(m.shell, "%s\n", base64.StdEncoding.EncodeToString([]byte(script))); err != nil {
		m.t.Fatalf("cannot send a command to the machine: %v", err)
	}
}

// off waits until the machine has powered off.
func (m *qemu) off(t testing.TB) {
	m.t = t
	t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), vmBoot)
	defer cancel()
	select {
	case err := <-m.ended:
		if err != nil {
			m.t.Fatalf("QEMU: %v", err)
		}
	case <-ctx.Done():
		m.t.Fatal("the machine did not power off in time")
	}
	m.gone()
}

// cut simulates a power cut by killing QEMU.
func (m *qemu) cut(t testing.TB) {
	m.t = t
	if m.cmd == nil {
		return
	}
	if err := m.cmd.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		m.t.Error(err)
	}
	<-m.ended // "signal: killed"
	m.gone()
}

func (m *qemu) gone() {
	if m.shell != nil {
		m.shell.Close()
	}
	m.cmd, m.shell = nil, nil
}
