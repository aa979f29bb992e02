package system

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"testing"

	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// packagedCluster is one of Debian's servers. The command serves succeeds while a host's server is part of the quorum.
// With needsProbe, its unit counts as started before that, so the definition gets the command as a readiness probe.
type packagedCluster struct {
	unit, pkg, dir, serves string
	needsProbe             bool
}

// TestLabUnitsOfClustersMoveInAndOut imports running clusters of three hosts, while a client on a fourth host writes to them.
func TestLabUnitsOfClustersMoveInAndOut(t *testing.T) {
	waittest.Long(t)
	t.Setenv("LAB_RELEASE", "trixie")
	t.Setenv("LAB_PACKAGES", "curl,dbus-x11,etcd-server,python3-kazoo,python3-pika,rabbitmq-server,zookeeperd") // Java needs a session bus
	for _, c := range []packagedCluster{
		{"etcd", "etcd-server", "/var/lib/etcd", "curl -sf http://$(hostname):2379/health", false},
		{"zookeeper", "zookeeper zookeeperd", "/var/lib/zookeeper", "bash -c 'exec <>/dev/tcp/127.0.0.1/2181; echo srvr >&0; cat' | grep -E 'leader|follower'", true},
		{"rabbitmq-server", "rabbitmq-server", "/var/lib/rabbitmq", "rabbitmqctl await_online_nodes 3 && ss -ltn | grep :5672", false},
	} {
		t.Run(c.unit, c.test)
	}
}

func (c packagedCluster) test(t *testing.T) {
	const clientHost = 4
	const longestElection = 20.0 // seconds, including the client's own timeouts

	h := &manualHosts{t: t, lab: newTakeoverLab(t)}
	units := h.lab.Layer() + "/etc/systemd/system" // the image masks only the services that have units
	if err := errors.Join(os.MkdirAll(units, 0o755), os.Symlink(os.DevNull, units+"/zookeeper.service")); err != nil {
		t.Fatal(err)
	}
	h.doInLab("up")
	h.doInLab("new", strconv.Itoa(clientHost), "installed")
	for host := 1; host <= 3; host++ {
		h.must(host, "sh configure.sh "+c.unit+" "+c.dir)
	}
	for host := 1; host <= 3; host++ {
		h.must(host, "systemctl start "+c.unit)
		h.until(host, c.serves)
	}
	h.must(clientHost, "systemd-run --same-dir sh -c 'python3 client.py "+c.unit+" >result 2>errors'")
	h.until(clientHost, "test -e writing")

	c.moveInAndOut(h)

	h.until(clientHost, "touch stop && test -s result")
	var confirmed, lost int
	var pause float64
	result := h.must(clientHost, "cat result errors")
	if _, err := fmt.Sscanf(result, "confirmed %d, lost %d, longest pause %f", &confirmed, &lost, &pause); err != nil || lost > 0 || pause > longestElection {
		t.Errorf("want no loss and no pause above %v s, got (%v): %s", longestElection, err, result)
	}
}

// moveInAndOut requires each server to be in the quorum again as soon as its command returns, so two are never missing.
func (c packagedCluster) moveInAndOut(h *manualHosts) {
	command := "supd import --unit " + c.unit
	h.must(1, "supctl convert -f $(systemctl show -P FragmentPath "+c.unit+") --volume "+c.dir+" -o hcl >set.hcl && cat set.hcl")
	if c.needsProbe {
		probe := fmt.Sprintf(`readiness { exec = ["/bin/sh", "-c", %q] }`, c.serves)
		h.must(1, "echo "+spec.ShellWord(probe)+` | sed -i '/^  process /r /dev/stdin' set.hcl`)
	}
	for i, arguments := range []string{" -f set.hcl", " --member " + c.unit + "-1", " --member " + c.unit + "-2"} {
		h.must(i+1, command+arguments+" && "+c.serves)
	}

	// dpkg-reconfigure runs the same scripts as an upgrade.
	h.must(2, "dpkg-reconfigure -f noninteractive "+c.pkg+" && systemctl is-active "+c.unit)
	h.until(2, c.serves+" && supctl wait sts/"+c.unit+" --for=healthy")
	h.must(1, "supctl apply -f set.hcl | grep unchanged && supctl restart "+c.unit+" --wait && supctl status")
	for host := 1; host <= 3; host++ {
		h.doInLab("off", strconv.Itoa(host))
		h.doInLab("boot", strconv.Itoa(host))
		h.must(host, "mountpoint "+c.dir)
		h.until(host, "systemctl is-active "+c.unit+" && "+c.serves)
		h.must(host, "supctl wait sts/"+c.unit+" --for=healthy")
	}

	// No probe watches a server that has returned to systemd. For one that rejoins slowly, the manual says to raise min_ready.
	if c.needsProbe {
		h.must(1, `sed -i '/^statefulset /a min_ready = "30s"' set.hcl && supctl apply -f set.hcl && supctl wait sts/`+c.unit+" --for=healthy")
	}
	for host := 3; host >= 1; host-- {
		h.must(host, command+" --undo && "+c.serves)
	}
}
