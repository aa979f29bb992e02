package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"supd/configs/unit"
	"supd/supervisor/client"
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

// moveInCluster returns the move of db-0 in a cluster that answers every request with the same object.
func moveInCluster(t *testing.T, answer any) *unitMove {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(answer); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(server.Close)
	api, err := client.New(server.URL, client.Options{NoRetry: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { api.Close() })
	return &unitMove{app: &app{}, api: api, Record: &takeover.Record{Namespace: spec.DefaultNS, Set: "db"}}
}

func TestUndoRefusesAnOutdatedCopy(t *testing.T) {
	for reason, want := range map[string]string{"": "<nil>", spec.ReasonVolumeOutdated: "an older copy"} {
		dir := t.TempDir()
		m := moveInCluster(t, spec.Volume{Status: spec.VolumeStatus{Path: dir, Reason: reason, Message: "an older copy"}})
		m.Dirs = []*takeover.Dir{{Volume: "data", State: takeover.Adopted, Source: t.TempDir()}}
		if err := m.checkVolumesCanReturn(t.Context()); fmt.Sprint(err) != want {
			t.Errorf("with the reason %q, got the error %v, want %s", reason, err, want)
		}
	}
}

func TestOnlyAReplacementMayDifferFromAnEditedDefinition(t *testing.T) {
	running := func(command string) *spec.StatefulSet {
		return &spec.StatefulSet{Spec: spec.StatefulSetSpec{Processes: []spec.Process{{Exec: spec.Exec{Command: []string{command}}}}}}
	}
	for _, replaces := range []bool{false, true} {
		var warnings strings.Builder
		m := moveInCluster(t, map[string][]spec.Node{"items": {}})
		m.set, m.Replaces, m.stderr = running("edited"), replaces, &warnings

		err := m.compare(t.Context(), running("original"))
		if (err == nil) != replaces || strings.Contains(warnings.String(), "edited") != replaces {
			t.Errorf("as a replacement: %t: got the error %v and the warning %q, want only a warning: %[1]t", replaces, err, &warnings)
		}
	}
}

func TestAFurtherHostMatchesASetWithTheEarlierStopTimeout(t *testing.T) {
	const text = "# /lib/systemd/system/a.service\n[Service]\nExecStart=/a\nSendSIGKILL=no\n"
	options := unit.Options{Volumes: []string{unit.NoVolume}, Host: unit.Host{Root: t.TempDir()}}
	released := options
	released.IgnoreSendSIGKILL = true

	for own, matches := range map[string]bool{text: true, text + "Nice=5\n": false} {
		m := moveInCluster(t, map[string][]spec.Node{"items": {}})
		m.set = unit.Convert(unit.File{Text: text}, nil, released).Set

		err := m.compareEither(t.Context(), convertLike(m.set, own, options).Set, own, options)
		if (err == nil) != matches {
			t.Errorf("%q: got the error %v, want a match: %t", own, err, matches)
		}
	}
}

func TestImportNamesTheRealPathOfLocalVolumes(t *testing.T) {
	var out strings.Builder
	printImportLimits(&out, &takeover.Record{Dirs: []*takeover.Dir{{Path: "/srv/db", Data: "/pool/data"}, {Path: "/srv/moved"}}})

	const want = "The data is now in /pool/data, and is mounted at /srv/db. Disk snapshots, hard links and renames need the new path.\n"
	if got := out.String(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
