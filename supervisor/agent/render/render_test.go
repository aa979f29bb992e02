package render

import (
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/core/template"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

func TestMembersWithAnImageGetPrivateIPC(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		root            bool
		image, hostPath string
		want            bool
	}{
		"a container gets private IPC":                     {true, "postgres:15", "/srv", true},
		"a native process shares the host's IPC":           {true, "", "/srv", false},
		"an unprivileged node cannot provide private IPC":  {false, "postgres:15", "/srv", false},
		"a container mounts the host's /dev/shm":           {true, "postgres:15", "/dev/shm", false},
		"a container mounts a part of the host's /dev/shm": {true, "postgres:15", "/dev/shm/app/", false},
	} {
		side := spec.Process{Exec: spec.Exec{Image: c.image, Mounts: []spec.Mount{{HostPath: c.hostPath}}}}
		rd := Renderer{Host: Host{Privileged: c.root}, Part: reconcile.Part{Template: &spec.Template{Processes: []spec.Process{{Name: "main"}, side}}}}
		if got := rd.privateIPC(); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestLimitsOf(t *testing.T) {
	t.Parallel()
	all := LimitsOf(&spec.Limits{CPU: "1.5", Memory: "64Mi", Pids: 20, IOWeight: 50, Nofile: 7})
	if all == nil || *all != (keeper.Limits{MemoryMax: 64 << 20, CPUMilli: 1500, PidsMax: 20, IOWeight: 50}) {
		t.Errorf("got %+v, want the memory, CPU, PID and I/O limits", all)
	}
	for _, none := range []*spec.Limits{nil, {Nofile: 7}} { // these limits need no cgroup
		if got := LimitsOf(none); got != nil {
			t.Errorf("%+v: got %+v, want no cgroup limits", none, got)
		}
	}
}

func TestMayWrite(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		mode, uid, gid uint32
		x              keeper.Exec
		want           bool
	}{
		{0o700, 1, 1, keeper.Exec{}, true},
		{0o700, 1, 1, keeper.Exec{SetCapabilities: true}, false},
		{0o700, 1, 1, keeper.Exec{UID: 2, GID: 2, SetCapabilities: true, Capabilities: []string{"DAC_OVERRIDE"}}, true},
		{0o700, 1, 1, keeper.Exec{UID: 1, GID: 2}, true},
		{0o500, 1, 1, keeper.Exec{UID: 1, GID: 1}, false},
		{0o755, 1, 1, keeper.Exec{UID: 2, GID: 1}, false},
		{0o770, 1, 1, keeper.Exec{UID: 2, GID: 1}, true},
		{0o770, 1, 3, keeper.Exec{UID: 2, GID: 2, Groups: []uint32{3}}, true},
		{0o777, 1, 1, keeper.Exec{UID: 2, GID: 2}, true},
	} {
		if got := MayWrite(c.x, &syscall.Stat_t{Mode: syscall.S_IFDIR | c.mode, Uid: c.uid, Gid: c.gid}); got != c.want {
			t.Errorf("MayWrite for mode %o, owner %d:%d and %+v: got %v, want %v", c.mode, c.uid, c.gid, c.x, got, c.want)
		}
	}
}

// The keeper gets an HTTP preStop hook as the bytes of the request, unless it uses https.
func TestKeeperPreStop(t *testing.T) {
	t.Parallel()
	at := netip.MustParseAddrPort("127.0.0.1:8080")
	f := &template.Facts{Member: template.Member{Name: "web-0", IP: at.Addr().String(), Ports: map[string]int{"admin": int(at.Port())}}, Set: template.Set{Name: "web"}}
	bye := spec.Hook{HTTP: &spec.HTTPGet{Path: "/bye", Port: "admin", Scheme: "http", Headers: map[string]string{"X-Set": "${set.name}"}}}
	proc := spec.Process{Name: "main", Hooks: spec.Hooks{spec.HookPreStop: bye}}
	h := keeperPreStop(proc, f)
	if h == nil || h.Get == nil || h.Get.To != at.String() || !strings.HasPrefix(string(h.Get.Request), "GET /bye HTTP/1.1\r\n") || !strings.Contains(string(h.Get.Request), "X-Set: web\r\n") {
		t.Errorf("got the hook %+v, want a rendered GET request for /bye", h)
	}
	proc.Hooks[spec.HookPreStop].HTTP.Scheme = "https"
	if h := keeperPreStop(proc, f); h != nil {
		t.Errorf("got the hook %+v for an https request, want none", h)
	}
}
