package state_test

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// forwardingCluster has a root node at 10.0.0.1 and a pool with the usable addresses 10.0.0.129 to 10.0.0.134.
func forwardingCluster(t *testing.T) *state.View {
	t.Helper()
	return do(t, state.New(),
		&state.InitCluster{ID: "c", Incarnation: "i", Plan: spec.PlanNone, Zone: spec.ClusterZone},
		&state.RegisterNode{Node: state.Node{
			Name: "a", ID: "a.1", Run: "r", HostIP: "10.0.0.1", API: "10.0.0.1:7940", Root: true, Level: state.OwnLevel(),
		}},
		&state.SetAddressPool{Pool: spec.AddressPool{IPv4: "10.0.0.128/29"}},
	)
}

func openService(name, address string, nodePort int) *state.PutService {
	return &state.PutService{Namespace: "default", Name: name, UID: "uid-" + name, Spec: spec.ServiceSpec{
		Selector: map[string]string{spec.SelectSet: "web"}, Address: address,
		Ports: []spec.Port{{Name: "sql", Port: 5432, NodePort: nodePort}},
	}}
}

func withMember(t *testing.T, v *state.View, ip string, ports map[string]int) *state.View {
	t.Helper()
	return do(t, v, putWeb(), reserveWeb(ip, ports))
}

func putWeb() *state.PutSet {
	return &state.PutSet{Namespace: "default", Name: "web", UID: "u", Spec: spec.StatefulSetSpec{Replicas: new(1), ServiceName: "web"}}
}

func reserveWeb(ip string, ports map[string]int) *state.Reserve {
	return &state.Reserve{Namespace: "default", Set: "web", IfGeneration: 1, Slots: []state.Slot{{UID: "u0", Node: "a", IP: ip, Ports: ports}}}
}

func wantOpening(t *testing.T, v *state.View, name, address string, nodePorts map[string]int) {
	t.Helper()
	open := v.Service("default", name).Open
	if open == nil || open.Address != address || !maps.Equal(open.NodePorts, nodePorts) {
		t.Fatalf("service %s has %+v, want the address %q and the node ports %v", name, open, address, nodePorts)
	}
}

func TestServiceGivesUpASilentPrimaryOnceAnotherReportsTheRole(t *testing.T) {
	t.Parallel()
	b := newMoveBench(t, nil)
	service := &state.Service{
		Meta: spec.Meta{Namespace: "default", Name: "rw"},
		Spec: spec.ServiceSpec{Selector: map[string]string{spec.SelectSet: "pg", spec.SelectRole: spec.RolePrimary}},
	}
	keepsFirst := func() bool { return slices.Contains(b.v.RouteOf(service).Kept, b.member(0)) }

	b.healthy(0, spec.RolePrimary)
	b.healthy(1, spec.RoleReplica)
	b.setNode("na", spec.NodeSuspect)
	if !keepsFirst() {
		t.Error("the connections to the only primary are reset, although only its supd may be down")
	}

	b.healthy(1, spec.RolePrimary)
	if keepsFirst() {
		t.Error("the connections to the silent former primary are kept, want them reset")
	}
}

func TestServiceKeepsItsAddressAndNodePorts(t *testing.T) {
	t.Parallel()
	put := openService("rw", spec.AddressAuto, 0)
	put.Spec.Type = spec.ServiceNodePort
	v := do(t, forwardingCluster(t), openService("first", spec.AddressAuto, spec.LastNodePort), put)
	wantOpening(t, v, "rw", "10.0.0.133", map[string]int{"sql": 32766})

	// The first choices become free, and a new port is listed before the old one.
	changed := *put
	changed.Spec.Ports = append([]spec.Port{{Name: "admin", Port: 80}, {Name: "gossip", Port: 53, Protocol: spec.ProtocolUDP}}, put.Spec.Ports...)
	v = do(t, v, &state.DeleteService{Namespace: "default", Name: "first"})
	v, _ = v.Apply(v.Index+1, state.Entry{At: v.Cluster.Now.Add(state.ServiceRest), Cmd: &changed})
	wantOpening(t, v, "rw", "10.0.0.133", map[string]int{"sql": 32766, "admin": 32767})
	if result := try(v, &changed); result.Changed || result.Err != nil {
		t.Errorf("applying the same definition again returned %+v, want no change", result)
	}

	v = do(t, v, openService("rw", "", 0))
	if v.Service("default", "rw").Open != nil || v.ServiceAt("10.0.0.133") != nil || v.ServiceOnNodePort(32766) != nil {
		t.Error("a service that forwards nothing still has its address or node port")
	}
}

func TestServiceIsRefusedWhatOthersUse(t *testing.T) {
	t.Parallel()
	base := do(t, forwardingCluster(t), openService("first", "10.0.0.130", 30432))
	fixed := putWeb()
	fixed.Template.Processes = []spec.Process{{Name: "main", Ports: []spec.Port{{Name: "sql", Port: 5432}}}}
	full := base
	for _, name := range []string{"b", "c", "d", "e", "f"} {
		full = do(t, full, openService(name, spec.AddressAuto, 0))
	}
	rootless := leveled(t, map[string]state.Level{"a": state.OwnLevel()})
	noPool := do(t, forwardingCluster(t), &state.SetAddressPool{})

	for _, c := range []struct {
		view *state.View
		put  *state.PutService
		want string
	}{
		{base, openService("rw", "10.0.0.130", 0), "it belongs to service first"},
		{base, openService("rw", "10.0.0.7", 0), "outside the address pool 10.0.0.128/29"},
		{base, openService("rw", "10.0.0.135", 0), "the first and the last address"},
		{withMember(t, base, "10.0.0.129", nil), openService("rw", "10.0.0.129", 0), "it belongs to member web-0"},
		{full, openService("rw", spec.AddressAuto, 0), "all addresses of pool 10.0.0.128/29 are in use"},
		{noPool, openService("rw", spec.AddressAuto, 0), "has no address pool"},
		{base, openService("rw", "", 30432), "in use by service first"},
		{base, openService("rw", "", 7940), "in use by supd on node a"},
		{withMember(t, base, "10.0.0.1", map[string]int{"p": 30001}), openService("rw", "", 30001), "in use by member web-0"},
		{do(t, base, fixed), openService("rw", "", 5432), "in use by statefulset default/web"},
		{rootless, openService("rw", "", 30001), "requires supd to run as root"},
	} {
		if err := try(c.view, c.put).Err; err == nil || !strings.Contains(err.Message, c.want) {
			t.Errorf("got the refusal %v, want one with %q", err, c.want)
		}
	}

	// A member with its own address does not compete for the nodes' ports.
	do(t, withMember(t, base, "10.0.0.129", map[string]int{"sql": 5432}), openService("rw", "", 5432))
}

func TestOthersAreRefusedWhatAServiceUses(t *testing.T) {
	t.Parallel()
	v := do(t, forwardingCluster(t), openService("rw", "10.0.0.130", 30432), putWeb())
	for want, c := range map[string]state.Command{
		"address 10.0.0.130 is in use by service rw": reserveWeb("10.0.0.130", nil),
		"on 10.0.0.1 is in use by service rw":        reserveWeb("10.0.0.1", map[string]int{"p": 30432}),
		"Service default/rw uses the address":        &state.SetAddressPool{Pool: spec.AddressPool{IPv4: "10.0.0.192/29"}},
	} {
		if err := try(v, c).Err; err == nil || !strings.Contains(err.Message, want) {
			t.Errorf("%s: got the refusal %v, want one with %q", state.Kind(c), err, want)
		}
	}
}

func TestUndeletedServiceTakesNothingFromItsSuccessor(t *testing.T) {
	t.Parallel()
	keep := state.Retention{Keep: spec.Duration(time.Hour)}
	undelete := func(name string) state.Command {
		return &state.Undelete{Kind: spec.KindService, Namespace: "default", Name: name}
	}
	v := do(t, forwardingCluster(t),
		openService("auto", spec.AddressAuto, 0), openService("fixed", "", 30432), openService("free", "10.0.0.129", 30433),
		&state.DeleteService{Namespace: "default", Name: "auto", Retention: keep},
		&state.DeleteService{Namespace: "default", Name: "fixed", Retention: keep},
		&state.DeleteService{Namespace: "default", Name: "free", Retention: keep},
		openService("successor", "10.0.0.134", 30432),
		undelete("auto"), undelete("fixed"), undelete("free"),
	)
	wantOpening(t, v, "successor", "10.0.0.134", map[string]int{"sql": 30432})
	wantOpening(t, v, "auto", "10.0.0.133", nil)
	wantOpening(t, v, "free", "10.0.0.129", map[string]int{"sql": 30433})
	if !v.Service("default", "fixed").FailedToOpen() {
		t.Fatal("the undeleted service has the node port of another service")
	}

	v = do(t, v, &state.DeleteService{Namespace: "default", Name: "successor"}, openService("fixed", "", 30432))
	wantOpening(t, v, "fixed", "", map[string]int{"sql": 30432})
}

func TestRestoreGivesServicesTheirPortsBack(t *testing.T) {
	t.Parallel()
	then := do(t, forwardingCluster(t), openService("one", "", 30001), openService("two", "", 30002))
	now := do(t, then, openService("one", "", 30003), openService("two", "", 30001), openService("later", "", 30002))

	v := restore(t, now, then)
	wantOpening(t, v, "one", "", map[string]int{"sql": 30001})
	wantOpening(t, v, "two", "", map[string]int{"sql": 30002})
	if v.ServiceOnNodePort(30003) != nil || v.ServiceOnNodePort(30002).Meta.Name != "two" {
		t.Error("the node ports are not those of the snapshot")
	}
}

func TestOpenServicesSurviveASnapshot(t *testing.T) {
	t.Parallel()
	v := withMember(t, do(t, forwardingCluster(t), openService("rw", spec.AddressAuto, 30432)), "10.0.0.129", nil)
	var file bytes.Buffer
	if err := v.WriteSnapshot(&file); err != nil {
		t.Fatal(err)
	}
	loaded, err := state.ReadSnapshot(&file)
	if err != nil {
		t.Fatal(err)
	}
	if s := loaded.ServiceAt("10.0.0.134"); s == nil || s != loaded.ServiceOnNodePort(30432) || s.Open.Holder != "a" {
		t.Errorf("got the service %+v, want it at its address and node port, and held by node a", s)
	}
}

func TestServiceReachesOnlyDeclaredPortsOfANode(t *testing.T) {
	t.Parallel()
	v := forwardingCluster(t)
	ports := map[string]int{"sql": 20000, "admin": 8080}
	onNode, inPool := &state.Member{IP: "10.0.0.1", Ports: ports}, &state.Member{IP: "10.0.0.129", Ports: ports}
	for _, c := range []struct {
		member *state.Member
		port   spec.Port
		want   int
	}{
		{onNode, spec.Port{Name: "sql", Port: 5432}, 20000},
		{onNode, spec.Port{Name: "other", Port: 8080}, 8080},
		{onNode, spec.Port{Name: "sql", Port: 80, TargetPort: 8080}, 8080},
		{onNode, spec.Port{Name: "ssh", Port: 22}, 0},
		{onNode, spec.Port{Name: "sql", Port: 5432, TargetPort: 22}, 0},
		{inPool, spec.Port{Name: "sql", Port: 5432, TargetPort: 9000}, 9000},
	} {
		if got := v.TargetPort(c.member, c.port); got != c.want {
			t.Errorf("%+v leads to port %d of the member at %s, want %d", c.port, got, c.member.IP, c.want)
		}
	}
}
