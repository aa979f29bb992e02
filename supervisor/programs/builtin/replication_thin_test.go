package builtin_test

import (
	"os"
	"os/exec"
	"testing"

	"supd/supervisor/test/waittest"
)

// TestLongThinDisk lets a real device fail a write to MariaDB's binary log.
func TestLongThinDisk(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	if os.Geteuid() != 0 || !isInstalled("/usr/sbin/mariadbd") || !isInstalled("/dev/loop-control") {
		t.Skip("NOT TESTED: a thin disk needs root, loop devices and MariaDB")
	}

	pool, disk := sharedTempDir(t), sharedTempDir(t)
	run := func(script string) {
		if output, err := exec.Command("sh", "-ec", "pool=$0 disk=$1; "+script, pool, disk).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, output)
		}
	}

	run("mount -t tmpfs -o size=301M pool $pool")
	t.Cleanup(func() { run("umount --lazy $pool") })
	run("mkfs.ext4 -q -b 4096 -E lazy_itable_init=0 $pool/image 300M; fallocate -l 300M $pool/image; mount -o loop $pool/image $disk")
	t.Cleanup(func() { run("umount --lazy $disk") })
	run("chmod a+w $pool/image $disk")

	scenario{image: "mariadb", file: "thin-disk.sh", env: []string{"pool=" + pool, "disk=" + disk}}.run(t, buildPrograms(t))
}
