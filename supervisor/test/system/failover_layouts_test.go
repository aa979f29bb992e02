package system

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/waittest"
)

const (
	fifthHost = consoleHost + 1
	// exclusionLimit is how long a failover may stay impossible after a replica's host has failed.
	exclusionLimit = time.Minute
	// silenceGrace is how long supd keeps a replica that streams on a silent node.
	silenceGrace = 5 * time.Minute
	// primariesHost has the primaries when loseTwoHosts begins.
	primariesHost = oneDiskHost
)

// cutFromSupd drops the traffic of supd's own ports on a host. Its members still reach the others.
var cutFromSupd = commandFault(
	"for end in sport dport; do for protocol in tcp udp; do ip rule add priority 7 ipproto $protocol $end 7950-7952 blackhole; done; done",
	"ip rule flush priority 7")

// TestLabFiveHosts takes the examples with five members through the loss of a replica's host, and then of the primary's.
func TestLabFiveHosts(t *testing.T) {
	waittest.Long(t)
	w := newFailoverWalk(t, failoverWalkOptions{})
	w.addFifthHost()
	w.growToFive()
	w.loseTwoHosts("loses power", loseHost, (*walkedSet).awaitExclusion)
	w.expectNoFindings()
	w.loseTwoHosts("is cut off from supd's ports", cutFromSupd, (*walkedSet).awaitLateExclusion)
	w.expectNoFindings()
}

func (w *failoverWalk) addFifthHost() {
	w.shell.do(fmt.Sprintf("new %d", fifthHost))
	w.shell.until("five nodes vote", consoleHost, `test "$(supctl get nodes -o 'jsonpath={.items[?(@.status.voter==true)].metadata.name}' | wc -w)" = 5`)
}

func (w *failoverWalk) growToFive() {
	w.size = 5
	w.eachSet(func(ctx context.Context, s *walkedSet) {
		s.report(actionFailed, s.supctl(ctx, "scale SET --replicas 5 --wait"))
		s.settle(ctx)
	})
	w.expectNoFindings()
}

// loseTwoHosts lets a fault strike a replica's host. Once await finds a failover possible again, the primary's host loses power.
func (w *failoverWalk) loseTwoHosts(fault string, strike func(*database, int) (repair func()), await func(*walkedSet, context.Context) error) {
	const replicaHost = twoDiskHost
	w.placePrimaries(primariesHost)
	volumes := w.volumesOn(replicaHost)

	w.logf("FAULT: h%d %s", replicaHost, fault)
	w.struck.Store(true)
	repair := strike(w.shell, replicaHost)
	w.eachSet(func(ctx context.Context, s *walkedSet) { s.report(failoverDisabled, await(s, ctx)) })

	w.logf("FAULT: h%d loses power", primariesHost)
	w.victim = primariesHost
	boot := loseHost(w.shell, primariesHost)
	w.eachSet(func(ctx context.Context, s *walkedSet) {
		(&adminTask{walkedSet: s}).awaitFailover(ctx)
		s.failovers++
	})

	repair()
	boot()
	w.eachSet(func(ctx context.Context, s *walkedSet) { s.settle(ctx) })
	if got := w.volumesOn(replicaHost); !slices.Equal(got, volumes) || len(got) != len(w.sets) {
		w.t.Errorf("the excluded members have the volumes %q, want one each, and the same as before: %q", got, volumes)
	}
}

// awaitExclusion checks that a failover becomes possible without one member, and that a scale-down is still refused.
func (s *walkedSet) awaitExclusion(ctx context.Context) error {
	began := s.clock.now()
	err := s.clock.await(ctx, exclusionLimit, func() error {
		status, err := s.status(ctx)
		if err != nil {
			return err
		}
		if r := status.Replication; len(r.Excluded) != 1 || !r.Possible || hostNumber(r.Node) != primariesHost {
			return fmt.Errorf("%s, excluding %q", describeReplication(r), r.Excluded)
		}
		return nil
	})
	if err != nil {
		return err
	}

	s.logf("%s: a failover is possible again after %.1f s", s.name, (s.clock.now() - began).Seconds())
	if err := s.sh(ctx, consoleHost, "supctl scale "+s.name+" --replicas 4"); !exitedWith(err, 4) {
		return errors.Join(errors.New("the scale-down was not refused"), err)
	}
	return nil
}

// awaitLateExclusion checks that a replica on a silent node is kept for silenceGrace, and that no failover is promised meanwhile.
func (s *walkedSet) awaitLateExclusion(ctx context.Context) error {
	end := time.Now().Add(silenceGrace - outageLimit) // the node's last report is older than the fault
	s.clock.sleep(ctx, hangTime)

	for time.Now().Before(end) && pause(ctx, time.Second) {
		status, err := s.status(ctx)
		if err != nil {
			return err
		}

		switch r := status.Replication; {
		case len(r.Excluded) > 0:
			s.report(excludedEarly, fmt.Errorf("the set excludes %q before %v have passed", r.Excluded, silenceGrace))
		case r.Possible:
			return errors.New("an election would wait for the silent node, but the status is: " + describeReplication(r))
		}
	}
	return s.awaitExclusion(ctx)
}

// awaitRepairOrExclusion gives supd the time to notice a hung replica, and checks that a failover is then possible.
func (s *walkedSet) awaitRepairOrExclusion(ctx context.Context) error {
	s.clock.sleep(ctx, hangTime)
	return s.clock.await(ctx, exclusionLimit-hangTime, func() error {
		status, err := s.status(ctx)
		if err == nil && !status.Replication.Possible {
			err = errors.New(describeReplication(status.Replication))
		}
		return err
	})
}

func (w *failoverWalk) volumes() []spec.Volume {
	volumes, _, err := client.List[spec.Volume](w.t.Context(), w.api, client.Volumes, client.ReadOptions{})
	if err != nil {
		w.t.Fatal(err)
	}
	return volumes
}

// volumesOn returns the UIDs of a host's volumes.
func (w *failoverWalk) volumesOn(host int) []string {
	volumes := xslices.Filter(w.volumes(), func(v spec.Volume) bool { return hostNumber(v.Spec.Node) == host })
	return xslices.Map(volumes, func(v spec.Volume) string { return v.Metadata.UID })
}

// TestLabTwoDatabaseHosts runs two members of PostgreSQL beside a third node that only votes, and loses each host in turn.
func TestLabTwoDatabaseHosts(t *testing.T) {
	waittest.Long(t)
	const smallHost = 3
	d := readDatabase(t, "postgres-ha")
	useDatabaseImage(t, d)
	d.lab = newDatabaseLab(t, "two database hosts and a small third")

	file := filepath.Join(d.lab.Layer(), "root/configs/examples", d.example)
	example, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(file, []byte(strings.Replace(string(example), "replicas = 3", "replicas = 2", 1)), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}

	d.bootForFailover()
	d.until("the small host is cordoned", 1, fmt.Sprintf("supctl node cordon h%d", smallHost))
	defer d.stopWriters()
	d.form()

	_, primary := d.primary()
	for _, host := range []int{smallHost, 3 - primary, primary} {
		boot := loseHost(d, host)
		witness := host%3 + 1
		d.until("the host is Lost", witness, fmt.Sprintf("supctl get node h%d -o 'jsonpath={.status.state}' | grep Lost", host))
		d.writerOn(outsideHost).awaitMore(t)
		d.until("no failover is promised", witness, "supctl describe sts "+d.set+" | grep -E 'Failover: +not '")
		boot()
		d.well()
	}
}
