package system

import (
	"os"
	"strconv"
	"testing"

	"supd/supervisor/test/labtest"
	"supd/supervisor/test/waittest"
)

// TestLabLargerDisk moves a class to another disk in the ways that administrators do, while a member records its starts there.
func TestLabLargerDisk(t *testing.T) {
	waittest.Long(t)
	h := hostsWithTwoDisks(t)
	const (
		definition = `statefulset "db" {
		  isolation = "Private"
		  min_ready = "0s"
		  volume "data" { storage_class = "fast" }
		  process "main" {
		    command = ["sh", "-c", "cd $SUP_VOLUME_DATA; trap \"while test -e hold; do touch held; sleep 0.1; done\" TERM; sleep infinity & wait"]
		  }
		}`
		addRow    = `supctl exec db-0 -- sh -c 'echo row >>$SUP_VOLUME_DATA/rows'`
		countRows = `supctl exec db-0 -- sh -c 'wc -l <$SUP_VOLUME_DATA/rows' | grep -x `
		isRefused = `supctl get member db-0 -o json | grep VolumeOutdated && supctl describe member db-0 | grep '/accept$'`
	)
	h.must(1, "mount --make-rshared / && systemctl restart supd-keeper supd")
	h.until(1, "supctl node cordon h2 && supctl node cordon h3")
	h.must(1, "echo '"+definition+"' | supctl apply -f - --wait && "+addRow)

	// The member neither sees nor holds the disk that it does not use.
	h.must(1, "test -e /mnt/bulk/supd/volumes/.pool && ! supctl exec db-0 -- test -e /mnt/bulk/supd/volumes/.pool")
	h.must(1, "findmnt -no SOURCE /mnt/bulk >device && umount /mnt/bulk")
	h.must(1, `cat $(pgrep -xf 'sleep infinity' | sed 's,.*,/proc/&/mountinfo,') >mounts && grep /mnt/fast mounts && ! grep -wf device mounts`)

	// The class gets a copy as its directory while the member runs. A second copy after the stop is current.
	h.must(1, "mkdir /srv/big && systemctl stop supd && cp -a /mnt/fast/supd /srv/big")
	h.must(1, "sed -i s,/mnt/fast,/srv/big, $(grep -rl /mnt/fast /etc/supd) && systemctl start supd")
	h.until(1, "supctl status -o json | grep 'is a copy, and member db-0 still writes'")
	h.must(1, addRow+" && supctl delete member db-0")
	h.until(1, isRefused)
	h.must(1, "systemctl stop supd && rm -r /srv/big/supd && cp -a /mnt/fast/supd /srv/big && systemctl start supd")
	h.until(1, countRows+"2")

	// The host reboots with a copy that was taken while the member was shutting down.
	h.must(1, addRow+` && supctl exec db-0 -- sh -c 'touch $SUP_VOLUME_DATA/hold' && systemctl stop --no-block supd-members`)
	h.until(1, "ls /srv/big/supd/volumes/default/*/data/held")
	h.must(1, "cp -a /srv/big /srv/live && rm /srv/big/supd/volumes/default/*/data/hold")
	h.must(1, "systemctl stop supd-members && mv /srv/big /srv/original && mv /srv/live /srv/big")
	h.doInLab("off", "1")
	h.doInLab("boot", "1")
	h.until(1, isRefused)

	// A copy that was taken after the shutdown starts without a question.
	h.must(1, "systemctl stop supd-members && rm -r /srv/big && cp -a /srv/original /srv/big && systemctl start supd")
	h.until(1, countRows+"3")
}

// TestLabMovedDisk carries a class's disk to another path on another node, and back.
func TestLabMovedDisk(t *testing.T) {
	waittest.Long(t)
	h := &manualHosts{t: t, lab: labtest.New(t, "a disk that moves to another host")}
	h.doInLab("disk", "2", "bulk", "/mnt/bulk")
	h.doInLab("up")
	const (
		definition = `statefulset "db" {
		  isolation = "Private"
		  min_ready = "0s"
		  volume "data" {
		    storage_class = "bulk"
		    size          = "1Gi"
		  }
		  process "main" { command = ["sleep", "infinity"] }
		}`
		addRow  = `supctl exec db-0 -- sh -c 'echo $SUP_NODE >>$SUP_VOLUME_DATA/rows'`
		hasRows = `supctl exec db-0 -- sh -c 'xargs <$SUP_VOLUME_DATA/rows' | grep -x `
	)
	carry := func(from, to int, dir string) {
		source, target := strconv.Itoa(from), strconv.Itoa(to)
		h.doInLab("off", source)
		h.doInLab("off", target)
		h.doInLab("hide", source, "bulk")
		h.doInLab("disk", target, "bulk", dir)
		if err := os.Rename(h.lab.Host(from)+"/disks/bulk.img", h.lab.Host(to)+"/disks/bulk.img"); err != nil {
			t.Fatal(err)
		}
		h.doInLab("boot", source)
		h.doInLab("boot", target)
	}

	// The member does not see the class through another mount either.
	h.until(2, "supctl get nodes")
	h.must(2, "mkdir /alias && mount --bind /mnt/bulk /alias && systemctl restart supd-keeper && supd init --storage-class bulk=/mnt/bulk")
	h.must(1, "echo '"+definition+"' >db.hcl")
	h.until(1, "supctl plan -f db.hcl 2>&1 | grep 'on node h2 has only'")
	h.must(1, "supctl apply -f db.hcl --wait && "+addRow)
	h.must(2, "test -e /alias/supd/volumes/.pool && supctl exec db-0 -- test ! -e /alias/supd/volumes/.pool")

	h.must(1, "supctl stop db && supctl volume snapshot db --name first --copy")
	carry(2, 3, "/mnt/other")
	h.until(3, "supd init --storage-class bulk=/mnt/other")
	h.until(1, "supctl status | grep 'data-db-0 was found on node h3'")
	h.must(1, "supctl volume adopt data-db-0 && supctl start db && "+addRow+" && "+hasRows+"'h2 h3'")
	h.must(1, "! supctl get volumes | grep -w h2")

	// This time, the member is not stopped first.
	carry(3, 2, "/mnt/bulk")
	h.until(1, "supctl get member db-0 -o json | grep VolumeMissing && supctl explain db-0 | grep 'volume adopt data-db-0'")
	h.must(1, "supctl volume adopt data-db-0 2>&1 | grep 'First run: supctl stop db-0'")
	h.must(1, "supctl stop db-0 && supctl volume adopt data-db-0 && supctl start db-0 && "+hasRows+"'h2 h3'")
	h.must(1, "supctl stop db && supctl volume restore db --snapshot first --copy --confirm db && supctl start db && "+hasRows+"h2")
}
