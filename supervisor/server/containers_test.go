package server_test

import (
	"fmt"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func noPrograms(string) *spec.ProgramSpec { return nil }

func TestContainersWithoutAProgram(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	const ownFiles = "changes the node's own files"
	for _, c := range []struct {
		step      spec.InitStep
		want, not string
	}{
		{spec.InitStep{Exec: spec.Exec{Image: "busybox"}}, ownFiles, "ping_group_range"},
		{spec.InitStep{Exec: spec.Exec{Image: "busybox", User: "1000"}}, "no Program applies", ownFiles},
		{spec.InitStep{Exec: spec.Exec{Image: "busybox"}, Privileges: spec.Privileges{ReadOnly: []string{"/"}}}, "no Program applies", ownFiles},
		{spec.InitStep{Exec: spec.Exec{Image: "bitnami/redis:7"}}, "supctl images redis --name bitnami/redis", "ping_group_range"},
		{spec.InitStep{Exec: spec.Exec{Image: "redis", Args: []string{"until ping -c1 db; do sleep 1; done"}}}, "ping_group_range", "no Program applies"},
	} {
		set := setOfImage(spec.Exec{Image: "redis"})
		c.step.Name, c.step.Command = "first", []string{"sh", "-c"}
		set.Spec.Init, set.Spec.Network.Mode = []spec.InitStep{c.step}, spec.NetworkNode
		_, problems := server.PrepareSet(n.View(), set, noPrograms)
		if got := fmt.Sprint(problems); len(spec.Errors(problems)) > 0 || !strings.Contains(got, c.want) || strings.Contains(got, c.not) {
			t.Errorf("%+v: got %s, want %q without %q", c.step.Exec, got, c.want, c.not)
		}
	}
}

func TestServerBehindACommandGetsAStartupProbe(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	for script, want := range map[string]string{ // the beginning of the probe's script
		"sleep 5; exec redis-server":                             "cat ",
		"until ping -c1 db; do sleep 1; done; exec redis-server": "%{ if set.replicas > 1 }",
		"  # this takes a while to start\nexec redis-server":     "cat ",
		"exec sleep 1000": "",
	} {
		set := setOfImage(spec.Exec{Image: "redis:7-alpine", Command: []string{"sh", "-c", script}})
		set.Spec.PodManagementPolicy, set.Spec.Processes[0].Readiness = spec.OrderedReady, nil
		tpl, problems := server.PrepareSet(n.View(), set, noPrograms)
		if len(spec.Errors(problems)) > 0 || set.Spec.Processes[0].Startup != nil {
			t.Fatalf("%s: %v, and the definition has the probe %+v", script, problems, set.Spec.Processes[0].Startup)
		}
		if p := tpl.Processes[0].Startup; (p != nil) != (want != "") || (p != nil && !strings.HasPrefix(p.Exec[2], want)) {
			t.Errorf("%s: got the unexpected startup probe %+v", script, p)
		}
	}
}

func TestEtcdProbesWorkWithOlderPackages(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	check := func(image, path, want string) {
		t.Helper()
		set := setOfImage(disposable(image))
		request := &spec.HTTPGet{Path: path, Port: "2379"}
		set.Spec.Processes[0].Readiness = &spec.Probe{HTTP: request}
		tpl, problems := server.PrepareSet(n.View(), set, noPrograms)
		if len(spec.Errors(problems)) > 0 || request.Path != path {
			t.Fatalf("%s: %v, and the definition has the path %s", path, problems, request.Path)
		}
		if got := tpl.Processes[0].Readiness.HTTP.Path; got != want {
			t.Errorf("%s, %s: got %s, want %s", image, path, got, want)
		}
	}
	check("etcd", "/readyz", "/health?exclude=NOSPACE")
	check("etcd", "/livez/serializable_read?verbose", "/metrics")
	check("etcd", "/health", "/health")
	check("nginx", "/readyz", "/readyz")

	old := setOfImage(spec.Exec{Image: "etcd"})
	old.Spec.Processes[0].Readiness = &spec.Probe{HTTP: &spec.HTTPGet{Path: "/readyz", Port: "2379"}}
	spec.Default(old)
	old.Spec.Network.Mode = spec.NetworkMember
	tpl, _ := spec.Resolve(old.Spec, func(string) *spec.ProgramSpec { return builtin.For("etcd").Spec() })
	n.Do(&state.PutSet{Namespace: spec.DefaultNS, Name: "db", UID: "a", Spec: old.Spec, Template: tpl, Rules: state.RulesNow})
	check("etcd", "/readyz", "/readyz")
}

func TestOpenServerOnAHostAddressGetsAWarning(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	n.Do(&state.RegisterNode{Node: state.Node{Name: "far", ID: "far.00000009", Run: "r", Machine: "m", HostIP: "192.0.2.1", Root: true, Level: state.OwnLevel()}})
	for mode, want := range map[string]bool{spec.NetworkNode: true, spec.NetworkMember: false} {
		set := setOfImage(spec.Exec{Image: "redis"})
		set.Spec.Network.Mode = mode
		_, problems := server.PrepareSet(n.View(), set, noPrograms)
		if strings.Contains(fmt.Sprint(problems), "without authentication") != want {
			t.Errorf("mode %s: got %v, want a warning = %t", mode, problems, want)
		}
	}
}
