package e2e

import (
	"strings"
	"testing"

	"supd/supervisor/test/waittest"
)

// TestSoakPlatformArm64 runs the deb package for arm64.
func TestSoakPlatformArm64(t *testing.T) {
	packages := strings.Fields("linux-image-arm64 rsync redis-server")
	q := newQEMU(t, guest{board: arm64Board, suite: "trixie", packages: packages, memoryMiB: 2048, countsInstructions: true})
	q.addPackage()
	m := &machine{computer: q}
	m.through(t, []part{
		{"init", q.initPackage},
		{"members", startMembers},
		{"refused scale-down", refuseScaleDown},
		{"filtered Redis", startFilteredRedis},
		{"reboot", shutDown},
		{"Redis after the reboot", func(_ *testing.T, m *machine) {
			m.until(`supctl exec cache-0 -- redis-cli GET greeting | grep -x hello`)
		}},
	})
}

// TestSoakPlatformAppArmor runs every kind of MariaDB server that supd starts under the unchanged profile of Debian testing.
func TestSoakPlatformAppArmor(t *testing.T) {
	packages := strings.Fields("linux-image-cloud-amd64 rsync apparmor mariadb-server mariadb-backup zstd")
	q := newQEMU(t, guest{board: amd64Board, suite: "testing", packages: packages, memoryMiB: 3072, countsInstructions: true})
	q.addPackage()
	m := &machine{computer: q}
	m.through(t, []part{
		{"init", q.initPackage},
		{"confined set", startConfinedSet},
		{"switchover", switchConfinedSet},
		{"archive", restoreConfinedSet},
		{"denials", checkDenials},
	})
}

// initPackage completes the package's installation, and creates a cluster.
func (q *qemu) initPackage(t *testing.T, m *machine) {
	m.boot()
	t.Log(m.do(`uname -rm; getconf PAGESIZE`))
	m.do(`/DEBIAN/postinst configure`)
	m.do(`sed -i '/^address_plan:/d' /etc/supd/supd.yaml && echo 'address_plan: loopback' >>/etc/supd/supd.yaml`) // replicas share the host
	t.Log(m.do(`supd init`))
	q.keepInstallation(t, m)
}

// await runs a script whose commands wait for a database, and explains a failure.
func (m *machine) await(script string) {
	m.t.Helper()
	if _, err := m.run(m.t, 5*waittest.Patience, script); err != nil {
		m.t.Log(m.try(`supctl status; tail -n 20 /var/lib/supd/logs/*/*/*.log; ` + listDenials))
		m.t.Fatalf("a script failed in the machine: %s: %v", script, err)
	}
}

func refuseScaleDown(t *testing.T, m *machine) {
	m.until(`supctl stop web-1`)
	if out, err := m.try(`supctl scale web --replicas 2`); err == nil || !strings.Contains(out, "not all members are healthy") {
		t.Errorf("the scale-down printed %q, want a refusal because of the stopped member", out)
	}
	m.do(`supctl start web-1`)
	m.until(webReady)
}

func startFilteredRedis(t *testing.T, m *machine) {
	m.await(`supctl apply -f /vm/cache.hcl --wait --timeout 10m`)
	m.until(`supctl exec cache-0 -- redis-cli SET greeting hello | grep -x OK`)
	t.Log(m.do(`redis-server --version && grep -P '^Seccomp:\t2' /proc/$(pgrep -ox redis-server)/status`))

	const filtered = `unshare --user true`
	m.do(`setpriv --reuid redis --regid redis --clear-groups --no-new-privs ` + filtered)
	if out, err := m.try(`supctl exec cache-0 -- ` + filtered); err == nil || !strings.Contains(out, "unshare failed: Operation not permitted") {
		t.Errorf("%s printed %q under the filter, want a refusal", filtered, out)
	}
}

func startConfinedSet(t *testing.T, m *machine) {
	t.Log(m.do(`mariadbd --version && sysctl kernel.printk_ratelimit=0 && apparmor_parser --replace /etc/apparmor.d/mariadbd`))
	m.do(`supd check | grep 'profile mariadbd would confine'`)

	m.await(`install -d -o mysql /srv/archive && supctl apply -f /vm/maria.hcl --wait --timeout 20m`)
	m.do(`supd check | grep 'profile mariadbd confines default/maria-0.* default/maria-1'`)
	m.do(`supctl logs maria-0 | grep 'ready for connections'`)
	m.do(`supctl exec maria-1 -- sh -ec 'test ! -e /var/lib/mysql/.supd-logical-copy; program-certificate'`)
}

func switchConfinedSet(_ *testing.T, m *machine) {
	m.do(`supctl exec maria-0 -- mariadb -e 'CREATE TABLE app.t AS SELECT 1 AS n'`)
	m.await(`supctl wait sts/maria --for=condition=BackedUp --timeout 10m`)
	m.until(`supctl switchover maria`)
	m.until(`supctl get sts maria -o 'jsonpath={.status.replication.primary}' | grep -x maria-1`)
	m.await(`supctl wait sts/maria --for=ready --timeout 10m`)

	m.do(`supctl exec maria-1 -- mariadb -e 'UPDATE app.t SET n = 2'`)
	m.until(`supctl exec maria-0 -- mariadb -NBe 'SELECT n FROM app.t' | grep -x 2`)
}

func restoreConfinedSet(_ *testing.T, m *machine) {
	m.await(`supctl backup maria archive-base --wait --timeout 10m && supctl backup maria archive-test --wait --timeout 10m`)
	m.await(`supctl restore maria --as copy --wait --timeout 10m`)
	m.do(`supctl exec copy-0 -- mariadb -NBe 'SELECT n FROM app.t' | grep -x 2`)
}

// listDenials prints each operation and path that AppArmor has denied.
const listDenials = `journalctl --boot -o cat | sed -n 's/.*apparmor="DENIED" \(.*\) pid=.*/\1/p' | sort -u`

// checkDenials allows that the server loses the volume's lock, which any program may close.
func checkDenials(t *testing.T, m *machine) {
	m.do(`touch /srv/denied.cnf; ! mariadbd --defaults-file=/srv/denied.cnf --print-defaults`)
	denials := m.untilOutput(listDenials, func(out string) bool { return strings.Contains(out, "/srv/denied.cnf") })
	t.Log(denials)

	for line := range strings.Lines(denials) {
		isLock := strings.Contains(line, `"file_inherit"`) && strings.Contains(line, "/lock.")
		if strings.Contains(line, "supd") && !isLock {
			t.Errorf("AppArmor has denied one of supd's files: %s", line)
		}
	}
}
