package system

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"supd/supervisor/test/labtest"
	"supd/supervisor/test/waittest"
)

// laptopHost is the host of the lab that is not a node.
const laptopHost = 4

// shopProgram is one version of a program. It logs that version and the checksum of its password.
const shopProgram = `#!/bin/sh
echo "version %d $(printf %%s "$PASSWORD" | sha256sum)"
exec sleep infinity
`

// shopSet runs one version of shopProgram. The volume keeps each member on its node.
const shopSet = `statefulset "shop" {
  replicas  = 3
  min_ready = "0s"
  artifact "app" {
    url    = "http://10.77.0.4:8099/shop-%d.tar.gz"
    sha256 = %q
  }
  volume "data" {}
  process "main" {
    user    = "nobody"
    command = ["${artifact.app}/shop"]
    env     = [{ name = "PASSWORD", from_secret = "shop/password" }]
  }
}
`

// TestLabHostsRemote deploys, updates and rolls back a program, and rotates its password, from a host that is not a node.
// No command runs on a node after the operator has received a token.
func TestLabHostsRemote(t *testing.T) {
	waittest.Long(t)
	l := newLaptop(t)
	l.must("systemd-run --unit file-server /usr/bin/file-server 10.77.0.4:8099 /root/files")
	l.until("ss -Hltn sport = :8099 | grep LISTEN")

	l.must("printf first-password | supctl secret create shop --from-file password=-")
	l.deploy(1)
	l.expect(1, "first-password")
	l.deploy(2)
	l.expect(2, "first-password")

	l.must("systemctl stop file-server && rm -r files")
	l.must("supctl rollout undo shop --wait --timeout 2m")
	l.expect(1, "first-password")

	const processes = `supctl get members -o 'jsonpath={range .items[*]}{.spec.epoch} {.status.processes[0].pid}{"\n"}{end}'`
	before := l.must(processes)
	l.must("printf second-password | supctl secret update shop --from-file password=-")
	l.until("supctl status -o json | grep SecretChanged")
	if after := l.must(processes); after != before {
		t.Errorf("epochs and PIDs before the secret changed:\n%s\nafter it changed:\n%s", before, after)
	}
	l.must("supctl restart shop --wait --timeout 2m")
	l.expect(1, "second-password")
	l.until("supctl status -o json >problems && ! grep SecretChanged problems")
}

// laptop runs commands on laptopHost, with an operator's token.
type laptop struct{ hosts *manualHosts }

// newLaptop boots a cluster of three nodes, and a fourth host on which supd never runs.
func newLaptop(t *testing.T) laptop {
	t.Helper()
	h := &manualHosts{t: t, lab: labtest.New(t, "operating a cluster from another host")}
	installStandIns(t, h.lab.Layer()+"/usr/bin")
	h.doInLab("up")
	h.doInLab("new", strconv.Itoa(laptopHost), "installed")
	h.must(1, "supctl auth create ci --role operator --out ci.token")
	token := strings.TrimSpace(h.must(1, "cat ci.token"))
	h.write(laptopHost, "account", "export SUPCTL_ADDR=https://10.77.0.1:7950 SUPCTL_TOKEN="+token+"\n")
	h.must(laptopHost, "mkdir files && ! test -e /var/lib/supd/node.json")
	return laptop{h}
}

func (l laptop) must(command string) string {
	l.hosts.t.Helper()
	return l.hosts.must(laptopHost, ". ./account && "+command)
}

func (l laptop) until(command string) {
	l.hosts.t.Helper()
	l.hosts.until(laptopHost, ". ./account && "+command)
}

// deploy publishes a version of the program, and rolls it out.
func (l laptop) deploy(version int) {
	l.hosts.t.Helper()
	l.hosts.write(laptopHost, "shop", fmt.Sprintf(shopProgram, version))
	sum := l.must(fmt.Sprintf("chmod +x shop && tar -czf files/shop-%d.tar.gz shop && sha256sum <files/shop-%[1]d.tar.gz | cut -c1-64", version))
	l.hosts.write(laptopHost, "shop.hcl", fmt.Sprintf(shopSet, version, strings.TrimSpace(sum)))
	l.must("supctl apply -f shop.hcl --wait --timeout 2m")
}

// expect waits until the last start of each member has logged the version and the password's checksum.
func (l laptop) expect(version int, password string) {
	l.hosts.t.Helper()
	for member := range 3 {
		l.until(fmt.Sprintf("supctl logs shop-%d | grep '^version ' | tail -n 1 | grep 'version %d %x '", member, version, sha256.Sum256([]byte(password))))
	}
}
