package server_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
	"supd/supervisor/test/waittest"
)

func TestPlanNamesMissingFiles(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	listen := func(name, missing string) string {
		o := n.Options()
		o.Node, o.FileIsMissing = name, func(path string) bool { return strings.Contains(missing, path) }
		o.UserIsMissing = func(string) bool { return name == "node-2" }
		hs := httptest.NewServer(servertest.Trusting(server.New(o).Handler()))
		t.Cleanup(hs.Close)
		n.SetAPI(name, hs.Listener.Addr().String())
		return hs.URL
	}
	listen("node-2", "/etc/key /etc/optional /opt/app")
	api, err := client.New(listen("node-1", "/opt/app"), client.Options{RequestTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	set := servertest.Web(1)
	set.Spec.Processes[0].Command, set.Spec.Processes[0].User = []string{"/opt/app"}, "app"
	set.Spec.Processes[0].Env = spec.Env{{Name: "A", FromFile: "/etc/key"}, {Name: "B", FromFile: "/etc/optional", Optional: true}}
	out, err := api.Apply(t.Context(), client.ApplyRequest{Plan: true, Items: []client.ApplyItem{{StatefulSet: set}}}, client.WriteOptions{DryRun: true})
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(out[0].Warnings)
	for _, want := range []string{"on node-2 until you provide secret /etc/key, program /opt/app and user app", "on node-1 until you provide program /opt/app", "their supd is too old: node-3"} {
		if !strings.Contains(got, want) || strings.Contains(got, "optional") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestNamespaceUserAndLowPorts(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	n.Do(&state.PutNamespace{Name: "blog", UID: "uid-blog"})
	set := servertest.Web(1)
	set.Metadata.Namespace, set.Spec.Processes[0].User = "blog", "supd-blog"
	if tpl, _ := server.PrepareSet(n.View(), set, func(string) *spec.ProgramSpec { return nil }); tpl.Processes[0].User != spec.NamespaceUser("blog") {
		t.Errorf("the user is %s, want the namespace's user", tpl.Processes[0].User)
	}
	for port, warns := range map[int]bool{80: true, 8080: false} {
		set = servertest.Web(1)
		set.Metadata.Namespace = "blog"
		set.Spec.Processes = []spec.Process{{Name: "main", Exec: spec.Exec{Image: "nginx"}, Ports: []spec.Port{{Name: "http", Port: port}}}}
		if _, problems := server.PrepareSet(n.View(), set, func(string) *spec.ProgramSpec { return nil }); strings.Contains(fmt.Sprint(problems), "NET_BIND_SERVICE") != warns {
			t.Errorf("port %d: got %v, want a warning about NET_BIND_SERVICE only for a low port", port, problems)
		}
	}
}

func TestApplyNamesMissingControllersAndTools(t *testing.T) {
	t.Parallel()
	for optional, want := range map[bool]string{true: "will run without limits on cpu and memory", false: "set optional_limits: true"} {
		n := servertest.New("node-1")
		n.Form(1)
		o := n.Options()
		o.OptionalLimits, o.FileIsMissing = optional, func(path string) bool { return path != "/usr/bin/curl" }
		hs := httptest.NewServer(servertest.Trusting(server.New(o).Handler()))
		t.Cleanup(hs.Close)
		api, err := client.New(hs.URL, client.Options{RequestTimeout: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { api.Close() })
		set := setOfImage(spec.Exec{Image: "app", Command: []string{"sh", "-c", "until nc -z db 80; do sleep 1; done; curl db && redis-cli ping"}})
		set.Spec.Processes[0].Limits = &spec.Limits{CPU: "1", Memory: "1Gi"}
		out, err := api.Apply(t.Context(), client.ApplyRequest{Items: []client.ApplyItem{{StatefulSet: set}}}, client.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprint(out[0].Warnings)
		if !strings.Contains(got, want) || !strings.Contains(got, "not installed on node-1: nc. To install them, run on each node: apt-get install netcat-openbsd") {
			t.Errorf("optional limits %t: got %s, want warnings about the limits and about nc", optional, got)
		}
	}
}

func TestApplyWarnsAboutAVersionOnlyIfItDiffersFromTheTag(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	installed := map[string][]string{"postgres": {"15", "17"}, "mariadbd": {"11.8.3"}}
	o := n.Options()
	o.FileIsMissing = func(path string) bool { return strings.HasSuffix(path, "/memcached") }
	o.InstalledVersions = func(_ context.Context, server string) []string { return installed[server] }
	o.Installer = string(builtin.DNF)
	hs := httptest.NewServer(servertest.Trusting(server.New(o).Handler()))
	defer hs.Close()
	api, err := client.New(hs.URL, client.Options{RequestTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()

	for image, want := range map[string]string{
		"postgres":      "",
		"postgres:17.2": "",
		"mariadb:11":    "",
		"redis:7":       "", // the installed version is unknown
		"postgres:16":   "the image postgres:16 asks for version 16, but node-1 has 15 and 17",
		"mariadb:11.4":  "the image mariadb:11.4 asks for version 11.4, but node-1 has 11.8.3",
		"memcached:1.6": "until you provide program memcached. To install the software, run on each node: dnf install memcached",
	} {
		request := client.ApplyRequest{Plan: true, Items: []client.ApplyItem{{StatefulSet: setOfImage(disposable(image))}}}
		out, err := api.Apply(t.Context(), request, client.WriteOptions{DryRun: true})
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprint(out[0].Warnings)
		if !strings.Contains(got, want) || strings.Contains(got, "install") != (want != "") {
			t.Errorf("%s: got %s, want %q", image, got, want)
		}
	}
}

func TestNoReadyMemberRestartsIntoAFeatureThatItsServerLacks(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for _, c := range []struct {
		image, block, want string
		installed          map[string][]string
		dataVersion        string
		isRefused          bool
	}{
		{"redis", "failover {}", "failover needs Redis 7.0 or later, but node-1 would run version 6.2.14", map[string][]string{"redis-server": {"6.2.14"}}, "", true},
		{"redis", "failover {}", "", map[string][]string{"redis-server": {"10.0.0"}}, "", false},
		{"redis", "failover {}", "", map[string][]string{"redis-server": {"valkey-server 8.1.1"}}, "", false},
		{"redis", "failover {}", "", nil, "", false},
		{"postgres", "failover {}", "", map[string][]string{"postgres": {"14", "17"}}, "", false},
		{"postgres", "failover {}", "the data of running-0 on node-1 has version 14", map[string][]string{"postgres": {"14", "17"}}, "14", true},
		{"postgres", "failover {}", "", map[string][]string{"postgres": {"14", "17"}}, "17", false},
		{"postgres:14", "failover {}", "needs PostgreSQL 15 or later, but node-1 would run version 14", map[string][]string{"postgres": {"14", "17"}}, "", true},
		{"postgres", `archive { to = "/srv/backup" }`, "needs pgBackRest 2.39 or later", map[string][]string{"pgbackrest": {"2.37"}}, "", false},
		{"mariadb", "failover {}", "needs MariaDB 10.11 or later", map[string][]string{"mariadbd": {"10.6.18"}}, "", false},
	} {
		t.Run(fmt.Sprint(c.image, c.installed, c.dataVersion), func(t *testing.T) {
			t.Parallel()
			g := &teams{T: t, n: servertest.New("node-1")}
			g.n.Form(1)
			o := g.n.Options()
			o.FileIsMissing = func(string) bool { return false }
			o.InstalledVersions = func(_ context.Context, server string) []string { return c.installed[server] }
			refusals := map[string]bool{"running": c.isRefused, "new": false}
			if c.dataVersion != "" {
				o.DataVersions = func(pids []int) map[int]string {
					if len(pids) == 0 {
						return nil
					}
					return map[int]string{pids[0]: c.dataVersion}
				}
				delete(refusals, "new") // it has no data
			}
			hs := httptest.NewServer(servertest.Trusting(server.New(o).Handler()))
			defer hs.Close()
			api, err := client.New(hs.URL, client.Options{RequestTimeout: time.Minute})
			g.taken(err)
			defer api.Close()

			set := func(name, block string) string {
				return fmt.Sprintf("statefulset %q {\n%s\nvolume \"data\" { mount_path = %q }\nprocess \"main\" {\nimage = %q\n"+
					"env = { POSTGRES_PASSWORD = \"a\", MARIADB_ROOT_PASSWORD = \"a\" }\n}\n}\n", name, block, builtin.For(c.image).Data, c.image)
			}
			g.taken(g.apply(api, set("running", "")))
			for name, wantRefusal := range refusals {
				warnings, err := g.applyTogether(api, set(name, c.block))
				got := fmt.Sprint(warnings, err)
				if (err != nil) != wantRefusal || !strings.Contains(got, c.want) || strings.Contains(got, "or later") != (c.want != "") {
					t.Errorf("the %s set: got %s, want %q, refused: %t", name, got, c.want, wantRefusal)
				}
			}
		})
	}
}

func TestNoReadyMemberRestartsIntoADowngradedPackage(t *testing.T) {
	t.Parallel()
	g := &teams{T: t, n: servertest.New("node-1")}
	g.n.Form(1)
	o := g.n.Options()
	o.FileIsMissing = func(string) bool { return false }
	o.InstalledVersions = func(context.Context, string) []string { return []string{"6.2.14"} }
	hs := httptest.NewServer(servertest.Trusting(server.New(o).Handler()))
	defer hs.Close()
	api, err := client.New(hs.URL, client.Options{RequestTimeout: time.Minute})
	g.taken(err)
	defer api.Close()

	const set = `statefulset "cache" {
  failover {}
  volume "data" { mount_path = "/data" }
  process "main" {
    image = "redis"
    env   = { TZ = %q }
  }
}`
	g.taken(g.apply(api, fmt.Sprintf(set, "UTC")))
	if _, err := g.applyTogether(api, fmt.Sprintf(set, "UTC")); err != nil {
		t.Errorf("an unchanged definition was refused: %v", err)
	}
	if _, err := g.applyTogether(api, fmt.Sprintf(set, "CET")); !strings.Contains(fmt.Sprint(err), "node-1 would run version 6.2.14") {
		t.Errorf("got %v for a definition that restarts the member, want a refusal", err)
	}
	if _, err := api.RestartMember(t.Context(), "shop", "cache-0", client.WriteOptions{}); !strings.Contains(fmt.Sprint(err), "node-1 would run version 6.2.14") {
		t.Errorf("got %v for a restart, want a refusal", err)
	}
}

func TestPlanAndApplyWarnAboutAVolumeThatExceedsItsDisk(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	o := n.Options()
	o.FileIsMissing = func(string) bool { return false }
	hs := httptest.NewServer(servertest.Trusting(server.New(o).Handler()))
	defer hs.Close()
	api, err := client.New(hs.URL, client.Options{RequestTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()

	for _, step := range []struct {
		name     string
		replicas int
		size     spec.Quantity
		warnings int
	}{
		{"a new volume that fits", 1, "60Gi", 0},
		{"an existing volume", 1, "61Gi", 0},
		{"two new volumes on one disk", 3, "61Gi", 1},
	} {
		set := servertest.Web(step.replicas)
		set.Spec.Volumes[0].Size = step.size
		for _, isPlan := range []bool{true, false} {
			request := client.ApplyRequest{Plan: isPlan, Items: []client.ApplyItem{{StatefulSet: set}}}
			out, err := api.Apply(t.Context(), request, client.WriteOptions{DryRun: isPlan})
			if err != nil {
				t.Fatal(err)
			}
			if got := fmt.Sprint(out[0].Warnings); strings.Count(got, "on node node-1 has only 60") != step.warnings {
				t.Errorf("%s (plan: %t): got %s, want %d warnings about space", step.name, isPlan, got, step.warnings)
			}
		}
		n.Settle()
	}
}
