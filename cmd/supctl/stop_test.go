package main

import (
	"strings"
	"testing"

	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// stoppedMembers lists the members of web that are down.
func stoppedMembers(n *servertest.Node) string {
	var names []string
	for _, m := range n.View().SetMembers(spec.DefaultNS, "web") {
		if m.Down() {
			names = append(names, m.Name())
		}
	}
	return strings.Join(names, " ")
}

func TestStopAndStartOfSeveralTargetsInOneSet(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, unhealthy, lines, want string }{
		{"two members", "", "stop web-0 web-1 --wait=false", "web-0 web-1"},
		{"one of two is unhealthy", "web-1", "stop web-0 web-1 --wait=false", "web-0 web-1"},
		{"a set and its member", "", "stop web web-1 --wait=false\nstart web --wait=false", "web-1"},
		{"start of a member and its set", "", "stop web --wait=false\nstart web-1 web --wait=false", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n := threeOfWeb()
			if c.unhealthy != "" {
				n.Sicken(spec.DefaultNS, c.unhealthy, "it does not answer")
			}
			out := typeLines(t, n, "FILE", c.lines)
			if got := stoppedMembers(n); got != c.want || strings.Contains(out, "\nexit ") {
				t.Errorf("stopped members are %q, want %q and no error:\n%s", got, c.want, out)
			}
		})
	}
}

func TestStopOfSeveralMembersIsRefusedAsAWhole(t *testing.T) {
	t.Parallel()
	n := threeOfWeb()
	n.Sicken(spec.DefaultNS, "web-2", "it does not answer")
	out := typeLines(t, n, "FILE", "stop web-0 web-1 --wait=false")
	if got := stoppedMembers(n); got != "" || !strings.Contains(out, "exit 4") {
		t.Errorf("stopped members are %q, want none and exit status 4:\n%s", got, out)
	}
}

func TestGetSaysThatAStopIsPending(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	set := servertest.Web(2)
	set.Spec.MinReady = new(spec.Duration)
	set.Spec.Processes[0].MayStop = &spec.Probe{Exec: []string{"false"}}
	n.Put(set)
	n.Settle()
	for _, m := range n.View().SetMembers(spec.DefaultNS, "web") {
		seen := m.Seen
		seen.MayStop = &spec.Consent{Answer: spec.No}
		n.See(m, seen)
	}
	out := typeLines(t, n, "FILE", "stop web --wait=false\nget sts\nget members")
	if strings.Count(out, "web is still running, but a stop") != 2 || strings.Contains(out, "is stopped (since") {
		t.Errorf("get does not say that the stop is pending:\n%s", out)
	}
}
