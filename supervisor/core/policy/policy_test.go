package policy_test

import (
	"errors"
	"slices"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/core/policy"
	"supd/supervisor/spec"
)

// process returns a process that the default rules of namespace shop allow, after a change.
func process(change func(*spec.Process)) spec.Process {
	p := spec.Process{Name: "main", Exec: spec.Exec{Command: []string{"app"}, User: spec.NamespaceUser("shop")}}
	change(&p)
	return p
}

// Each case is refused by the default rules, and allowed by its own rules and in a privileged namespace.
func TestCheck(t *testing.T) {
	t.Parallel()
	type rules = spec.NamespaceSpec
	for name, c := range map[string]struct {
		change  func(*spec.Process)
		field   string
		allowed rules
	}{
		"the daemon's user":     {func(p *spec.Process) { p.User = "" }, "user", rules{Users: []string{"0"}}},
		"a user by name":        {func(p *spec.Process) { p.User = "games" }, "user", rules{Users: []string{"games"}}},
		"a user in a range":     {func(p *spec.Process) { p.User = "1999" }, "user", rules{Users: []string{"1000-1999"}}},
		"another team's user":   {func(p *spec.Process) { p.User = spec.NamespaceUser("blog") }, "user", rules{Users: []string{spec.NamespaceUser("blog")}}},
		"a group":               {func(p *spec.Process) { p.Group = "disk" }, "group", rules{Groups: []string{"disk"}}},
		"a supplementary group": {func(p *spec.Process) { p.SupplementaryGroups = []string{"docker"} }, "supplementaryGroups", rules{Groups: []string{"docker"}}},
		"a mount user":          {func(p *spec.Process) { p.MountUsers = []string{"games"} }, "mountUsers", rules{Users: []string{"games"}}},
		"new privileges":        {func(p *spec.Process) { p.NoNewPrivs = new(false) }, "noNewPrivileges", rules{Users: []string{"root"}}},
		"a capability":          {func(p *spec.Process) { p.Capabilities = []string{"NET_ADMIN"} }, "capabilities", rules{Capabilities: []string{"NET_ADMIN"}}},
		"a negative nice":       {func(p *spec.Process) { p.Limits = &spec.Limits{Nice: new(-1)} }, "limits.nice", rules{Capabilities: []string{"SYS_NICE"}}},
		"a high I/O weight":     {func(p *spec.Process) { p.Limits = &spec.Limits{IOWeight: 101} }, "limits.ioWeight", rules{Capabilities: []string{"SYS_NICE"}}},
		"a low OOM score":       {func(p *spec.Process) { p.Limits = &spec.Limits{OOMScore: new(-1)} }, "limits.oomScore", rules{Capabilities: []string{"SYS_RESOURCE"}}},
		"a host path":           {func(p *spec.Process) { p.Mounts = []spec.Mount{{HostPath: "/srv/data/x"}} }, "mounts", rules{HostPaths: []string{"/srv/data"}}},
		"a host's file":         {func(p *spec.Process) { p.Files = []spec.File{{FromFile: "/etc/shadow"}} }, "files", rules{HostPaths: []string{"/etc/shadow"}}},
		"a path that climbs out of the secrets": {
			func(p *spec.Process) {
				p.Env = spec.Env{{Name: "A", FromFile: spec.SecretsRoot + "/shop/../blog/db/key"}}
			},
			"env",
			rules{HostPaths: []string{spec.SecretsRoot + "/blog"}},
		},
		"a probe of another host": {
			func(p *spec.Process) { p.Readiness = &spec.Probe{HTTP: &spec.HTTPGet{Host: "db.example"}} },
			"readiness.http.host",
			rules{ProbeHosts: []string{"db.example"}},
		},
	} {
		paths := func(r rules) (out []string) {
			template := spec.Template{Processes: []spec.Process{process(c.change)}}
			for _, p := range (policy.Rules{Namespace: "shop", NamespaceSpec: r}).Check(&spec.StatefulSetSpec{}, template) {
				out = append(out, p.Path)
			}
			return out
		}
		if got, want := paths(rules{}), []string{"spec.processes[0]." + c.field}; !slices.Equal(got, want) {
			t.Errorf("%s: the default rules refuse %q, want %q", name, got, want)
		}
		if got := append(paths(c.allowed), paths(rules{Privileged: true})...); got != nil {
			t.Errorf("%s: the rules that should allow it refuse %q, want no problems", name, got)
		}
	}
}

func TestBelow(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		path, dir string
		want      bool
	}{
		{"/srv/data", "/srv/data", true},
		{"/srv/data/x", "/srv/data/", true},
		{"/etc", "/", true},
		{"/srv/database", "/srv/data", false},
		{"/srv/data/../x", "/srv/data", false},
		{"/srv", "/srv/data", false},
	} {
		if got := policy.Below(c.path, c.dir); got != c.want {
			t.Errorf("Below(%q, %q) = %v, want %v", c.path, c.dir, got, c.want)
		}
	}
}

// cluster is restricted. Namespace ruled has the default rules, and namespace trusted is privileged.
func cluster(t *testing.T) *state.View {
	t.Helper()
	v := state.New()
	for _, c := range []state.Command{
		&state.InitCluster{ID: "c", Incarnation: "1", Plan: spec.PlanLoopback, PlanCIDR: "127.64.0.0/20", Zone: spec.ClusterZone, Restricted: true},
		&state.PutNamespace{Name: "ruled"},
		&state.PutNamespace{Name: "trusted", Spec: spec.NamespaceSpec{Privileged: true}},
	} {
		var res state.Result
		if v, res = v.Apply(v.Index+1, state.Entry{Cmd: c}); res.Err != nil {
			t.Fatal(res.Err)
		}
	}
	return v
}

func TestAdmit(t *testing.T) {
	t.Parallel()
	v := cluster(t)
	for _, c := range []struct {
		by                      policy.Author
		ns                      string
		root, hostPath, bounded bool
	}{
		{policy.Limited, "plain", false, false, true},
		{policy.Limited, "ruled", false, false, true},
		{policy.Limited, "trusted", true, true, true},
		{policy.Operator, "plain", true, false, false},
		{policy.Operator, "ruled", false, false, true},
		{policy.Operator, "trusted", true, true, false},
		{policy.Admin, "plain", true, true, false},
		{policy.Admin, "ruled", false, false, true},
		{policy.Admin, "trusted", true, true, false},
	} {
		admit := func(change func(*spec.Process)) (state.Entry, bool) {
			p := process(func(p *spec.Process) { p.User = spec.NamespaceUser(c.ns); change(p) })
			e := state.Entry{Cmd: &state.PutSet{Namespace: c.ns, Name: "app", UID: "u", Template: spec.Template{Processes: []spec.Process{p}}}}
			err := policy.Admit(v, &e, c.by)
			if refusal, ok := errors.AsType[*spec.Error](err); err != nil && (!ok || refusal.Reason != spec.ReasonNotAllowed) {
				t.Errorf("%+v: got %v, want success or the reason NotAllowed", c, err)
			}
			return e, err == nil
		}
		e, plain := admit(func(*spec.Process) {})
		_, root := admit(func(p *spec.Process) { p.User = "root" })
		_, hostPath := admit(func(p *spec.Process) { p.Mounts = []spec.Mount{{HostPath: "/srv"}} })
		if bounded := e.DefaultQuota != nil; !plain || root != c.root || hostPath != c.hostPath || bounded != c.bounded {
			t.Errorf("want %+v, got plain %v, root %v, hostPath %v and bounded %v", c, plain, root, hostPath, bounded)
		}
	}
}

func TestATeamGetsHalfOfThePool(t *testing.T) {
	t.Parallel()
	for pool, want := range map[string]int{"": 2039, "198.18.0.0/24": 127, "198.18.0.0/28": 7, "198.18.0.0/30": 1} {
		v := cluster(t)
		v, res := v.Apply(v.Index+1, state.Entry{Cmd: &state.SetAddressPool{Pool: spec.AddressPool{IPv4: pool}}})
		if res.Err != nil {
			t.Fatal(res.Err)
		}
		if got := *policy.DefaultQuota(v, "shop", policy.Limited).Addresses; got != want {
			t.Errorf("with the pool %q a team gets %d addresses, want %d", pool, got, want)
		}
	}
}
