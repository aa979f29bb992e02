package main

import (
	"strings"
	"testing"

	"supd/supervisor/node/takeover"
	"supd/supervisor/spec"
)

func TestUndoIgnoresOthersOnlyIfItsMemberNeverCameUp(t *testing.T) {
	healthy := &spec.Member{Status: spec.MemberStatus{Healthy: true}}
	for name, c := range map[string]struct {
		phase      takeover.Phase
		member     *spec.Member
		hasCrashed bool
		want       string
	}{
		"imported and healthy":   {phase: takeover.Imported, member: healthy},
		"imported and unhealthy": {phase: takeover.Imported, member: &spec.Member{}, want: "db-1"},
		"unfinished but serving": {phase: takeover.Importing, member: healthy},
		"unfinished and missing": {phase: takeover.Importing, want: "db-0 db-1"},
		"between two crashes":    {phase: takeover.Importing, member: healthy, hasCrashed: true, want: "db-0 db-1"},
	} {
		m := unitMove{Record: &takeover.Record{Set: "db", Ordinal: 1, Phase: c.phase}, set: &spec.StatefulSet{}, hasCrashed: c.hasCrashed}
		if got := strings.Join(m.mayBeUnhealthy(c.member), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOnlyTheMounterFailsDuringAnElection(t *testing.T) {
	for _, isMounter := range []bool{false, true} {
		m := unitMove{flags: unitFlags{mount: isMounter}}
		answers := []error{spec.Errorf(spec.CodeNoLeader, "no leader"), nil}
		err := m.outlastElection(t.Context(), func() (err error) {
			err, answers = answers[0], answers[1:]
			return err
		})
		if (err != nil) != isMounter {
			t.Errorf("as the mounter: %v: got %v, want an error: %[1]v", isMounter, err)
		}
	}
}
