package agent

import (
	"bytes"
	"context"
	"fmt"
	"os"
	goruntime "runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/uplink"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// A thousand members start on one node, and their reports fit into log entries.
func TestLongManyMembers(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		const n = 1000
		w := withMembers(t, dir, n, sleeper("main"))
		defer w.running(quietly)()
		settle(5 * time.Second)
		for i := range n {
			if m := w.want(i, "Running", true); !m.Seen.Steady {
				t.Fatalf("%s is not steady", m.Name())
			}
		}
		if got := len(startsOf(w.keeper.did())); got != n {
			t.Errorf("got %d starts, want %d", got, n)
		}
		for _, rep := range w.said() {
			if len(rep.Members) > uplink.MaxReportItems {
				t.Errorf("a report of %d members may not fit into an entry of the log", len(rep.Members))
			}
		}
	})
}

// withMembers returns a fixture whose node has n members of one set to start.
func withMembers(t *testing.T, dir string, n int, p spec.Process) *fixture {
	w := newFixture(t, dir)
	w.put(func(_ *spec.StatefulSetSpec, tpl *spec.Template) { tpl.Resolve = "" }, p)
	w.apply(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: n})
	s := w.View().Set("default", "web")
	c := &state.Reserve{Namespace: "default", Set: "web", IfGeneration: s.Meta.Generation}
	for i := range n {
		c.Slots = append(c.Slots, state.Slot{Ordinal: i, UID: fmt.Sprint("m", i), Node: "n1", IP: fmt.Sprintf("127.64.%d.%d", i/250, i%250+1)})
	}
	w.apply(c)
	for i := range n {
		w.start(i)
	}
	return w
}

// The memory for each member does not grow with its set. The test measures the heap, so it does not run in parallel.
func TestLongManyMembersMemory(t *testing.T) { //nolint:paralleltest // see above
	waittest.Long(t)
	never := sleeper("main")
	never.Startup = &spec.Probe{Notify: true}
	fails := sleeper("main")
	fails.Startup = &spec.Probe{Exec: []string{"/bin/false"}, FailureThreshold: 1000}
	for _, c := range []struct {
		name string
		p    spec.Process
		want string // phase
	}{
		{"ready", sleeper("main"), spec.MemberRunning},
		{"never started", never, spec.MemberStarting},
		{"failing startup probe", fails, spec.MemberStarting},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				const n, most = 700, 16 << 10 // bytes for each member, including its part of the View
				w := withMembers(t, dir, n, c.p)
				w.keeper.forgetsStarts()
				w.keeper.runs(func(context.Context, keeper.Run) (keeper.RunResult, error) { return keeper.RunResult{Code: 1}, nil })
				before := heapInUse()
				defer w.running(quietly)()
				settle(5 * time.Second)
				w.want(n-1, c.want, c.want == spec.MemberRunning)
				w.said()
				w.keeper.did()
				each := (heapInUse() - before) / n
				t.Logf("%d bytes for each member", each)
				if each > most {
					t.Errorf("each of %d members uses %d bytes, want at most %d", n, each, most)
				}
			})
		})
	}
}

// heapInUse returns the size of the live heap.
func heapInUse() int64 {
	goruntime.GC()
	goruntime.GC() // frees what finalizers and pools kept alive in the first collection
	var m goruntime.MemStats
	goruntime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func quietly(o *Options) { o.Logger = nil }

// The hosts file of a member of a large set does not list the other members, unless its definition needs them.
func TestLargeSet(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for _, c := range []struct {
		members   int
		arg, want string
		listed    bool
	}{
		{spec.MaxListed, "x", "x", true},
		{spec.MaxListed + 1, "x", "x", false},
		{spec.MaxListed + 1, "${length(peers)}", "128", false},
		{spec.MaxListed + 1, "$SUP_PEERS", "$SUP_PEERS", true},
	} {
		dir, p := t.TempDir(), sleeper("main")
		p.Command = []string{"/bin/echo", c.arg}
		synctest.Test(t, func(t *testing.T) {
			w := withMembers(t, dir, c.members, p)
			defer w.running(func(o *Options) { o.Logger, o.MemberDNS = nil, "127.0.0.53" })()
			settle(5 * time.Second)
			start := w.keeper.startOf("default/web-0", "main")
			if listed := strings.Contains(strings.Join(start.Env, " "), "SUP_PEERS=web-1."); !listed || start.Argv[1] != c.want {
				t.Errorf("%+v: started as %q, with SUP_PEERS: %v", c, start.Argv, listed)
			}
			var etc []byte
			for _, m := range start.Mounts {
				if m.Target == "/etc/hosts" || m.Target == "/etc/resolv.conf" {
					text, err := os.ReadFile(m.Source)
					if err != nil {
						t.Fatal(err)
					}
					etc = append(etc, text...)
				}
			}
			if bytes.Contains(etc, []byte("web-77")) != c.listed || bytes.Contains(etc, []byte(" web.default.svc.")) == c.listed {
				t.Errorf("%+v: its hosts and resolv.conf are\n%s", c, etc)
			}
		})
	}
}

// Removals in quick succession cause one rendering, which happens even if nothing else changes.
func TestHostsFollowRemovals(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		w := withMembers(t, dir, deferFrom+2, sleeper("main"))
		defer w.running(func(o *Options) { o.Logger, o.Privileged = nil, true })()
		settle(5 * time.Second)
		w.apply(&state.DeleteSet{Namespace: "default", Name: "web"})
		for _, i := range []int{deferFrom + 1, deferFrom} {
			w.apply(&state.StopMember{Namespace: "default", Set: "web", Ordinal: i, Gone: true, IfEpoch: w.member(i).Epoch, IfGeneration: w.member(i).Generation})
		}
		settle(5 * time.Second)
		want := func(members int) {
			t.Helper()
			hosts, err := os.ReadFile(w.keeper.startOf("default/web-0", "main").Mounts[0].Source)
			if err != nil || bytes.Count(hosts, []byte(".svc.")) != members {
				t.Errorf("want %d members in\n%s%v", members, hosts, err)
			}
		}
		for _, i := range []int{deferFrom + 1, deferFrom} {
			w.apply(&state.DropMember{Namespace: "default", Set: "web", Ordinal: i, IfEpoch: w.member(i).Epoch, IfGeneration: w.member(i).Generation})
			settle(deferFor / 4)
			want(deferFrom + 2)
		}
		settle(deferFor)
		want(deferFrom)
	})
}
