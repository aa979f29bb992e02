package forward

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// addRestricted adds set db, whose only member is reserved on node b with an address.
func (b *bench) addRestricted(ip string) {
	b.t.Helper()
	b.do(&state.PutSet{
		Namespace: "default", Name: "db", UID: "d",
		Spec: spec.StatefulSetSpec{Replicas: new(1), ServiceName: "db", Network: spec.Network{Allow: &[]string{"10.0.0.0/24"}}},
		Template: spec.Template{
			Pool:      b.view.Cluster.Pool.Contains(ip),
			Processes: []spec.Process{{Name: "main", Ports: []spec.Port{{Name: "sql"}}}},
		},
	})
	slot := state.Slot{UID: "d0", Node: "b", IP: ip, Ports: map[string]int{"sql": 20000}}
	b.do(&state.Reserve{Namespace: "default", Set: "db", IfGeneration: 1, Slots: []state.Slot{slot}})
}

func TestMemberAddressIsRestrictedBeforeItsFirstStart(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.addRestricted("192.0.2.129")

	const want = "[{default/db [10.0.0.0/24] [{192.0.2.129 [20000/tcp]}] []}]"
	if got := fmt.Sprint(b.request().Restrictions.Sets); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got := planRestrictions(b.view, "a", starts{}); len(got.Sets) > 0 {
		t.Errorf("a node without the member got %v, want nothing", got)
	}

	b.fresh = reconcile.Fresh{Caught: true, Forgotten: true}
	if got := fmt.Sprint(b.request().Restrictions.Sets); got != want {
		t.Errorf("a forgotten node got %s, want %s", got, want)
	}
}

func TestJoinedNodeIsAdmittedAndEvictedNodeIsNot(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.addRestricted("192.0.2.129")
	b.request()

	joined := state.Node{Name: "d", ID: "d.1", Run: "r", HostIP: "2001:db8::4", PoolIPs: []string{"192.0.2.4"}, Level: state.OwnLevel()}
	b.do(&state.RegisterNode{Node: joined})
	b.do(&state.EvictNode{Name: "c", ID: "c.1"})

	const want = "[192.0.2.128/25 192.0.2.1/32 192.0.2.2/32 2001:db8::4/128 192.0.2.4/32]"
	if got := fmt.Sprint(b.request().Restrictions.Cluster); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestHostPortIsRestrictedOnlyWhileItMayBeTheMembers(t *testing.T) {
	t.Parallel()
	const epoch = 7
	ran := []spec.ProcessStatus{{Name: "main", StartedAt: new(time.Unix(1, 0))}}
	for name, c := range map[string]struct {
		known starts
		seen  state.Observation
		want  bool
	}{
		"its port was not checked yet":         {},
		"it has asked":                         {known: starts{asked: map[processStart]bool{{epoch, "main"}: true}}, want: true},
		"only another process has asked":       {known: starts{asked: map[processStart]bool{{epoch, "other"}: true}}},
		"it has run":                           {seen: state.Observation{Epoch: epoch, Processes: ran}, want: true},
		"it has run in an earlier epoch":       {seen: state.Observation{Epoch: epoch - 1, Processes: ran}},
		"it has stopped":                       {seen: state.Observation{Epoch: epoch, Processes: ran, Phase: spec.MemberStopped}},
		"an earlier supd may have started it":  {known: starts{earlier: epoch}, want: true},
		"an earlier supd found the port taken": {known: starts{earlier: epoch}, seen: state.Observation{Epoch: epoch, Reason: spec.ReasonPortInUse}},
	} {
		if got := c.known.mayListen(&state.Member{Epoch: epoch, Seen: c.seen}, "main"); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestOldKeeperStillForwardsButIsReported(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.addRestricted("192.0.2.129")
	b.do(&state.DrainNode{Name: "a"})
	b.refusal = fmt.Errorf("%w (%w)", keeper.ErrUnrestricted, keeper.ErrProtocol)

	b.request()
	if got := b.Trouble(); !strings.Contains(got, "network.allow of statefulset default/db is not enforced") || !strings.Contains(got, "supd upgrade") {
		t.Errorf("got the trouble %q, want the set and advice to upgrade the keeper", got)
	}
	if announced := b.announced.Load(); announced == nil || !slices.Equal(*announced, []netip.Addr{address}) {
		t.Error("the service's address does not count as announced")
	}

	b.refusal = nil
	if b.request(); b.Trouble() != "" {
		t.Errorf("after the upgrade: got the trouble %q, want none", b.Trouble())
	}
}

func TestNodeWithoutRootReportsItsRestrictedMembers(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opts.Privileged = false
	if got := b.Trouble(); got != "" {
		t.Errorf("without such members: got the trouble %q, want none", got)
	}

	b.addRestricted("192.0.2.2")
	if got := b.Trouble(); !strings.Contains(got, "default/db is not enforced, because supd does not run as root") {
		t.Errorf("got the trouble %q, want the set and the cause", got)
	}
	if b.Restrict(t.Context(), 1, "main") == nil {
		t.Error("a member may start")
	}
}
