package main

import (
	"bytes"
	"strings"
	"testing"

	"supd/configs/definition"
	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// The table lists only members that are assigned to a node, so get names the others in a note.
func TestGetNamesUnassignedMembers(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	set := servertest.Web(3)
	set.Spec.Placement.MaxPerNode = 1
	n.Put(set)
	n.Settle()
	n.Do(&state.ScaleSet{Namespace: spec.DefaultNS, Name: "web", Replicas: 4})
	n.Settle()
	addr := serve(t, n)
	r := call(t, t.Context(), n, "", "get", "members", "--addr", addr)
	if r.status != exitOK || !strings.Contains(r.stderr, "web-3 is not assigned to a node yet. For details, run: supctl explain web-3\n") || strings.Contains(r.stderr, "web-2") {
		t.Errorf("get members = %d, want 0 and a note about web-3 only:\n%s%s", r.status, r.stdout, r.stderr)
	}
	if r := call(t, t.Context(), n, "", "get", "members", "-o", "json", "--addr", addr); r.stderr != "" {
		t.Errorf("with -o json, got %q on standard error, want nothing", r.stderr)
	}
}

// A set's status shows a failing onFormed hook, even if all its members are healthy.
func TestSetWordShowsFailedHooks(t *testing.T) {
	t.Parallel()
	s := &spec.StatefulSet{Status: &spec.StatefulSetStatus{WaitsFor: []spec.Wait{{Subject: "web", Reason: "OnFormedFailed"}}}}
	if got := setWord(s); got != "OnFormedFailed" {
		t.Errorf("the set's status is %s, want OnFormedFailed", got)
	}
	s.Status.WaitsFor[0].Reason = "OnFormedRunning"
	if got := setWord(s); got != "Ready" {
		t.Errorf("while the hook runs, the set's status is %s, want Ready", got)
	}
}

// A warning from the server that is a plain sentence is not mistaken for a field path.
func TestWarningsWithoutAPath(t *testing.T) {
	t.Parallel()
	var errs bytes.Buffer
	a := &app{stderr: &errs}
	d := definition.Definition{File: "w.hcl", Object: &spec.StatefulSet{Metadata: spec.Meta{Name: "w2"}}}
	const warning = "the rollout of statefulset w2 is paused since noon: members stay on their revisions"
	a.warn(&d, []string{warning})
	if got := errs.String(); !strings.Contains(got, warning) || strings.Contains(got, "w2the") {
		t.Errorf("got %q, want %q unchanged", got, warning)
	}
}
