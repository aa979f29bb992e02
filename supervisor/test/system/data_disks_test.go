package system

import (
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
	h.doInLab("up", "installed")
	repository.connect(t, h.lab)
	h.createProductionCluster()

	h.must(1, "cp s3/access-key s3/secret-key .")
	for _, command := range append(h.commands(guide, "Store the secrets", 4), h.commands(guide, "Start the database", 3)...) {
		h.must(1, withoutPackage(strings.ReplaceAll(command, "s3.example.com", s3test.Host+" --from-file s3/ca")))
	}
	h.must(1, `supctl exec pg-0 -- psql -c "CREATE TABLE big AS SELECT repeat('x', 1000) FROM generate_series(1, 100000)"`)
	h.must(1, "supctl backup pg archive-base --wait && supctl backup pg archive-test --wait")

	// The primary's disk hangs.
	const commits = `supctl exec pg-0 -- psql -c 'CREATE TABLE after ()' || supctl exec pg-1 -- psql -c 'CREATE TABLE after ()'`
	h.until(1, "supctl switchover pg --to pg-2 --wait")
	h.must(1, "supctl get vol data-pg-2 -o wide | grep 'h3 .* /mnt/nvme/supd/.* default '")
	h.doInLab("hang", "3", "nvme")
	h.until(1, commits)

	// Its host then boots without that disk.
	h.doInLab("cut", "3")
	h.doInLab("hide", "3", "nvme")
	h.doInLab("boot", "3")
	h.until(1, "supctl describe volume data-pg-2 | grep VolumeMissing")
	h.must(3, `test -z "$(ls -A /mnt/nvme)"`)

	h.doInLab("off", "3")
	h.doInLab("disk", "3", "new", "/mnt/nvme", "2G")
	h.doInLab("boot", "3")
	steps := h.commands(runbook, "Steps", 2)
	h.must(3, steps[0])
	h.until(1, "supctl rebuild pg-2 --dry-run")
	h.must(1, steps[1])
	h.until(1, "supctl exec pg-2 -- psql -Atc 'SELECT count(*) FROM big' | grep -x 100000")
	h.must(1, `lost=$(supctl get vol | grep -o 'data-pg-2\.[^ ]*') && supctl volume release $lost --now --confirm $lost`)
	h.until(1, `test "$(supctl get vol | grep -c data-pg-2)" = 1`)
}
