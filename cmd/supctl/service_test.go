package main

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/known"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// onNodePort returns a service whose port http is also a node port.
func onNodePort(nodePort int, selector map[string]string) spec.ServiceSpec {
	return spec.ServiceSpec{Selector: selector, Ports: []spec.Port{{Name: "http", Port: 80, Protocol: spec.ProtocolTCP, NodePort: nodePort}}}
}

func TestServicesShowTheirAddressAndTarget(t *testing.T) {
	t.Parallel()
	n := servertest.Forwarded()
	n.PutService("web-ro", onNodePort(30081, map[string]string{spec.SelectSet: "web", spec.SelectRole: spec.RoleReplica}))
	n.PutService("typo", onNodePort(30082, map[string]string{spec.SelectMember: "web-7"}))
	addr := serve(t, n)

	var out strings.Builder
	show := func(commands ...string) {
		for _, args := range commands {
			r := call(t, t.Context(), n, "", append(strings.Fields(args), "--addr", addr)...)
			if r.status != exitOK {
				t.Errorf("supctl %s = %d, want 0: %s", args, r.status, r.stderr)
			}
			out.WriteString("$ supctl " + args + "\n" + r.stdout + r.stderr + "\n")
		}
	}
	show("get svc", "get svc -o wide", "describe svc web-rw", "describe svc typo", "status", "status web --lines 0")

	n.SetKnown(known.Facts{Confirmed: n.Now().Add(-time.Minute)})
	show("get svc web-rw")
	golden(t, "output/services.txt", out.String())
}

func TestClusterStatusNamesTheServiceThatHoldsAnAddress(t *testing.T) {
	t.Parallel()
	n := servertest.Forwarded()
	r := call(t, t.Context(), n, "", "cluster", "status", "-o", "wide", "--addr", serve(t, n))
	if want := "service default/web-rw holds 1"; !strings.Contains(r.stdout, want) {
		t.Errorf("got %s%s, want %q", r.stdout, r.stderr, want)
	}
}

func TestDescribePrintsTheBestConnectionString(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	n.Put(&spec.StatefulSet{
		APIVersion: spec.APIVersion, Kind: spec.KindStatefulSet, Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: "pg"},
		Spec: spec.StatefulSetSpec{
			Replicas: new(3), Failover: &spec.FailoverSpec{},
			Volumes: []spec.VolumeSpec{{Name: "data", MountPath: "/var/lib/postgresql/data"}},
			Processes: []spec.Process{{Name: "postgres", Exec: spec.Exec{
				Image: "postgres", Env: spec.Env{{Name: "POSTGRES_DB", Value: "shop"}, {Name: "POSTGRES_PASSWORD", Value: "hunter2"}},
			}}},
		},
	})
	n.Settle()
	check := func(addr, want string) {
		t.Helper()
		r := call(t, t.Context(), n, "", "describe", "sts", "pg", "--addr", addr)
		if !strings.Contains(r.stdout, "Connect:        "+want+"\n") || strings.Contains(r.stdout, "hunter2") {
			t.Errorf("got %s%s, want %s and no password", r.stdout, r.stderr, want)
		}
	}

	addr := serve(t, n)
	primary := map[string]string{spec.SelectSet: "pg", spec.SelectRole: spec.RolePrimary}
	n.PutService("any-member", spec.ServiceSpec{
		Selector: map[string]string{spec.SelectSet: "pg"}, Ports: []spec.Port{{Name: "postgres", Port: 5432, NodePort: 30001}},
	})
	n.PutService("other-port", onNodePort(30002, primary))
	check(addr, "postgresql://postgres@primary.pg.default.svc.cluster.local:5432/shop")

	n.PutService("pg-node", spec.ServiceSpec{Selector: primary, Ports: []spec.Port{{Name: "sql", Port: 5432, NodePort: 30432}}})
	check(addr, "postgresql://postgres@NODE_ADDRESS:30432/shop")

	node := *n.View().Node("node-1")
	node.HostIP = "192.0.2.1"
	n.Do(&state.RegisterNode{Node: node})
	check(addr, "postgresql://postgres@192.0.2.1:30432/shop")

	viewer := server.Caller{Who: "ann", Role: spec.RoleViewer, Namespaces: []string{spec.DefaultNS}}
	limited := serveThrough(t, n, func(h http.Handler) http.Handler { return servertest.As(viewer, h) })
	check(limited, "postgresql://postgres@NODE_ADDRESS:30432/DATABASE")

	n.Do(&state.SetAddressPool{Pool: spec.AddressPool{IPv4: spec.LocalPools.Addr().String() + "/24"}})
	n.PutService("pg-rw", spec.ServiceSpec{Selector: primary, Address: spec.AddressAuto, Ports: []spec.Port{{Name: "postgres", Port: 6432}}})
	check(addr, "postgresql://postgres@"+n.View().Service(spec.DefaultNS, "pg-rw").Open.Address+":6432/shop")
}
