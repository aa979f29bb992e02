package server_test

import (
	"strings"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// A plan names the members that skip a run-once init step because they already have data.
func TestPreviewOnce(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	c, _ := serve(t, n)
	set := func(step string, volumes ...string) *spec.StatefulSet {
		s := servertest.Web(2)
		s.Spec.Volumes = nil
		for _, v := range volumes {
			s.Spec.Volumes = append(s.Spec.Volumes, spec.VolumeSpec{Name: v, Mode: "0700"})
		}
		s.Spec.Init = []spec.InitStep{{Name: step, Once: true, Exec: spec.Exec{Command: []string{"/bin/" + step, "${volume." + volumes[len(volumes)-1] + "}"}}}}
		return s
	}
	notes := func(s *spec.StatefulSet) string {
		t.Helper()
		p, err := c.Preview(t.Context(), client.PreviewRequest{StatefulSet: s}, client.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(p.Notes, "\n")
	}
	const not = "It will be skipped on the members that already have data: "
	if got := notes(set("create", "data")); strings.Contains(got, not) {
		t.Errorf("for a new set: got %s, want no note about a skipped step", got)
	}
	n.Put(set("create", "data"))
	n.Settle()
	if got := notes(set("make", "data")); !strings.Contains(got, "init step make") || !strings.Contains(got, not+"web-0, web-1") {
		t.Errorf("for a renamed step: got %s, want a note that web-0 and web-1 skip it", got)
	}
	if got := notes(set("create", "data")); strings.Contains(got, not) {
		t.Errorf("for an unchanged step: got %s, want no note about a skipped step", got)
	}
	other := set("create", "data")
	other.Spec.Volumes[0].Mode = "0750"
	if got := notes(other); !strings.Contains(got, "To change them for data-web-0, data-web-1, run") {
		t.Errorf("for a changed mode: got %s, want a note about the existing volumes", got)
	}
	n.Put(other)
	if got := notes(other); strings.Contains(got, "chown") {
		t.Errorf("for an unchanged mode: got %s, want no note about the existing volumes", got)
	}
	if got := notes(set("make", "data", "log")); strings.Contains(got, not) {
		t.Errorf("for a step that uses a new volume: got %s, want no note about a skipped step", got)
	}
}
