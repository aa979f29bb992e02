package server_test

import (
	"strings"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// deleting returns the set web with a volumeRetention that deletes volumes.
func deleting(replicas int) *spec.StatefulSet {
	s := servertest.Web(replicas)
	s.Spec.Processes[0].Readiness = nil // the probe refers to a volume
	s.Spec.VolumeRetention = spec.VolumeRetention{WhenScaled: spec.Delete, WhenDeleted: spec.Delete}
	return s
}

func expectWarning(t *testing.T, what string, w client.Written, parts ...string) {
	t.Helper()
	all := strings.Join(w.Warnings, "\n")
	for _, part := range parts {
		if !strings.Contains(all, part) {
			t.Errorf("%s warns %q, want it to contain %q", what, all, part)
		}
	}
}

// The response to a change warns about its effect on data, and shows how to undo it.
func TestChangeWarnsAboutItsEffectOnData(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	c, _ := serve(t, n)
	ctx := t.Context()
	put := func(s *spec.StatefulSet) client.Written {
		t.Helper()
		_, w, err := c.PutStatefulSet(ctx, s, client.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		n.Settle()
		return w
	}
	if w := put(deleting(3)); len(w.Warnings) > 0 {
		t.Errorf("a new set warns %q, want no warning", w.Warnings)
	}
	uid := n.View().Volume("default", "data-web-2").UID[:8]
	two, three := 2, 3
	preview, err := c.Preview(ctx, client.PreviewRequest{StatefulSet: deleting(2)}, client.WriteOptions{})
	if err != nil {
		t.Fatal(err)
	}
	expectWarning(t, "plan", client.Written{Warnings: preview.Warnings}, "data-web-2 will be moved to the trash", "until 20", "supctl volume undo-release data-web-2")
	_, w, err := c.Scale(ctx, "default", "web", client.ScaleRequest{Replicas: &two}, client.WriteOptions{})
	if err != nil {
		t.Fatal(err)
	}
	expectWarning(t, "scale", w, "data-web-2 will be moved to the trash", "until 20", "supctl volume undo-release data-web-2")
	n.Settle()
	if _, w, err = c.Scale(ctx, "default", "web", client.ScaleRequest{Replicas: &three}, client.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	expectWarning(t, "scale up", w, "web-2 will start with new, EMPTY volumes", "supctl volume undo-release data-web-2."+uid)
	n.Settle()

	more := deleting(3)
	more.Spec.Volumes = append(more.Spec.Volumes, spec.VolumeSpec{Name: "log"})
	expectWarning(t, "another volume", put(more), "log is new", "an empty directory for it the next time it starts (log-web-0, log-web-1, log-web-2)")
}

// Existing directories keep their owner, and their mode usually denies access to other users.
func TestNewUserGetsAWarningAboutOwners(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	c, _ := serve(t, n)
	set := func(user, owner string) *spec.StatefulSet {
		s := servertest.Web(2)
		s.Spec.Processes[0].User, s.Spec.Volumes[0].Owner = user, owner
		return s
	}
	notes := func(s *spec.StatefulSet) string {
		t.Helper()
		p, err := c.Preview(t.Context(), client.PreviewRequest{StatefulSet: s}, client.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(p.Warnings, "\n")
	}
	const keep = "existing directories keep their current owner"
	put := func(s *spec.StatefulSet) {
		n.Put(s)
		n.Settle()
	}
	if got := notes(set("app", "")); strings.Contains(got, keep) {
		t.Errorf("for a new set: got %s, want no warning about owners", got)
	}
	put(set("", ""))
	if got := notes(set("app", "")); !strings.Contains(got, "spec.processes[0].user: process main will run as app, but "+keep+". Change the owner of data-web-0, data-web-1 by") ||
		!strings.Contains(got, "chown -R app ${volume.data}") {
		t.Errorf("for another user: got %s, want a warning with the chown command", got)
	}
	put(set("app", ""))
	for what, s := range map[string]*spec.StatefulSet{"for the same user": set("app", ""), "for root, which can write anywhere": set("root", "")} {
		if got := notes(s); strings.Contains(got, keep) {
			t.Errorf("%s: got %s, want no warning about owners", what, got)
		}
	}
	n = servertest.New("node-1")
	n.Form(3)
	c, _ = serve(t, n)
	put(set("app", "store:team"))
	if got := notes(set("store", "store:team")); strings.Contains(got, keep) {
		t.Errorf("for the user that owns the directories: got %s, want no warning about owners", got)
	}
	if got := notes(set("other", "store:team")); !strings.Contains(got, keep) {
		t.Errorf("for a user that does not own the directories: got %s, want a warning about owners", got)
	}
}
