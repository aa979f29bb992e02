package main

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// rolledBackAfter applies the programs one after another, and rolls the set back as autoRollback does. It returns the first
// definition, and the set as it was after the second.
func rolledBackAfter(t *testing.T, programs ...string) (o *operator, first *spec.StatefulSet, second *state.Set) {
	t.Helper()
	define := func(program string) *spec.StatefulSet {
		set := webWith(2)
		set.Spec.AutoRollback = true
		set.Spec.Processes[0].Command = []string{program}
		return set
	}
	first = define("/bin/first")
	o = newOperator(t, first)

	for _, node := range []string{"node-1", "node-2", "node-3"} {
		o.n.Sleep(node, true)
	}
	for _, program := range programs {
		o.run(o.applying(define(program)))
		if second == nil {
			second = o.n.View().Set(shop, "web")
		}
	}

	s := o.n.View().Set(shop, "web")
	o.n.Do(&state.UndoRollout{Namespace: shop, Name: "web", Revision: s.Current, Auto: true, IfGeneration: s.Meta.Generation, Message: "no progress"})
	for _, node := range []string{"node-1", "node-2", "node-3"} {
		o.n.Sleep(node, false)
	}
	o.settle()
	return o, first, second
}

func TestApplyEndsTheReportOfAnAutomaticRollback(t *testing.T) {
	t.Parallel()
	o, first, _ := rolledBackAfter(t, "/bin/bad")
	o.wantText(o.exec("rollout status web -n "+shop, exitFailed), "automatically rolled back")

	o.wantText(o.run(o.applying(first)), "unchanged")
	o.run("rollout status web")
	if got := o.status(); strings.Contains(got, "rolled back") {
		t.Errorf("got the status %q, want no rollback", got)
	}
}

func TestWaitFailsAfterTheRollbackOfALaterRevision(t *testing.T) {
	t.Parallel()
	o, _, awaited := rolledBackAfter(t, "/bin/second", "/bin/bad")
	c, err := client.New(o.addr, client.Options{RequestTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	now, _, err := client.Get[spec.StatefulSet](t.Context(), c, client.StatefulSets, shop, "web", client.ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}

	err = new(app).replaced(t.Context(), c, now, spec.RevisionName("web", awaited.Revision))
	if err == nil || !strings.Contains(err.Error(), "superseded") {
		t.Errorf("got %v, want the awaited revision reported as superseded", err)
	}
}

func TestUndoInALimitedNamespaceLeavesNoDrift(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	n.Do(&state.PutNamespace{Name: shop, UID: "shop"})
	o := &operator{t: t, n: n, addr: serve(t, n), origins: map[string]string{}}

	first, second := webWith(2), webWith(2)
	second.Spec.Processes[0].Command = []string{"/bin/second"}
	o.run(o.applying(first), o.applying(second), "rollout undo web")

	s := n.View().Set(shop, "web")
	if got := n.View().Revision(shop, "web", s.Revision).Template.Processes[0].User; got != spec.NamespaceUser(shop) {
		t.Errorf("the members run as %q, want the namespace's own user", got)
	}
	o.wantText(o.run(o.applying(first)), "unchanged")
}
