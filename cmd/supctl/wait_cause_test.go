package main

import (
	"testing"

	"supd/supervisor/client"
)

func TestAWarningExplainsAWaitOnlyIfItHoldsUpWork(t *testing.T) {
	t.Parallel()
	member := client.Ref{Kind: client.RefMember, Name: "web-0"}
	for _, work := range [][]client.Work{nil, {{Object: member}}} {
		warning := client.Problem{Severity: client.SeverityWarning, Members: []client.Ref{member}, HoldsUp: work}
		if got, want := delays(warning, member), work != nil; got != want {
			t.Errorf("a warning that holds up %v: got a delay %t, want %t", work, got, want)
		}
	}
}
