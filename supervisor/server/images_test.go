package server_test

import (
	"fmt"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func setOfImage(e spec.Exec) *spec.StatefulSet {
	s := imaged()
	s.Spec.Scratch, s.Spec.Processes[0].Exec = []spec.ScratchDir{{Name: "dir"}}, e
	return s
}

// disposable returns a container of an image that needs no volume.
func disposable(image string) spec.Exec {
	return spec.Exec{Image: image, Env: spec.Env{{Name: builtin.EphemeralVariable, Value: "true"}}}
}

func TestProblemsOfImages(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	n.Do(&state.PutProgram{Namespace: spec.DefaultNS, Name: "broken", UID: "a", Spec: spec.ProgramSpec{Command: []string{"x", "${member.nothing}"}}})
	n.Do(&state.PutProgram{Namespace: spec.DefaultNS, Name: "nats", UID: "b", Spec: spec.ProgramSpec{Command: []string{"x"}}})
	for _, c := range []struct {
		exec            spec.Exec
		namespace, want string
		errors          int
	}{
		{exec: spec.Exec{Image: "example.org/nats:2"}, want: "[]"},
		{exec: spec.Exec{Image: "nats:2"}, namespace: "shop", want: "is in namespace default"},
		{exec: spec.Exec{Image: "unknown"}, want: "no Program found", errors: 1},
		{exec: spec.Exec{Image: "broken:1"}, want: `image: in the Program for "broken:1", command[1]:`, errors: 1},
		{exec: spec.Exec{Image: "redis", Env: spec.Env{{Name: "A", Value: "${nothing}"}}}, want: "processes[0].env[0].value", errors: 1},
		{exec: spec.Exec{Image: "redis", Env: spec.Env{{Name: "REDIS_PASSWORD"}}}, want: "ignores REDIS_PASSWORD"},
		{exec: spec.Exec{Image: "postgres", Mounts: []spec.Mount{{Volume: "dir", MountPath: "/pg"}}}, want: "postgres has no volume", errors: 1},
		{exec: spec.Exec{Image: "bitnami/redis:7"}, want: "supctl images redis --name bitnami/redis", errors: 1},
		{exec: spec.Exec{Image: "example.org/redis", Mounts: []spec.Mount{{Volume: "dir", MountPath: "/bitnami/redis"}}}, want: "Bitnami", errors: 1},
	} {
		set := setOfImage(c.exec)
		set.Metadata.Namespace = c.namespace
		_, problems := server.PrepareSet(n.View(), set, func(name string) *spec.ProgramSpec {
			if p := n.View().Program(set.Metadata.Namespace, name); p != nil {
				return &p.Spec
			}
			return nil
		})
		if len(spec.Errors(problems)) != c.errors || !strings.Contains(fmt.Sprint(problems), c.want) {
			t.Errorf("%+v: got %v, want %d errors and %q", c.exec, problems, c.errors, c.want)
		}
	}
}

// TestNewSupdKeepsRevisions reapplies a set that an older supd stored without a built-in Program, or with different scripts.
func TestNewSupdKeepsRevisions(t *testing.T) {
	t.Parallel()
	older := builtin.For("redis").Spec()
	older.Scripts[0].Content += "# older\n"
	for _, then := range []*spec.ProgramSpec{nil, older} {
		n := servertest.New("node-1")
		n.Form(1)
		api, _ := serve(t, n)
		set := setOfImage(spec.Exec{Image: "redis:7", Command: []string{"redis-server"}})
		spec.Default(set)
		set.Spec.Network.Mode = set.Spec.NetworkMode(n.View().Cluster.Plan)
		tpl, _ := spec.Resolve(set.Spec, func(string) *spec.ProgramSpec { return then })
		n.Do(&state.PutSet{Namespace: spec.DefaultNS, Name: "db", UID: "a", Spec: set.Spec.Clone(), Template: tpl, Rules: state.RulesNow})
		apply := func() string {
			if _, _, err := api.PutStatefulSet(t.Context(), set, client.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
			return n.View().Set(spec.DefaultNS, "db").Revision
		}
		set.Spec.Replicas = new(2)
		if got := apply(); got != tpl.Hash() {
			t.Errorf("stored with a built-in Program: %t: revision %s became %s, want it unchanged", then != nil, tpl.Hash(), got)
		}
		set.Spec.Processes[0].Args = []string{"--maxmemory", "1gb"}
		if apply() == tpl.Hash() {
			t.Errorf("stored with a built-in Program: %t: a changed definition kept the old revision", then != nil)
		}
	}
}

func TestNewTagDoesNotFallBackToBuiltIn(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	api, _ := serve(t, n)
	n.Do(&state.PutProgram{Namespace: spec.DefaultNS, Name: "mysql:5.7", UID: "a", Spec: *builtin.For("mysql").Spec()})
	n.Put(imaged())
	_, _, err := api.PutStatefulSet(t.Context(), setOfImage(spec.Exec{Image: "mysql:8"}), client.WriteOptions{})
	if err == nil || !strings.Contains(err.Error(), "may be incompatible with the set's existing data") {
		t.Errorf("got %v, want a refusal", err)
	}
}
