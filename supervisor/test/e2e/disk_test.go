package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// mayMount reports whether scripts can mount their own disks.
func mayMount() bool {
	_, loop := os.Stat("/dev/loop-control")
	_, mkfs := exec.LookPath("mkfs.ext4")
	return os.Getuid() == 0 && loop == nil && mkfs == nil
}

// makeFileSystem has the command that creates each kind of file system.
var makeFileSystem = map[string][]string{"ext4": {"mkfs.ext4", "-q", "-F", "-m", "0"}, "xfs": {"mkfs.xfs", "-q", "-m", "reflink=1"}}

// mayMountXFS reports whether scripts can also have XFS disks.
func mayMountXFS() bool {
	_, mkfs := exec.LookPath("mkfs.xfs")
	supported := func() bool {
		kinds, err := os.ReadFile("/proc/filesystems")
		return err == nil && strings.Contains(string(kinds), "\txfs\n")
	}
	return mayMount() && mkfs == nil && (supported() || exec.Command("modprobe", "--dry-run", "xfs").Run() == nil)
}

// disk DIR SIZE [ext4|xfs] mounts a new disk at DIR until the script ends.
// disk DIR unmounts that disk, checks its file system and mounts it again.
func cmdDisk(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 || len(args) > 3 {
		ts.Fatalf("usage: disk DIR [SIZE [ext4|xfs]]")
	}
	image := filepath.Join(ts.Getenv("WORK"), "disk-"+filepath.Base(filepath.Dir(args[0])))
	steps := [][]string{{"e2fsck", "-fy", image}}
	if len(args) >= 2 {
		kind := append(args, "ext4")[2]
		ts.Check(os.MkdirAll(args[0], 0o700))
		// Members have their own mount namespaces, and an unmount reaches those only if the mount is shared.
		at := filepath.Dir(args[0])
		steps = [][]string{
			{"mount", "--bind", at, at},
			{"mount", "--make-shared", at},
			{"truncate", "-s", args[1], image},
			slices.Concat(makeFileSystem[kind], []string{image}),
		}
		ts.Defer(func() {
			if err := unmount(args[0], at); err != nil {
				worldOf(ts).errorf("%v", err)
			}
		})
	}
	if len(args) == 1 {
		ts.Check(unmount(args[0]))
		ts.Check(until(eventually, func() error { return unplugged(image) }))
	}
	for _, step := range append(steps, []string{"mount", "-o", "loop", image, args[0]}) {
		out, err := exec.Command(step[0], step[1:]...).CombinedOutput()
		var exit *exec.ExitError
		if step[0] == "e2fsck" && errors.As(err, &exit) && exit.ExitCode()&^3 == 0 {
			err = nil // e2fsck has repaired the file system
		}
		if err != nil {
			ts.Fatalf("%v: %v: %s", step, err, out)
		}
	}
}

// unmount unmounts disks, and retries while they are busy. A killed process appears to have exited when its first
// thread has, but its other threads may still hold files.
func unmount(dirs ...string) error {
	for _, dir := range dirs {
		if err := until(eventually, func() error {
			if out, err := exec.Command("umount", dir).CombinedOutput(); err != nil {
				return fmt.Errorf("cannot unmount the disk at %s: %w: %s", dir, err, out)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// unplugged returns an error while the kernel still holds an unmounted disk. Until then, a new mount would reuse the old one.
func unplugged(image string) error {
	files, err := filepath.Glob("/sys/block/loop*/loop/backing_file")
	if err != nil {
		return err
	}
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err == nil && strings.TrimSpace(string(b)) == image {
			return fmt.Errorf("%s is still mounted somewhere", image)
		}
	}
	return nil
}
