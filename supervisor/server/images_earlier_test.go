package server_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// past describes what remains of an earlier set in the cluster.
type past int

const (
	pastNone past = iota
	pastStored
	pastDeleted   // with retained volumes
	pastForgotten // with retained volumes, and without the definition
)

// prepareAfter prepares a set with the process now and a volume at dir. Earlier, the set ran the process old with the
// Program then.
func prepareAfter(p past, then *spec.ProgramSpec, dir string, old, now spec.Exec) (spec.Template, []spec.Problem) {
	definition := func(e spec.Exec) *spec.StatefulSet {
		s := setOfImage(e)
		s.Spec.Volumes = []spec.VolumeSpec{{Name: "data", MountPath: dir}}
		return s
	}
	n := servertest.New("node-1")
	n.Form(1)
	if p != pastNone {
		s := definition(old)
		spec.Default(s)
		s.Spec.Network.Mode = spec.NetworkMember
		tpl, _ := spec.Resolve(s.Spec, func(string) *spec.ProgramSpec { return then })
		n.Do(&state.PutSet{Namespace: spec.DefaultNS, Name: "db", UID: "a", Spec: s.Spec, Template: tpl, Rules: state.RulesNow})
		n.Settle()
	}
	if p == pastDeleted || p == pastForgotten {
		deletion := &state.DeleteSet{Namespace: spec.DefaultNS, Name: "db"}
		if p == pastDeleted {
			deletion.Keep = spec.Duration(time.Hour)
		}
		n.Do(deletion)
		n.Settle()
	}
	return server.PrepareSet(n.View(), definition(now), func(string) *spec.ProgramSpec { return nil })
}

func TestSetWithDataKeepsItsLocaleAndLayout(t *testing.T) {
	t.Parallel()
	const before, today = "C.UTF-8 /var/lib/postgresql/data ", "en_US.utf8 /var/lib/postgresql/18/docker as-image"
	b := builtin.For("postgres")
	released, current := b.Spec(), b.SpecFor("postgres:18", &spec.StatefulSetSpec{}, nil)
	for i, c := range []struct {
		past        past
		then        *spec.ProgramSpec
		image, want string
	}{
		{pastNone, nil, "postgres:18", today},
		{pastStored, released, "postgres:18.1", before},
		{pastDeleted, released, "postgres:18", before},
		{pastForgotten, released, "postgres:18", before},
		{pastStored, current, "postgres:19-alpine", today},
		{pastDeleted, current, "postgres:18", today},
	} {
		tpl, problems := prepareAfter(c.past, c.then, "/var/lib/postgresql", spec.Exec{Image: "postgres:18"}, spec.Exec{Image: c.image})
		if errs := spec.Errors(problems); len(errs) > 0 {
			t.Fatalf("case %d: %v", i, errs)
		}
		if warned := strings.Contains(fmt.Sprint(problems), "no longer stored"); warned != (c.past == pastForgotten) {
			t.Errorf("case %d: got %v, want a warning only if the earlier definition is no longer stored", i, problems)
		}
		env := map[string]string{}
		for _, v := range tpl.Processes[0].Env {
			env[v.Name] = v.Value
		}
		if got := env["LANG"] + " " + env["PGDATA"] + " " + env["PROGRAM_INIT"]; got != c.want {
			t.Errorf("case %d: got %q, want %q", i, got, c.want)
		}
	}
}

func TestNewRefusalSparesSetWithData(t *testing.T) {
	t.Parallel()
	plain := spec.Exec{Image: "mariadb:11"}
	replica := spec.Exec{Image: "mariadb:11", Env: spec.Env{{Name: "MARIADB_MASTER_HOST", Value: "other"}}}
	changed := spec.Exec{Image: "mariadb:12", Env: append(spec.Env{{Name: "TZ", Value: "UTC"}}, replica.Env...)}
	for i, c := range []struct {
		past    past
		old     spec.Exec
		refused bool
	}{
		{pastNone, plain, true},
		{pastStored, plain, true},
		{pastDeleted, plain, true},
		{pastStored, replica, false},
		{pastDeleted, replica, false},
		{pastForgotten, replica, false},
	} {
		_, problems := prepareAfter(c.past, builtin.For("mariadb").Spec(), "/var/lib/mysql", c.old, changed)
		if !strings.Contains(fmt.Sprint(problems), "would not replicate") || (len(spec.Errors(problems)) > 0) != c.refused {
			t.Errorf("case %d: got %v, want a refusal: %t", i, problems, c.refused)
		}
	}
}

func TestSetWithDataGetsNoNewProbe(t *testing.T) {
	t.Parallel()
	e := spec.Exec{Image: "redis", Command: []string{"docker-entrypoint.sh", "redis-server", "--port", "0", "--unixsocket", "/data/socket"}}
	for _, p := range []past{pastNone, pastStored, pastDeleted, pastForgotten} {
		tpl, problems := prepareAfter(p, builtin.For("redis").Spec(), "/data", e, e)
		if len(spec.Errors(problems)) > 0 || (tpl.Processes[0].Startup != nil) != (p == pastNone) {
			t.Errorf("case %d: got the probe %+v and %v", p, tpl.Processes[0].Startup, problems)
		}
	}
}
