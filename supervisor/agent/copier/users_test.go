package copier

import (
	"strings"
	"testing"

	"supd/supervisor/agent/render"
	"supd/supervisor/spec"
)

func TestOnlyRootWithChownMayHaveSeveralUsers(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		user         string
		capabilities []string
		want         bool
	}{
		{"root", nil, true},
		{"0", []string{"cap_chown", "KILL"}, true},
		{"root", []string{"KILL"}, false},
		{"postgres", nil, false},
	} {
		var p spec.Process
		p.User, p.Capabilities = x.user, x.capabilities
		if got := canChangeOwners(p); got != x.want {
			t.Errorf("%+v: got %t", x, got)
		}
	}
}

func TestDestinationNeedsEachNamedOwner(t *testing.T) {
	t.Parallel()
	c := New(Options{Host: render.Host{Privileged: true, Node: "n2"}})
	if err := c.checkUsersExist([]string{"root", "54321"}); err != nil {
		t.Errorf("a known name and an ID without a name: %v", err)
	}
	if err := c.checkUsersExist([]string{"root", "no-such-user"}); err == nil || !strings.Contains(err.Error(), `"no-such-user", which does not exist on node n2`) {
		t.Errorf("an unknown name: got %v, want a refusal", err)
	}
	if err := c.checkUsersExist([]string{"0"}); err == nil || !strings.Contains(err.Error(), `is user "root" on node n2`) {
		t.Errorf("an ID that has a name only here: got %v, want a refusal", err)
	}
}
