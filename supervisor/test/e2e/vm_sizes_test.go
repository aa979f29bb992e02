package e2e

import (
	"strings"
	"testing"
	"time"

	"supd/supervisor/test/manualtest"
)

const sizesGuide = "../../../configs/docs/guides/enforce-sizes.md"

// The set db runs twice: in the namespace default, which uses the data directory on ext4, and in the namespace xfs,
// which uses a storage class on a second disk.
const (
	volumesDir = "/var/lib/supd/volumes"
	classDir   = "/mnt/supd/volumes"
	// originals matches the first directory of each set.
	originals = "{" + volumesDir + "/default," + classDir + "/xfs}/data-db-0.*/data"
	// inBoth runs a script in the original directory of each set.
	inBoth = `set -e; for d in $(cat /tmp/dirs); do cd $d; `
	// reported is the size that statfs reports for the working directory, in MiB.
	reported = `$(($(stat -f -c '%b * %S' .) >> 20))`
)

// enforceSizes follows the guide to enforced sizes on XFS and ext4.
func enforceSizes(t *testing.T, m *machine) {
	began := time.Now()
	step := func(what string) { t.Logf("%s: %s", time.Since(began).Round(time.Second), what) }
	both := func(script string) string { return inBoth + script + "; done" }
	setEnforce := func(value string) {
		m.do(`sed -i 's/^enforce_sizes:.*/enforce_sizes: ` + value + `/' /etc/supd/supd.yaml`)
	}
	defer func() {
		if t.Failed() {
			t.Log(m.try(`supctl status; supctl get volumes -A -o wide; df ` + originals))
		}
	}()
	guide := map[string]manualtest.Typed{}
	for _, b := range manualtest.Blocks(t, sizesGuide) {
		for _, c := range b.ForSet("db").Typed() {
			guide[c.Command] = c
		}
	}
	// follow runs a command of the guide until it prints what the guide shows.
	follow := func(command string) {
		t.Helper()
		c, ok := guide[command]
		if !ok {
			t.Fatalf("the guide does not have the command %q", command)
		}
		delete(guide, command)
		m.untilOutput(command, func(out string) bool { return len(c.Missing(out)) == 0 })
	}

	step("a file system without prjquota is reported")
	m.do(`mount -t xfs /dev/vdb /mnt`)
	m.do(`supd check --enforce-sizes=true --storage-classes xfs=/mnt | grep '^warning *project-quota .*/mnt was not mounted with prjquota'`)
	m.do(`umount /mnt && mount -t xfs -o prjquota /dev/vdb /mnt`)
	m.do(`sed -i 's|^storage_classes:|& {xfs: /mnt}|' /etc/supd/supd.yaml && systemctl restart supd`)
	follow("supd check --enforce-sizes=true")

	step("running members get no limit")
	m.do(`cp /vm/db.hcl /tmp && sed 's/size = "8Mi"/\n&\nstorage_class = "xfs"\n/' /vm/db.hcl >/tmp/xfs.hcl`)
	const apply = `supctl apply -f /tmp/db.hcl && supctl apply -f /tmp/xfs.hcl -n xfs`
	m.until(apply)
	m.until(`ls ` + originals + `/old/file && echo ` + originals + ` >/tmp/dirs`)
	setEnforce("true")
	follow("systemctl restart supd")
	m.until(`[ $(supctl status -o json | grep -o '"SizeNextStart"' | wc -l) = 2 ]`)

	step("a start sets the limit, and existing files count")
	follow("supctl restart db")
	m.until(`supctl restart db -n xfs`)
	m.until(both(`[ ` + reported + ` = 8 ]`))
	m.do(both(`[ $(($(stat -f -c '%a * %S' .) >> 20)) -le 7 ]; mkdir new; ln old/file new/file`))
	follow("supctl get volumes")

	step("members fail at the limit")
	m.until(`[ $(pgrep -c -u nobody -x sleep) = 2 ]`)
	m.do(both(`touch grow; chown -R nobody: .`) + `; kill $(pgrep -u nobody -x sleep)`)
	follow("supctl explain db-0")
	m.until(`supctl explain db-0 -n xfs | grep 'Increase the size'`)
	m.do(both(`[ $(du -sk . | cut -f1) -le 8200 ]`))

	step("a larger size applies without a start")
	m.do(`sed -i s/8Mi/16Mi/ /tmp/db.hcl /tmp/xfs.hcl && ` + apply)
	m.until(both(`[ ` + reported + ` = 16 ]; [ $(stat -c %s table) = $((12 << 20)) ]`))

	step("a clone of a volume that is mostly full gets its own project")
	m.until(`supctl stop db -n xfs --accept-unhealthy db-0`)
	m.do(`supctl volume snapshot db -n xfs --name s --copy && supctl volume restore db -n xfs --snapshot s --copy --confirm db && supctl start db -n xfs --wait=false`)
	m.until(`cd $(supctl get volume data-db-0 -n xfs -o 'jsonpath={.status.path}') && [ ` + reported + ` = 16 ] && pwd >/tmp/restored`)
	if got := m.do(`lsattr -dp ` + classDir + `/xfs/data-db-0.*/data | awk '{ print $1 }' | sort -u`); len(strings.Fields(got)) != 3 {
		t.Errorf("the original, the snapshot and the restored volume have the projects %q, want three different ones", got)
	}

	step("a released volume loses its limit")
	m.do(`supctl delete sts db --wait --timeout 300s && supctl volume release data-db-0`)
	m.until(`cd ` + volumesDir + `/.trash/default/data-db-0.*/data && [ ` + reported + ` -gt 100 ]`)

	step("without the setting, limits are removed")
	setEnforce("false")
	m.do(`systemctl restart supd`)
	m.until(`cd $(cat /tmp/restored) && [ ` + reported + ` -gt 100 ]`)
	m.until(`supctl delete member db-0 -n xfs`)
	m.until(`[ "$(lsattr -dp $(cat /tmp/restored){,/old/file} | awk '{ print $1 }' | sort -u)" = 0 ]`)
	m.do(`supctl delete sts db -n xfs`)
	step("done")
	for command := range guide {
		t.Errorf("the guide's command %q was not run", command)
	}
}
