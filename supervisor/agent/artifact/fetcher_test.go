package artifact

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/core/ideal"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// cluster is the log of a cluster whose only node is n1.
type cluster struct {
	t       *testing.T
	mu      sync.Mutex // guards view and changed
	view    *state.View
	changed chan struct{}
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, view: state.New(), changed: make(chan struct{})}
	c.apply(&state.InitCluster{ID: "c", Incarnation: "i", Plan: "none", Zone: spec.ClusterZone})
	c.apply(&state.RegisterNode{Node: state.Node{Name: "n1", ID: "n1.1", Run: "r", HostIP: "127.0.0.1", Level: state.OwnLevel()}})
	return c
}

func (c *cluster) View() *state.View {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.view
}

func (c *cluster) Changed() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}

func (c *cluster) apply(cmd state.Command) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var res state.Result
	if c.view, res = c.view.Apply(c.view.Index+1, state.Entry{Cmd: cmd}); res.Err != nil {
		c.t.Errorf("%s: %v", state.Kind(cmd), res.Err)
	}
	close(c.changed)
	c.changed = make(chan struct{})
}

// put defines the set shop/web, which keeps one old revision besides its first.
func (c *cluster) put(a spec.Artifact) {
	s := spec.StatefulSetSpec{Replicas: new(1), ServiceName: "web", RevisionHistoryLimit: new(1), Artifacts: []spec.Artifact{a}, Processes: []spec.Process{{Name: "main"}}}
	c.apply(&state.PutSet{Namespace: "shop", Name: "web", UID: "u", Spec: s, Template: spec.Template{Processes: s.Processes, Artifacts: s.Artifacts}})
}

func (c *cluster) report(outcomes map[string]state.Download) {
	n := c.View().Node("n1")
	r := ideal.Report(n)
	if r.Artifacts = n.ArtifactChanges(outcomes); len(r.Artifacts) > 0 {
		c.apply(r)
	}
}

// reports waits until the node reports only this artifact, with the given outcome.
func (c *cluster) reports(a spec.Artifact, failed bool) {
	c.t.Helper()
	waittest.Until(c.t, "the node reports "+a.URL, func() error {
		all := c.View().Node("n1").Artifacts
		if d, ok := all[a.Key("shop")]; !ok || len(all) != 1 || (d.Failure != "") != failed {
			return fmt.Errorf("the node reports %v", all)
		}
		return nil
	})
}

func TestNodeDownloadsItsMembersArtifacts(t *testing.T) {
	t.Parallel()
	var up atomic.Bool
	files := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		if !up.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, "program")
	})
	c, f := newCluster(t), newFetcher(t)
	f.opts.Views, f.opts.Report, f.opts.Current = c, c.report, func(*state.View) bool { return true }
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := f.Run(ctx); err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	defer running.Wait()
	defer cancel()

	first, second := artifactAt(files+"/1", []byte("program")), artifactAt(files+"/2", []byte("program"))
	check := func(a spec.Artifact) error { return f.Check("shop", &spec.Template{Artifacts: []spec.Artifact{a}}) }
	c.put(first)
	c.apply(&state.Reserve{
		Namespace: "shop", Set: "web", IfGeneration: c.View().Set("shop", "web").Meta.Generation, Slots: []state.Slot{{UID: "m", Node: "n1", IP: "127.0.0.1"}},
	})
	c.reports(first, true)
	if err := check(first); err == nil || failure.Of(err).Reason != spec.ReasonArtifactFailed {
		t.Errorf("got %v from Check while the server is down, want the reason ArtifactFailed", err)
	}
	up.Store(true)
	c.reports(first, false)
	must(t, check(first))

	up.Store(false)
	c.put(second)
	c.reports(second, true)
	c.put(first)
	c.reports(first, false)

	must(t, f.store.remove(first.Key("shop")))
	if check(first) == nil {
		t.Error("Check succeeded although the artifact was deleted, want an error")
	}
	c.reports(first, true)
}

func TestSweepKeepsArtifactsOfKeptRevisions(t *testing.T) {
	t.Parallel()
	c, f := newCluster(t), newFetcher(t)
	var keys []string
	for i := range 5 {
		a := artifactAt(fmt.Sprint("https://files.invalid/", i), nil)
		keys = append(keys, a.Key("shop"))
		must(t, f.store.add(t.Context(), a.Key("shop"), func(dir string) error { return os.WriteFile(dir+"/app", nil, readOnly) }))
		c.put(a)
	}
	c.report(map[string]state.Download{keys[1]: {}})
	foreign, partial := f.store.path("shop/notes"), f.store.path(keys[0])+partialSuffix
	must(t, os.Mkdir(foreign, 0o700))
	must(t, os.Mkdir(partial, 0o700))
	sweep := func(what string, times int, want ...int) {
		t.Helper()
		for range times {
			f.sweep(c.View())
		}
		got := map[int]bool{}
		for i, key := range keys {
			if f.store.has(key) {
				got[i] = true
			}
		}
		if got := slices.Sorted(maps.Keys(got)); !slices.Equal(got, want) {
			t.Fatalf("%s: the node has the artifacts %v, want %v", what, got, want)
		}
	}
	c.apply(&state.SetFrozen{Frozen: true})
	sweep("in a frozen cluster", 2, 0, 1, 2, 3, 4)
	c.apply(&state.SetFrozen{})
	sweep("after one sweep", 1, 0, 1, 2, 3, 4)
	sweep("after two sweeps", 1, 0, 1, 3, 4)
	c.report(nil)
	sweep("after the node has withdrawn its report", 2, 0, 3, 4)
	c.apply(&state.DeleteSet{Namespace: "shop", Name: "web"})
	c.apply(&state.DropSet{Namespace: "shop", Name: "web", IfGeneration: c.View().Set("shop", "web").Meta.Generation})
	sweep("after the set was deleted", 2)
	if got, want := describe(t, f.store.path("shop")), ". drwx--x--x\n./notes drwx------\n"; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
