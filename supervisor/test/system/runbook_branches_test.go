package system

import (
	"strings"
	"testing"

	"supd/supervisor/test/labtest"
	"supd/supervisor/test/waittest"
)

// branchSet has a member on each host, and stays off the address pool.
const branchSet = `statefulset "pg" {
  replicas  = 3
  min_ready = "0s"
  network { mode = "Node" }
  volume "data" {}
  process "main" { command = ["sleep", "infinity"] }
}`

// TestLabRunbookBranches follows the branches of the runbooks that need a host's own fstab or network.
func TestLabRunbookBranches(t *testing.T) {
	waittest.Long(t)
	h := &manualHosts{t: t, lab: labtest.New(t, "the branches of the runbooks")}
	for _, host := range []string{"1", "2", "3"} {
		h.doInLab("disk", host, "nvme", "/mnt/nvme", "1G")
	}
	h.doInLab("up", "storage_classes=default=/mnt/nvme")
	h.until(1, "[ $(supctl get nodes | grep -w Ready | grep -cw voter) = 3 ]")
	h.must(1, "echo '"+branchSet+"' >postgres.hcl && supctl apply -f postgres.hcl --wait")

	recoverAddressPool(h)
	fallBackToSystemDisk(h)
}

// recoverAddressPool recovers the cluster from a snapshot that was taken before the members moved into a pool.
func recoverAddressPool(h *manualHosts) {
	const addresses = "supctl get members -o 'jsonpath={.items[*].spec.ip}'"
	r := h.runbook(lostQuorumPage)
	h.must(1, "supctl cluster snapshot save monday.supd && supctl cluster address-pool 10.77.0.128/28")
	h.must(1, "sed -i s/Node/Pool/ postgres.hcl && supctl apply -f postgres.hcl --wait")
	before := h.must(1, addresses)

	for n := 1; n <= 3; n++ {
		h.must(n, "systemctl stop supd && rm -r "+raftStore)
	}
	r.follow("If no voter is usable", 1)
	steps := r.blocks("Steps", quorumBlocks)
	r.enter(2, steps[quorumRejoin], "node-4", "h2")
	r.enter(3, steps[quorumRejoin], "node-4", "h3")
	h.until(1, "[ $(supctl get nodes | grep -w Ready | grep -cw voter) = 3 ]")
	h.until(1, "supctl status -o json | grep OutsidePool")

	for _, command := range h.commands(lostQuorumPage, "Set the address pool again", 2) {
		h.must(1, strings.ReplaceAll(command, "10.0.0.128", "10.77.0.128"))
	}
	r.enter(1, steps[quorumUnfreeze])
	h.must(1, "supctl apply -f postgres.hcl --wait && supctl wait sts/pg --for=healthy")
	h.until(1, "supctl status | grep '^all is well'")
	if after := h.must(1, addresses); after != before {
		h.t.Errorf("the members have the addresses %s after the recovery, want %s", after, before)
	}
}

// fallBackToSystemDisk takes the disk of pg-2 away, and gives that member a volume below the bare mount point.
func fallBackToSystemDisk(h *manualHosts) {
	const page = "runbooks/dead-disk.md"
	host := 1
	for host < 3 && h.must(host, "find /mnt/nvme -name 'data-pg-2*'") == "" {
		host++
	}
	h.must(host, "umount -l /mnt/nvme && echo '/dev/absent /mnt/nvme ext4 noauto,nofail' >>/etc/fstab && systemctl daemon-reload")
	h.must(host, "systemctl restart supd") // the disk is intact, and the daemon still has it in its mount namespace
	h.until(1, "supctl status | grep 'storage class default is unavailable'")

	h.typed(page, "Use the system disk", host, host, host)
	steps := h.commands(page, "Steps", 3)
	h.must(host, steps[0])
	h.until(1, "supctl status | grep 'no longer in storage class'")
	h.until(1, "! supctl status | grep 'storage class default is unavailable on'") // the node reports the disk with its next heartbeat
	h.must(1, steps[1])
	h.must(host, `! mountpoint /mnt/nvme && ls -d "$(supctl get vol data-pg-2 -o 'jsonpath={.status.path}' | grep ^/mnt/nvme/)"`)
}
