package system

import (
	"testing"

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
		  process "main" { command = ["sleep", "infinity"] }
		}`
		addRow    = `supctl exec db-0 -- sh -c 'echo row >>$SUP_VOLUME_DATA/rows'`
		countRows = `supctl exec db-0 -- sh -c 'wc -l <$SUP_VOLUME_DATA/rows' | grep -x `
		isRefused = "supctl get member db-0 -o json | grep VolumeOutdated"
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

	// The host reboots with a copy that was taken while the member ran.
	h.must(1, "cp -a /srv/big /srv/live && "+addRow)
	h.must(1, "systemctl stop supd-members && mv /srv/big /srv/original && mv /srv/live /srv/big")
	h.doInLab("off", "1")
	h.doInLab("boot", "1")
	h.until(1, isRefused)

	// A copy that was taken after the shutdown starts without a question.
	h.must(1, "systemctl stop supd-members && rm -r /srv/big && cp -a /srv/original /srv/big && systemctl start supd")
	h.until(1, countRows+"3")
}
