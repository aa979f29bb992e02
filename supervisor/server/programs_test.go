package server_test

import (
	"errors"
	"strings"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// Changing a Program warns about the sets that use it, and applying such a set warns that the Program has changed. A Program
// that is in use cannot be deleted.
func TestProgramInUse(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	api, _ := serve(t, n)
	put := func(command string) (warnings string) {
		t.Helper()
		p := &spec.Program{Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: "mysql:5.7"}, Spec: spec.ProgramSpec{Command: []string{command}}}
		_, res, err := api.PutProgram(t.Context(), p, client.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(res.Warnings, "\n")
	}
	plan := func() string {
		t.Helper()
		p, err := api.Preview(t.Context(), client.PreviewRequest{StatefulSet: imaged()}, client.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(p.Warnings, "\n")
	}
	apply := func() string {
		t.Helper()
		_, res, err := api.PutStatefulSet(t.Context(), imaged(), client.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(res.Warnings, "\n")
	}
	const changed = "changes made to Program mysql:5.7 since the set was last applied"
	if got := put("one"); got != "" {
		t.Errorf("creating an unused Program: got %s, want no warning", got)
	}
	if got := apply() + plan(); got != "" {
		t.Errorf("a set whose Program has not changed: got %s, want no warning", got)
	}
	if got := put("one"); got != "" {
		t.Errorf("applying an unchanged Program: got %s, want no warning", got)
	}
	if got := put("two"); !strings.Contains(got, "is used by db. A set picks up the change only when you apply the set again") {
		t.Errorf("changing a Program in use: got %q, want a warning that names the set", got)
	}
	if got := plan(); !strings.Contains(got, changed) {
		t.Errorf("plan warns %q, want %q", got, changed)
	}
	if got := apply(); !strings.Contains(got, changed) {
		t.Errorf("apply warns %q, want %q", got, changed)
	}
	if got := plan(); got != "" {
		t.Errorf("after the set was applied again: got %s, want no warning", got)
	}

	_, err := api.Delete(t.Context(), client.Programs, spec.DefaultNS, "mysql:5.7", client.WriteOptions{})
	if e, ok := errors.AsType[*spec.Error](err); !ok || e.Code != spec.CodeRefused || !strings.Contains(e.Message, "db") {
		t.Errorf("deleting a Program in use: got %v, want a refusal that names the set", err)
	}
	if _, err := api.Delete(t.Context(), client.StatefulSets, spec.DefaultNS, "db", client.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := api.Delete(t.Context(), client.Programs, spec.DefaultNS, "mysql:5.7", client.WriteOptions{}); err != nil {
		t.Errorf("deleting the Program of a set that is being deleted: got %v, want no error", err)
	}
}

// imaged returns a set whose process comes from a Program.
func imaged() *spec.StatefulSet {
	return &spec.StatefulSet{
		Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: "db"},
		Spec:     spec.StatefulSetSpec{Processes: []spec.Process{{Name: "main", Exec: spec.Exec{Image: "mysql:5.7"}}}},
	}
}
