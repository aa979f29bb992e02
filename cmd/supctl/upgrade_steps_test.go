package main

import (
	"strings"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func TestUpgradeNamesTheUnhealthyMemberInWhichACheckCannotRun(t *testing.T) {
	t.Parallel()
	c, err := client.New(secure(t, servertest.Story(), "a", 0).root, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	u := &upgrader{app: &app{namespace: spec.DefaultNS}, client: c, name: "web"}

	for member, want := range map[string]string{"web-0": "cannot run the check", "web-1": "all members must be healthy, but web-1 is not"} {
		if got := u.checkFailed(t.Context(), member, spec.Errorf(spec.CodeRefused, "cannot run the check")); !strings.Contains(got.Error(), want) {
			t.Errorf("%s: got %q, want %q", member, got, want)
		}
	}
}
