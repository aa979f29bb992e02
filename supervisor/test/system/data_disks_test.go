package system

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"supd/supervisor/test/labtest"
	"supd/supervisor/test/s3test"
	"supd/supervisor/test/waittest"
)

// giveDataDisks gives three hosts that have not booted yet the data disk of the production guide, and little room for supd itself.
func (h *manualHosts) giveDataDisks() {
	for _, n := range []string{"1", "2", "3"} {
		h.doInLab("disk", n, "system", "/var/lib/supd", "96M")
		h.doInLab("disk", n, "nvme", "/mnt/nvme", "2G")
	}
}

// TestSoakDataDisks runs the production guide's database on data disks, makes it larger than the system disks, and takes a disk away.
func TestSoakDataDisks(t *testing.T) {
	waittest.Long(t)
	const guide, runbook = "guides/production.md", "runbooks/dead-disk.md"
	useDatabaseImage(t)

	repository := startLabRepository(t)
	h := &manualHosts{t: t, lab: labtest.New(t, "a database on data disks")}
	repository.announce(t, h.lab)
	h.giveDataDisks()
	for n := 1; n <= 3; n++ { // unlike ext4, XFS refuses every access once its disk has failed
		if out, err := exec.Command("mkfs.xfs", "-qf", h.lab.Host(n)+"/disks/nvme.img").CombinedOutput(); err != nil {
			t.Fatalf("mkfs.xfs (apt-get install xfsprogs): %v: %s", err, out)
		}
	}
	h.doInLab("up", "installed")
	h.doInLab("new", strconv.Itoa(outsideHost), "installed")
	repository.connect(t, h.lab)
	h.createProductionCluster()

	h.must(1, "cp s3/access-key s3/secret-key .")
	for _, command := range append(h.commands(guide, "Store the secrets", 4), h.commands(guide, "Start the database", 3)...) {
		h.must(1, withoutPackage(strings.ReplaceAll(command, "s3.example.com", s3test.Host+" --from-file s3/ca")))
	}
	h.must(1, `supctl exec pg-0 -- psql -c "CREATE TABLE big AS SELECT repeat('x', 1000) FROM generate_series(1, 100000)"`)
	h.must(1, "supctl backup pg archive-base --wait && supctl backup pg archive-test --wait")

	// The primary's disk hangs.
	const commits = `supctl exec pg-0 -- psql -c 'CREATE TABLE t (); DROP TABLE t' || supctl exec pg-1 -- psql -c 'CREATE TABLE t (); DROP TABLE t'`
	h.until(1, "supctl switchover pg --to pg-2 --wait")
	host := strings.Trim(h.must(1, "supctl get vol data-pg-2 -o 'jsonpath={.spec.node}'"), "h\n")
	n, err := strconv.Atoi(host)
	if err != nil {
		t.Fatal(err)
	}
	h.doInLab("hang", host, "nvme")
	h.until(1, commits)
	h.must(n, "timeout 15 systemctl restart supd")
	h.until(1, "supctl ps | grep 'pg-2.*Deposed'")
	h.doInLab("resume", host)

	// The disk fails under the primary. After a restart of supd, its node must still report.
	const shutDownXFS = `mountpoint /mnt/nvme && perl -e 'open(F, "/mnt/nvme"); ioctl(F, 0x8004587d, $flags = pack("L", 2)) or die $!'`
	h.until(1, "supctl switchover pg --to pg-2 --wait")
	h.must(n, shutDownXFS)
	h.until(1, commits)
	h.must(n, "systemctl restart supd")
	h.until(1, "supctl status | grep 'storage class default is unavailable' && supctl ps | grep 'pg-2.*Deposed'")

	// Its host then boots without that disk.
	h.doInLab("cut", host)
	h.doInLab("hide", host, "nvme")
	h.doInLab("boot", host)
	h.until(1, "supctl describe volume data-pg-2 | grep VolumeMissing")
	h.must(n, `test -z "$(ls -A /mnt/nvme)"`)

	// The bare mount point cannot be accepted in the place of a new disk.
	steps := h.commands(runbook, "Steps", 3)
	h.must(n, "echo '/dev/absent /mnt/nvme ext4 noauto' >/etc/fstab && "+steps[0])
	h.until(1, "supctl status -o json | grep 'the disk that belongs at /mnt/nvme is not mounted'")
	h.must(n, "rm -r /mnt/nvme/supd /etc/fstab")

	h.doInLab("off", host)
	h.doInLab("disk", host, "new", "/mnt/nvme", "2G")
	h.doInLab("boot", host)
	h.must(n, steps[0])
	h.until(1, "supctl rebuild pg-2 --dry-run")
	h.must(1, steps[1])
	h.until(1, "supctl exec pg-2 -- psql -Atc 'SELECT count(*) FROM big' | grep -x 100000")
	h.must(1, `lost=$(supctl get vol | grep -o 'data-pg-2\.[^ ]*') && supctl volume release $lost --now --confirm $lost`)
	h.until(1, `test "$(supctl get vol | grep -c data-pg-2)" = 1`)
}

// hostsWithTwoDisks boots a cluster whose nodes have the classes fast and bulk.
func hostsWithTwoDisks(t *testing.T) *manualHosts {
	h := &manualHosts{t: t, lab: labtest.New(t, "faults of data disks")}
	for _, host := range []string{"1", "2", "3"} {
		h.doInLab("disk", host, "fast", "/mnt/fast", "1G")
		h.doInLab("disk", host, "bulk", "/mnt/bulk", "1G")
	}
	h.doInLab("up", "storage_classes=fast=/mnt/fast,bulk=/mnt/bulk")
	return h
}

// twoClassSet has a volume on each data disk.
const twoClassSet = `statefulset "db" {
  isolation = "Private"
  volume "data" { storage_class = "fast" }
  volume "log" { storage_class = "bulk" }
  process "main" { command = ["sleep", "infinity"] }
}`

// TestSoakDiskFaultsInCopies fills, unplugs, swaps and freezes one of a host's two data disks during moves and snapshots.
func TestSoakDiskFaultsInCopies(t *testing.T) {
	waittest.Long(t)
	h := hostsWithTwoDisks(t)
	h.must(2, "mkdir /fast /bulk && mount --bind /mnt/fast /fast && mount --bind /mnt/bulk /bulk && mount --make-rshared / && systemctl restart supd")

	h.until(1, "supctl node cordon h2 && supctl node cordon h3")
	h.must(1, "echo '"+twoClassSet+"' >db.hcl && supctl apply -f db.hcl --wait && supctl node uncordon h2")
	h.must(1, `supctl exec db-0 -- sh -c 'head -c 20M /dev/urandom | tee $SUP_VOLUME_LOG/rows >$SUP_VOLUME_DATA/rows'`)
	intactOn := func(node string) {
		t.Helper()
		h.until(1, `supctl exec db-0 -- sh -c 'cmp $SUP_VOLUME_DATA/rows $SUP_VOLUME_LOG/rows'`)
		h.must(1, "supctl get vol data-db-0 -o wide | grep '"+node+" .* /mnt/fast/' && supctl get vol log-db-0 -o wide | grep '"+node+" .* /mnt/bulk/'")
	}

	// Each fault hits the destination while it receives the data. The discarded copies must disappear afterwards.
	const swap = "umount -l /mnt/fast /mnt/bulk && mount --bind /%s /mnt/fast && mount --bind /%s /mnt/bulk"
	faults := []struct{ begin, symptom, end string }{
		{"! fallocate -l 2G /mnt/fast/filler", "storage class fast is full", "rm /mnt/fast/filler"},
		{"umount -l /mnt/fast", "correct disk", `test -z "$(ls -A /mnt/fast)" && mount --bind /fast /mnt/fast`},
		{fmt.Sprintf(swap, "bulk", "fast"), "belongs to storage class", fmt.Sprintf(swap, "fast", "bulk")},
	}
	for _, fault := range faults {
		h.until(1, "supctl move db-0 --to h2 --bwlimit 256Ki")
		h.until(2, "find /mnt/fast -name '*rows*' | grep .")
		h.must(2, fault.begin)
		h.until(1, "supctl status -o json | grep '"+fault.symptom+"'")
		intactOn("h1")
		h.must(2, fault.end)
		h.until(2, `supctl move --cancel db-0; test -z "$(find /mnt -name '*-db-0.*')"`)
	}

	// A move continues when a frozen disk recovers, and the other disk works in the meantime.
	h.doInLab("hang", "2", "fast")
	h.until(1, "supctl move db-0 --to h2")
	h.until(2, "find /mnt/bulk -name rows | grep .")
	intactOn("h1")
	h.doInLab("resume", "2")
	h.until(1, "supctl get vol data-db-0 | grep -w h2")
	intactOn("h2")

	// Each fault cancels a snapshot, whose copies must disappear too. This cp never finishes, so that the fault comes in time.
	h.until(1, "supctl stop db")
	h.must(2, `printf '#!/bin/sh\n/bin/cp "$@" && exec sleep 1000\n' >/usr/local/bin/cp && chmod 755 /usr/local/bin/cp`)
	for _, fault := range faults {
		h.until(1, "supctl volume snapshot db --name broken --copy --wait=false")
		h.until(2, "test $(pgrep -cxf 'sleep 1000') = 2")
		h.must(2, fault.begin)
		h.until(2, "supctl status | grep 'the snapshot of db failed' && ! pgrep -xf 'sleep 1000'")
		h.must(2, fault.end)
		h.until(2, "test $(find /mnt -name '*-db-0.*' | wc -l) = 2 && cmp $(find /mnt -name rows)")
		h.must(1, "! supctl volume restore db --snapshot broken --copy --dry-run")
	}
	h.must(2, "rm /usr/local/bin/cp")

	// A snapshot continues when a frozen disk recovers.
	h.until(1, "supctl volume snapshot db --name whole --copy --wait=false")
	h.doInLab("hang", "2", "fast")
	h.until(2, "test $(find /mnt/bulk -name rows | wc -l) = 2")
	h.doInLab("resume", "2")
	h.until(1, "supctl volume restore db --snapshot whole --copy --dry-run")
	h.must(2, "rm $(supctl get vol data-db-0 -o 'jsonpath={.status.path}')/rows")
	h.must(1, "supctl volume restore db --snapshot whole --copy --confirm db && supctl start db")
	intactOn("h2")

	// The host is reinstalled, and keeps its data disks.
	h.doInLab("off", "2")
	if err := os.RemoveAll(h.lab.Host(2) + "/disk"); err != nil {
		t.Fatal(err)
	}
	h.doInLab("boot", "2")
	h.until(1, "supctl node forget h2 --confirm h2")
	token := printedToken.FindString(h.must(1, "supctl cluster join-token"))
	h.must(2, "supd join "+token+" --storage-class fast=/mnt/fast --storage-class bulk=/mnt/bulk")
	h.until(1, "test $(supctl get vol | grep -cw Found) = 2")
	h.must(1, `supctl status | grep 'volume adopt' && supctl get vol | awk '/Found/ { print $1 }' | xargs -n 1 supctl volume adopt`)
	intactOn("h2")
	h.until(1, `! supctl get vol | grep -F ' h2.'`)

	// The definition names a class that only a cordoned node has.
	h.must(3, "mkdir /srv/new && supd init --storage-class new=/srv/new 2>&1 | grep 'empty directory on the system disk'")
	h.until(1, "sed s/fast/new/ db.hcl | supctl apply -f - 2>&1 | grep 'h2 lacks storage class new'")
	h.must(1, "supctl move db-0 2>&1 | grep 'new is not configured on node h2'")
	h.must(1, "supctl node uncordon h3 && supctl move db-0 --wait")
	h.must(3, "cmp /srv/new/supd/volumes/*/*/data/rows /mnt/bulk/supd/volumes/*/*/data/rows")

	// A disk is mounted over that directory, which nothing had announced as a mount point.
	h.must(3, "mount --make-rshared / && systemctl restart supd && mount -t tmpfs -o mode=755 late /srv/new")
	h.until(1, "supctl delete member db-0")
	h.until(1, "supctl describe volume data-db-0 | grep VolumeMissing")
	h.must(3, `test -z "$(ls -A /srv/new)" && umount /srv/new`)
	h.until(1, `supctl exec db-0 -- sh -c 'cmp $SUP_VOLUME_DATA/rows $SUP_VOLUME_LOG/rows' && ! supctl status | grep 'is unavailable'`)

	// The class's disk is replaced while the member keeps running, so the move's source has the only copy again.
	const hasSecondCopy = `supctl get vol -o json | grep 'its data was moved to data-db-0"'`
	h.must(1, hasSecondCopy)
	h.must(3, "mv /srv/new/supd /srv/dead")
	h.until(1, "supctl status | grep 'storage class new is unavailable'")
	h.must(3, "install -D /dev/null /srv/new/supd/volumes/.pool")
	h.until(1, "supctl status | grep 'no longer in storage class new' && ! "+hasSecondCopy)
}

// TestSoakRestartBesideAHungDisk restarts a daemon that waits for a frozen disk. A fenced member on the other disk must keep running.
func TestSoakRestartBesideAHungDisk(t *testing.T) {
	waittest.Long(t)
	h := hostsWithTwoDisks(t)
	const apply = `echo 'statefulset "%s" {
	  on_node_loss = "Fence"
	  volume "data" { storage_class = "%s" }
	  process "main" { command = ["sleep", "%d"] }
	}' | supctl apply -f -`
	h.until(1, "supctl node cordon h2 && supctl node cordon h3")
	h.must(1, fmt.Sprintf(apply, "healthy", "bulk", 1001)+" --wait")
	h.must(1, fmt.Sprintf(apply, "running", "fast", 1002)+" --wait")
	h.must(1, fmt.Sprintf(apply, "starting", "fast", 1003)+" --wait")
	const processes = "pgrep -xf 'sleep 100[12]'"
	before := h.must(1, processes)

	h.doInLab("hang", "1", "fast")
	h.must(1, "supctl delete member starting-0 && "+fmt.Sprintf(apply, "new", "fast", 1004))
	h.until(1, "grep -E 'percpu_rwsem_wait|sb_start_write' /proc/$(cat /var/lib/supd/supd.pid)/task/*/wchan")
	for range 2 { // the second restart finds the first daemon still in the unit
		h.must(1, "timeout 15 systemctl restart supd")
		h.until(1, "supctl status | grep 'storage class fast is unavailable' && supctl ps | grep 'healthy-0.*Running'")
	}
	h.must(1, fmt.Sprintf(apply, "later", "bulk", 1005)+" --wait --timeout 1m")
	h.must(1, "systemctl show supd | grep -x TimeoutStopUSec=20s")
	h.must(1, "supd check | grep '^error *storage-class .*not responding'")

	h.doInLab("resume", "1")
	h.until(1, "test $(pgrep -cxf 'sleep 100.') = 5 && supctl status | grep '5 of 5 members ready'")
	if after := h.must(1, processes); after != before {
		t.Errorf("got the processes %q, want %q as before the restart", after, before)
	}

	// Status shows that a running member has lost its volume to a new disk, until the old disk returns.
	const isLost = "supctl status | grep data-running-0"
	h.must(1, "mount --make-rshared / && systemctl restart supd")
	h.must(1, "mount -t tmpfs -o mode=755 new /mnt/fast && install -D /dev/null /mnt/fast/supd/volumes/.pool")
	h.until(1, isLost)
	h.must(1, "supctl status | tee /dev/stderr | grep runbook")
	h.must(1, "umount -l /mnt/fast")
	h.until(1, "! "+isLost)
}

// The members have no probe, and supd has no other work on the disk.
func TestSoakDrainBesideAHungDisk(t *testing.T) {
	waittest.Long(t)
	h := hostsWithTwoDisks(t)
	h.must(1, `echo 'statefulset "web" {
	  replicas = 3
	  placement { max_per_node = 1 }
	  volume "data" { storage_class = "fast" }
	  process "main" {
	    command = ["sh", "-c", "while sleep 1; do echo >$SUP_VOLUME_DATA/row; done"]
	    stop { timeout = "1s" }
	  }
	}' | supctl apply -f - --wait`)
	const process = "pgrep -of '^sh -c while'"
	before := h.must(3, process)

	h.doInLab("hang", "1", "fast")
	h.until(2, "supctl get members -o yaml | grep 'reason: DiskError'")
	const member = "$(supctl ps | grep -w h1 | grep -o 'web-[0-9]' | head -n 1)"
	h.must(2, "! supctl scale web --replicas 2")
	h.must(2, "supctl node drain h3")
	for range 8 { // the first report of each daemon races with its look at the disk
		h.must(1, "systemctl restart supd")
		h.must(2, "! supctl node drain h3 --wait --timeout 3s")
	}
	if after := h.must(3, process); after != before {
		t.Errorf("got the process %q on the drained node, want %q", after, before)
	}

	h.must(2, "supctl delete member "+member)
	h.until(2, "supctl status | grep SIGKILL")
	h.doInLab("resume", "1")
	h.must(2, "supctl node drain h3 --wait --timeout 2m")
}

func TestSoakMoveBesideAHungDisk(t *testing.T) {
	waittest.Long(t)
	h := hostsWithTwoDisks(t)
	h.until(1, "supctl node cordon h2 && supctl node cordon h3")
	h.must(1, "echo '"+twoClassSet+"' | supctl apply -f - --wait")
	h.must(1, "supctl node uncordon h2")

	h.doInLab("hang", "1", "fast")
	h.must(1, "supctl move db-0 --to h2")
	h.until(1, "supctl status | grep 'storage class fast is unavailable'")
	h.must(1, "timeout 15 systemctl restart supd")

	// The new daemon does not touch the hung disk, so the destination's next attempt cancels the move.
	h.until(2, "supctl status | grep -A 1 'the move of db-0 failed' | grep 'not responding'")
	h.doInLab("resume", "1")
	h.until(2, "supctl ps | grep db-0 | grep -w h1 | grep Running | grep -w yes")

	h.until(2, "supctl move db-0 --to h2")
	h.until(2, "supctl ps | grep db-0 | grep -w h2 | grep Running")
}
