package state_test

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// flood creates n services in a namespace, which adds n events.
func flood(t *testing.T, v *state.View, ns string, n int) *state.View {
	t.Helper()
	for range n {
		v = apply(t, v, &state.PutService{Namespace: ns, Name: fmt.Sprint("s", v.Index), UID: "u"})
	}
	return v
}

func eventsByNamespace(t *testing.T, v *state.View) map[string]int {
	t.Helper()
	counts, last := map[string]int{}, uint64(0)
	for e := range v.Events() {
		if e.Seq <= last {
			t.Fatalf("event %d follows event %d", e.Seq, last)
		}
		last = e.Seq
		counts[e.Namespace]++
	}
	return counts
}

func current(t *testing.T) *state.View {
	t.Helper()
	return leveled(t, map[string]state.Level{"a": state.OwnLevel()})
}

func TestANamespaceDisplacesOnlyItsOwnEvents(t *testing.T) {
	t.Parallel()
	v := flood(t, current(t), "blog", 3)
	own, before := eventsByNamespace(t, v)[""], v.Index
	v = flood(t, v, "shop", state.MaxEvents+100)
	if got, want := eventsByNamespace(t, v), (map[string]int{"": own, "blog": 3, "shop": state.MaxEvents}); !reflect.DeepEqual(got, want) {
		t.Errorf("got the events %v, want %v", got, want)
	}
	if !v.MayLackEvents("shop", before) || v.MayLackEvents("blog", before) || v.MayLackEvents("", v.Index-1) {
		t.Error("MayLackEvents must be true only for a watch of shop that began before the flood")
	}
	var b bytes.Buffer
	if err := v.WriteSnapshot(&b); err != nil {
		t.Fatal(err)
	}
	read, err := state.ReadSnapshot(&b)
	if err != nil {
		t.Fatal(err)
	}
	if flood(t, read, "shop", 50).Hash() != flood(t, v, "shop", 50).Hash() || !reflect.DeepEqual(read.Used("shop"), v.Used("shop")) {
		t.Error("a node that starts from a snapshot differs from one that applied the log")
	}
	v = apply(t, v, &state.PutNamespace{Name: "shop", Spec: spec.NamespaceSpec{Quota: spec.Quota{Events: new(100)}}})
	if got := eventsByNamespace(t, v)["shop"]; got != 100 {
		t.Errorf("with a quota of 100 events, shop has %d", got)
	}
}

func TestClusterEventsDisplaceNoNamespacesEvents(t *testing.T) {
	t.Parallel()
	v := flood(t, current(t), "blog", 3)
	for i := range state.MaxEvents + 10 {
		v = apply(t, v, &state.CordonNode{Name: "a", Cordon: i%2 == 0})
	}
	if got, want := eventsByNamespace(t, v), (map[string]int{"": state.MaxEvents, "blog": 3}); !reflect.DeepEqual(got, want) {
		t.Errorf("got the events %v, want %v", got, want)
	}
}

// An older node keeps the newest events of the whole cluster, and all nodes must have the same state.
func TestEventsShareOneLimitWithAnOlderNode(t *testing.T) {
	t.Parallel()
	older := state.LevelWithout(state.LimitsPerNamespace)
	v := leveled(t, map[string]state.Level{"a": state.OwnLevel(), "b": older})
	v = flood(t, flood(t, v, "blog", 30), "shop", state.MaxEvents-10)
	if got, want := eventsByNamespace(t, v), (map[string]int{"blog": 10, "shop": state.MaxEvents - 10}); !reflect.DeepEqual(got, want) {
		t.Errorf("got the events %v, want %v", got, want)
	}
	e, refusal := v.FitEntry(state.Entry{Cmd: &state.UndoRelease{}, DefaultQuota: &spec.Quota{}})
	if b, err := state.Encode(e); refusal != nil || err != nil || strings.Contains(string(b), "defaultQuota") {
		t.Errorf("the older node would get %s (%v, %v)", b, refusal, err)
	}
}

func TestLongEventsHaveAClusterWideLimit(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	v := flood(t, current(t), "blog", 3)
	own := eventsByNamespace(t, v)[""]
	v = apply(t, v, &state.PutService{Namespace: "gone", Name: "s"})
	v = apply(t, v, &state.DeleteService{Namespace: "gone", Name: "s"})
	for i := range state.MaxAllEvents/state.MaxEvents + 1 {
		v = flood(t, v, fmt.Sprint("ns", i), state.MaxEvents)
	}
	if got := eventsByNamespace(t, v); v.Counts()["events"] > state.MaxAllEvents || got[""] != own || got["blog"] != 3 || got["gone"] != 0 {
		t.Errorf("got the events %v, want at most MaxAllEvents, with those of the cluster and blog kept and those of gone dropped", got)
	}
}

func TestANamespaceDisplacesOnlyItsOwnDeletedDefinitions(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ bytes, kept int }{{1, state.MaxDeleted}, {state.MaxDeletedBytes / 4, 4}} {
		v := current(t)
		remove := func(ns, name string) {
			v = apply(t, v, &state.PutProgram{Namespace: ns, Name: name, UID: name})
			v = apply(t, v, &state.DeleteProgram{Namespace: ns, Name: name, Retention: state.Retention{Keep: spec.Duration(time.Hour), Bytes: c.bytes}})
		}
		kept := func(ns string) int { return len(slices.Collect(v.Deleted(ns, v.Cluster.Now))) }
		remove("blog", "p")
		for i := range state.MaxDeleted + 5 {
			remove("shop", fmt.Sprint("p", i))
		}
		if kept("blog") != 1 || kept("shop") != c.kept {
			t.Errorf("with %d bytes each, blog keeps %d and shop %d, want 1 and %d", c.bytes, kept("blog"), kept("shop"), c.kept)
		}
	}
}

// Old logs have such entries, and a node that replays them must reach the state that it had.
func TestAnEntryWithoutDefaultQuotaKeepsItsResult(t *testing.T) {
	t.Parallel()
	v := apply(t, current(t), &state.PutNamespace{Name: "shop", Spec: spec.NamespaceSpec{Quota: spec.Quota{Objects: new(0)}}})
	e := state.Entry{At: at(9), Cmd: &state.PutService{Namespace: "shop", Name: "s"}}
	if _, res := v.Apply(v.Index+1, e); res.Err != nil {
		t.Errorf("without DefaultQuota: got %v, want no error", res.Err)
	}
	e.DefaultQuota = &spec.Quota{}
	if _, res := v.Apply(v.Index+1, e); res.Err == nil || res.Err.Reason != spec.ReasonQuotaExceeded {
		t.Errorf("with DefaultQuota: got %v, want QuotaExceeded", res.Err)
	}
}
