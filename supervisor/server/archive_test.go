package server_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/ideal"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// archivedWeb is a cluster whose set web has failover and an archive.
type archivedWeb struct {
	webShop
	t   *testing.T
	api *client.Client
}

// newArchivedWeb returns three healthy members. The first base backup is running.
func newArchivedWeb(t *testing.T) archivedWeb {
	t.Helper()
	s := archivedWeb{webShop: webShop{servertest.New("node-1")}, t: t}
	s.Form(3)
	s.PutArchiveProgram("shop", true)
	s.api = s.clientOf(t, server.Caller{Who: "root", Role: spec.RoleAdmin})
	s.apply(func(*spec.StatefulSetSpec) {})
	return s
}

// newFilledWeb returns a set whose archive has been checked and tested.
func newFilledWeb(t *testing.T) archivedWeb {
	t.Helper()
	s := newArchivedWeb(t)
	s.FillArchive("shop", "web")
	return s
}

func archivedDefinition(change func(*spec.StatefulSetSpec)) *spec.StatefulSet {
	set := servertest.Archived(3)
	set.Metadata.Namespace = "shop"
	change(&set.Spec)
	return set
}

func (s archivedWeb) apply(change func(*spec.StatefulSetSpec)) {
	s.t.Helper()
	if _, _, err := s.api.PutStatefulSet(s.t.Context(), archivedDefinition(change), client.WriteOptions{}); err != nil {
		s.t.Fatal(err)
	}
	s.Settle()
}

func (s archivedWeb) set() *state.Set { return s.View().Set("shop", "web") }

func (s archivedWeb) backup(name string) state.Backup {
	b, _ := s.View().Backup(s.set(), name)
	return b
}

func (s archivedWeb) end(backup, failure string, report state.ArchiveReport) {
	s.EndRun("shop", "web", backup, failure, report)
}

// run starts a backup, unless it is running, and ends it.
func (s archivedWeb) run(backup, failure string, report state.ArchiveReport) {
	if s.backup(backup).Running == nil {
		s.Do(&state.RequestBackup{Namespace: "shop", Set: "web", Name: backup})
		s.Settle()
	}
	s.end(backup, failure, report)
}

// covering returns the report of a check that has found everything from a time until now.
func (s archivedWeb) covering(from time.Time, gaps int) state.ArchiveReport {
	return state.ArchiveReport{Window: spec.RecoveryWindow{From: from, Until: s.Now(), Continuous: true}, Gaps: gaps}
}

func (s archivedWeb) findGap() {
	s.Advance(time.Minute)
	s.run(spec.ArchiveCheck, "the archive has a gap: the WAL file 07 is missing", state.ArchiveReport{Needs: state.NeedsBase, Gaps: 1})
}

func (s archivedWeb) bridgeGap() {
	s.Advance(time.Minute)
	s.end(spec.ArchiveBase, "", state.ArchiveReport{})
	s.end(spec.ArchiveCheck, "", s.covering(s.Now(), 1))
}

// listing returns the report of a check that has found one base backup for each state, an hour apart. The window begins
// with the backup at the index first.
func (s archivedWeb) listing(first int, states ...spec.ArchivedBackupState) state.ArchiveReport {
	contents := &spec.ArchiveContents{}
	for i, st := range states {
		ended := s.Now().Add(time.Duration(i-len(states)) * time.Hour)
		contents.Backups = append(contents.Backups, spec.ArchivedBackup{ID: fmt.Sprint(i), Time: ended, Type: spec.FullBackup, State: st})
	}
	report := s.covering(contents.Backups[first].Time, len(contents.Damaged()))
	report.Contents = contents
	return report
}

// findDamage lets a check fail because of a damaged backup, and report the window that remains.
func (s archivedWeb) findDamage(report state.ArchiveReport) {
	report.Needs = state.NeedsBase
	s.run(spec.ArchiveCheck, "a base backup is damaged", report)
}

func (s archivedWeb) loseAccess(member, cause string) {
	seen := s.member(member).Seen
	seen.Program.Archive = cause
	s.See(s.member(member), seen)
}

func (s archivedWeb) wantRunning(want ...string) {
	s.t.Helper()
	var got []string
	for _, b := range s.set().Backups {
		if b.Running != nil {
			got = append(got, fmt.Sprint(b.Name, "@", b.Running.Ordinal))
		}
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("the running backups are %v, want %v", got, want)
	}
}

func (s archivedWeb) status() *spec.ArchiveStatus {
	s.t.Helper()
	set, _, err := client.Get[spec.StatefulSet](s.t.Context(), s.api, client.StatefulSets, "shop", "web", client.ReadOptions{})
	if err != nil {
		s.t.Fatal(err)
	}
	return set.Status.Archive
}

// stop stops the set and waits for its members.
func (s archivedWeb) stop() {
	s.Do(&state.SetStopped{Namespace: "shop", Set: "web", Stopped: true})
	s.rest()
}

func (s archivedWeb) finishCopies() {
	s.Settle()
	v := s.View()
	for vol := range v.Copies() {
		if report, due := ideal.CopyEvent(v, vol, "/copy"); due {
			s.Do(ideal.Report(s.View().Node(vol.Node), report))
		}
	}
	s.Settle()
}

func (s archivedWeb) delete() {
	s.Do(&state.DeleteSet{Namespace: "shop", Name: "web", Retention: state.Retention{Keep: spec.Duration(time.Hour), Bytes: 1}})
	s.rest()
}

func (s archivedWeb) restoreCluster(saved *state.View) {
	s.t.Helper()
	restore, err := state.NewRestore(saved, "2", s.View().Cluster.Incarnation)
	if err != nil {
		s.t.Fatal(err)
	}
	s.Do(restore)
}

func TestAnArchiveRunsABaseBackupThenACheckThenATest(t *testing.T) {
	t.Parallel()
	s := newArchivedWeb(t)
	s.wantRunning("archive-base@0")
	s.end(spec.ArchiveBase, "", state.ArchiveReport{})
	s.wantRunning("archive-check@0")
	if got := s.status(); got.Window != nil || got.TestedAt != nil || got.Lineage != s.set().Archive.Lineage {
		t.Fatalf("before the first check, the status is %+v, want only the lineage", got)
	}

	report := s.covering(s.Now(), 0)
	s.end(spec.ArchiveCheck, "", report)
	s.wantRunning("archive-test@1") // on a replica
	s.end(spec.ArchiveTest, "", state.ArchiveReport{})
	s.wantRunning()
	if got := s.status(); got.Window == nil || *got.Window != report.Window || got.TestedAt == nil || got.GapFoundAt != nil {
		t.Fatalf("the status is %+v, want the check's window and a test", got)
	}

	s.Advance(time.Minute)
	s.Settle()
	s.end(spec.ArchiveCheck, "the repository is unreachable", s.covering(report.Window.From, 0))
	if got := s.status().Window; *got != report.Window {
		t.Errorf("after a failed check, the window is %+v, want the last one that was confirmed, %+v", got, report.Window)
	}
}

func TestTheFirstBaseBackupDoesNotWaitForItsTimeOfDay(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	s.apply(func(set *spec.StatefulSetSpec) { set.Archive.At = "23:59" })
	s.wantRunning()
	s.run(spec.ArchiveCheck, "another history", state.ArchiveReport{Needs: state.NeedsLineage})
	s.wantRunning("archive-base@0")
}

func TestAGapCausesOneBaseBackupInHalfAnHour(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	s.findGap()
	s.wantRunning("archive-base@0")
	if got := s.status(); got.Window != nil || got.GapFoundAt == nil {
		t.Fatalf("the status is %+v, want a gap and no window", got)
	}

	s.end(spec.ArchiveBase, "", state.ArchiveReport{})
	s.findGap()
	s.wantRunning()
	s.Advance(30 * time.Minute)
	s.findGap()
	s.wantRunning("archive-base@0")
}

func TestABridgedGapIsReportedWhileItAffectsABackup(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	s.findGap()
	found := s.Now()
	s.bridgeGap()
	s.Advance(25 * time.Hour)
	s.run(spec.ArchiveCheck, "", s.covering(found, 1))
	if got := s.status().GapFoundAt; got == nil || !got.Equal(found) {
		t.Fatalf("the gap was found at %v, want %v", got, found)
	}
	s.run(spec.ArchiveCheck, "", s.covering(found, 0))
	if got := s.status().GapFoundAt; got != nil {
		t.Errorf("after the backups before the gap have expired, the status has a gap found at %v", got)
	}
}

func TestABackupThatVanishesBeforeItsExpiryIsReported(t *testing.T) {
	t.Parallel()
	for age, want := range map[time.Duration]bool{time.Hour: true, spec.DefaultArchiveKeep.D() + time.Hour: false} {
		s := newFilledWeb(t)
		checkWithOneBackup := func(at time.Time) {
			report := s.covering(at, 0)
			report.Contents = &spec.ArchiveContents{Backups: []spec.ArchivedBackup{{ID: at.Format(time.RFC3339), Time: at, State: spec.BackupIntact}}}
			s.run(spec.ArchiveCheck, "", report)
		}

		first := s.Now()
		checkWithOneBackup(first)
		s.Advance(age)
		checkWithOneBackup(first.Add(time.Minute))
		if got := !s.set().Archive.GapFoundAt.IsZero(); got != want {
			t.Errorf("after %s, a gap is reported: %v, want %v", age, got, want)
		}
	}
}

func TestAFailingCheckKeepsItsWindowAndTheTimeOfTheDamage(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	report := s.listing(1, spec.BackupDamaged, spec.BackupIntact)
	s.findDamage(report)
	found := s.Now()
	s.Advance(time.Minute)
	report.Contents = nil
	s.findDamage(report)

	got := s.status()
	if got.Window == nil || !slices.Equal(got.Windows, []spec.RecoveryWindow{report.Window}) || len(got.Backups) != 2 {
		t.Errorf("the status is %+v, want the remaining window and both backups", got)
	}
	if got.GapFoundAt == nil || !got.GapFoundAt.Equal(found) {
		t.Errorf("the gap was found at %v, want %v", got.GapFoundAt, found)
	}
}

func TestARequestForAFullBackupLastsUntilOneSucceeds(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	request := func(name string) error {
		_, err := s.api.RequestBackup(t.Context(), "shop", "web", client.BackupRequest{Name: name, Full: true}, client.WriteOptions{})
		return err
	}
	if err := request(spec.ArchiveCheck); err == nil || !strings.Contains(err.Error(), "no full variant") {
		t.Errorf("a full check returned %v, want a refusal", err)
	}

	s.Do(&state.RequestBackup{Namespace: "shop", Set: "web", Name: spec.ArchiveBase})
	s.Settle()
	if err := request(spec.ArchiveBase); err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		wantFull bool
		failure  string
	}{{false, ""}, {true, "no space"}, {true, ""}, {false, ""}} {
		s.run(spec.ArchiveBase, step.failure, state.ArchiveReport{})
		if base := s.backup(spec.ArchiveBase); base.Latest().Full != step.wantFull || !base.Latest().Requested {
			t.Errorf("run %d is %+v, want a requested run with full = %t", i, base.Latest(), step.wantFull)
		}
	}
}

func TestTheLineageKeepsWhatARestoreTestCouldNotRead(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	s.run(spec.ArchiveTest, "a file is corrupt", state.ArchiveReport{Damaged: "first"})
	s.run(spec.ArchiveTest, "", state.ArchiveReport{})
	if got := s.set().Archive.Damaged; got != "first" {
		t.Errorf("after a successful test, the damaged backup is %q, want first", got)
	}
	s.run(spec.ArchiveCheck, "another history", state.ArchiveReport{Needs: state.NeedsLineage})
	if got := s.set().Archive.Damaged; got != "" {
		t.Errorf("in a new lineage, the damaged backup is %q, want none", got)
	}
}

func TestTheResultOfARestoreOutlastsItsMembersReport(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	status := func() spec.RestoreStatus {
		set, _, err := client.Get[spec.StatefulSet](t.Context(), s.api, client.StatefulSets, "shop", "copy", client.ReadOptions{})
		if err != nil || set.Status.Restore == nil {
			t.Fatalf("got the set %+v and %v, want the status of a restore", set, err)
		}
		return *set.Status.Restore
	}

	s.restoring(state.Observation{Phase: spec.MemberStarting, Reason: spec.ReasonInit, Message: "replaying"})
	if got := status(); got.Progress != "replaying" || got.CompletedAt != nil {
		t.Errorf("during the restore, the status is %+v, want its progress", got)
	}

	s.See(s.member("copy-0"), state.Observation{Phase: spec.MemberRunning, Restored: new("the last commit was at noon")})
	s.See(s.member("copy-0"), state.Observation{Phase: spec.MemberRunning})
	s.Put(restoredCopy(func(r *spec.RestoreSpec) { r.Set = "other" }))
	if got := status(); got.Result != "the last commit was at noon" || got.CompletedAt == nil {
		t.Errorf("after the restore, the status is %+v, want its result", got)
	}
}

func TestOnlyAChangedOutcomeOfTheCheckIsAnEvent(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	for _, failure := range []string{"", "", "no route", "no route", "", ""} {
		s.run(spec.ArchiveCheck, failure, s.covering(s.Now(), 0))
	}

	var got []string
	for e := range s.View().EventsOf("shop") {
		if strings.Contains(e.Message, spec.ArchiveCheck) && e.Reason != "BackupRequested" {
			got = append(got, e.Reason)
		}
	}
	if len(got) > 3 || !slices.Contains(got, spec.ReasonBackupFailed) {
		t.Errorf("got the events %v, want the first success, one failure and one recovery at most", got)
	}
}

func TestWhatBeginsALineage(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		do    func(archivedWeb)
		cause string // "" if the lineage continues
	}{
		"a check finds another history": {func(s archivedWeb) {
			s.run(spec.ArchiveCheck, "another history", state.ArchiveReport{Needs: state.NeedsLineage})
		}, "no longer continues"},
		"a snapshot is restored": {func(s archivedWeb) {
			s.stop()
			s.Do(&state.BeginSnapshot{Namespace: "shop", Set: "web", Name: "before", Operation: "one"})
			s.finishCopies()
			s.Do(&state.BeginRestore{Namespace: "shop", Set: "web", Snapshot: "before", Operation: "two"})
			s.finishCopies()
		}, "snapshot before was restored"},
		"a failover is forced": {func(s archivedWeb) {
			s.lose("node-2")
			s.Sicken("shop", "web-0", "the disk is full")
			s.rest()
			request := client.FailoverRequest{To: "web-2", AcceptDataLoss: true, Confirm: "web"}
			if _, err := s.api.Failover(s.t.Context(), "shop", "web", request, client.WriteOptions{}); err != nil {
				s.t.Fatal(err)
			}
			s.rest()
		}, "failover was forced"},
		"a cluster snapshot recreates the set": {func(s archivedWeb) {
			saved := s.View()
			s.delete()
			s.restoreCluster(saved)
		}, "snapshot of the cluster"},
		"a cluster snapshot is restored over the set": {func(s archivedWeb) { s.restoreCluster(s.View()) }, ""},
		"the set is undeleted": {func(s archivedWeb) {
			s.delete()
			s.Do(&state.Undelete{Kind: spec.KindStatefulSet, Namespace: "shop", Name: "web"})
		}, ""},
		"the primary is switched": {func(s archivedWeb) {
			if _, err := s.api.Switchover(s.t.Context(), "shop", "web", client.SwitchoverRequest{To: "web-1"}, client.WriteOptions{}); err != nil {
				s.t.Fatal(err)
			}
			s.rest()
		}, ""},
		"the secret changes": {func(s archivedWeb) { s.apply(func(set *spec.StatefulSetSpec) { set.Archive.Secret = "key" }) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newFilledWeb(t)
			before := s.status()
			c.do(s)

			got := s.status()
			if c.cause == "" {
				if got.Lineage != before.Lineage || got.Window == nil || got.TestedAt == nil {
					t.Errorf("the status is %+v, want %+v", got, before)
				}
				return
			}
			if got.Lineage <= before.Lineage || got.Window != nil || got.TestedAt != nil || s.backup(spec.ArchiveBase).LastSuccess != nil {
				t.Errorf("the status is %+v, want an empty lineage that sorts after %s", got, before.Lineage)
			}
			if len(got.Earlier) != 1 || got.Earlier[0].Window != *before.Window || !strings.Contains(got.Earlier[0].Cause, c.cause) {
				t.Errorf("the earlier lineages are %+v, want %s with its window and the cause %q", got.Earlier, before.Lineage, c.cause)
			}
		})
	}
}

func TestARecoveredClusterBeginsALineage(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	got := s.View().Recovered("2", "root", s.Now()).Set("shop", "web").Archive
	if before := s.set().Archive.Lineage; got.Lineage <= before || len(got.Earlier) != 1 {
		t.Errorf("the archive is %+v, want a lineage after %s", got, before)
	}
}

func TestARunOfAnEndedLineageDoesNotCount(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	s.Advance(time.Minute)
	s.Settle()
	late := s.backup(spec.ArchiveCheck).Running.ID
	s.run(spec.ArchiveBase, "another history", state.ArchiveReport{Needs: state.NeedsLineage})

	seen := s.member("web-0").Seen
	seen.Backups = []state.BackupResult{{Run: late, Archive: s.covering(s.Now(), 0)}}
	s.See(s.member("web-0"), seen)
	if got := s.status().Window; got != nil {
		t.Errorf("the new lineage has the window %+v, want none", got)
	}
}

func TestAnEarlierLineageExpiresWithASuccessfulBaseBackup(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	s.run(spec.ArchiveCheck, "another history", state.ArchiveReport{Needs: state.NeedsLineage})
	for _, step := range []struct {
		after   time.Duration
		failure string
		want    int
	}{{0, "", 1}, {13 * 24 * time.Hour, "", 1}, {2 * 24 * time.Hour, "no space", 1}, {0, "", 0}} {
		s.Advance(step.after)
		s.run(spec.ArchiveBase, step.failure, state.ArchiveReport{})
		if got := s.status().Earlier; len(got) != step.want {
			t.Fatalf("%+v: the earlier lineages are %+v", step, got)
		}
	}
}

func TestAnotherRepositoryStartsEmptyAndExpiresNothingInTheOldOne(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	s.run(spec.ArchiveCheck, "another history", state.ArchiveReport{Needs: state.NeedsLineage})
	s.FillArchive("shop", "web")
	s.Do(&state.PauseRollout{Namespace: "shop", Name: "web", Paused: true})
	s.apply(func(set *spec.StatefulSetSpec) { set.Archive.To = "/srv/other" })
	s.wantRunning() // the members still have the old repository
	if got := s.status(); got.To != "/srv/other" || got.Window != nil || len(got.Earlier) > 0 {
		t.Fatalf("the status is %+v, want an empty archive in /srv/other", got)
	}

	s.Do(&state.PauseRollout{Namespace: "shop", Name: "web"})
	s.rest()
	if s.backup(spec.ArchiveBase).Running == nil {
		t.Errorf("after the rollout, the base backup is %+v, want a run", s.backup(spec.ArchiveBase))
	}
}

func TestAnArchiveWithoutFailoverKeepsOneMember(t *testing.T) {
	t.Parallel()
	s := newArchivedWeb(t)
	single := func(archive *spec.ArchiveSpec, replicas int) {
		set := servertest.Web(replicas)
		set.Metadata.Namespace, set.Metadata.Name = "shop", "one"
		set.Spec.Processes[0].Image, set.Spec.Archive = servertest.ArchiveImage, archive
		s.Put(set)
		s.rest()
	}
	refuses := func(cmd state.Command) {
		t.Helper()
		_, res := s.View().Apply(s.View().Index+1, state.Entry{At: s.Now(), Cmd: cmd})
		if res.Err == nil || !strings.Contains(res.Err.Message, "an archive holds") {
			t.Errorf("%s returned %v, want a refusal", state.Kind(cmd), res.Err)
		}
	}

	single(nil, 2)
	s.Do(&state.SetStopped{Namespace: "shop", Set: "one", Stopped: true})
	s.rest()
	s.Do(&state.BeginSnapshot{Namespace: "shop", Set: "one", Name: "pair", Operation: "one"})
	s.finishCopies()
	s.Do(&state.SetStopped{Namespace: "shop", Set: "one"})
	s.rest()

	single(&spec.ArchiveSpec{To: "/srv/backups"}, 1)
	s.rest()
	s.Do(&state.SetStopped{Namespace: "shop", Set: "one", Stopped: true})
	s.rest()
	refuses(&state.BeginRestore{Namespace: "shop", Set: "one", Snapshot: "pair", Operation: "two", Resize: true})
	s.Do(&state.SetStopped{Namespace: "shop", Set: "one"})
	s.rest()

	archived := s.View().Set("shop", "one").Revision
	refuses(&state.ScaleSet{Namespace: "shop", Name: "one", Replicas: 2})
	single(nil, 2)
	refuses(&state.UndoRollout{Namespace: "shop", Name: "one", Revision: archived})
}

func TestUndoKeepsTheArchivesCurrentRetention(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	first, year := s.set().Revision, spec.Duration(365*24*time.Hour)
	s.apply(func(set *spec.StatefulSetSpec) { set.Processes[0].Args = []string{"--new"} })
	s.rest()
	s.apply(func(set *spec.StatefulSetSpec) { set.Processes[0].Args, set.Archive.Keep = []string{"--new"}, &year })

	s.Do(&state.UndoRollout{Namespace: "shop", Name: "web", Revision: first})
	if got := s.set(); got.Spec.Archive.Retention() != year.D() || len(got.Backups) != 3 {
		t.Errorf("after the undo, keep is %s with %d backups, want %s and 3", got.Spec.Archive.Keep, len(got.Backups), year)
	}
}

func TestArchiveProblems(t *testing.T) {
	t.Parallel()
	const unreachable = "node %s cannot reach S3"
	var out strings.Builder
	for _, story := range []struct {
		name string
		do   func(archivedWeb)
	}{
		{"the first base backup takes hours, and a replica finds no repository yet", func(s archivedWeb) {
			s.loseAccess("web-1", "node node-2 cannot see the repository")
			s.Advance(3 * time.Hour)
		}},
		{"the first check and test follow a long base backup", func(s archivedWeb) {
			s.Advance(3 * time.Hour)
			s.end(spec.ArchiveBase, "", state.ArchiveReport{})
			s.end(spec.ArchiveCheck, "", s.covering(s.Now(), 0))
		}},
		{"the first base backup fails", func(s archivedWeb) { s.end(spec.ArchiveBase, "S3 has refused access", state.ArchiveReport{}) }},
		{"a gap", func(s archivedWeb) { s.FillArchive("shop", "web"); s.findGap() }},
		{"a bridged gap", func(s archivedWeb) { s.FillArchive("shop", "web"); s.findGap(); s.bridgeGap() }},
		{"a day after a gap", func(s archivedWeb) {
			s.FillArchive("shop", "web")
			s.findGap()
			s.bridgeGap()
			s.Advance(24 * time.Hour)
			s.run(spec.ArchiveBase, "", state.ArchiveReport{})
			s.run(spec.ArchiveCheck, "", s.covering(s.Now(), 1))
		}},
		{"the oldest backup is damaged", func(s archivedWeb) {
			s.FillArchive("shop", "web")
			s.findDamage(s.listing(1, spec.BackupDamaged, spec.BackupIntact))
		}},
		{"a backup within the window is damaged", func(s archivedWeb) {
			s.FillArchive("shop", "web")
			s.run(spec.ArchiveCheck, "", s.listing(0, spec.BackupIntact, spec.BackupDamaged, spec.BackupIntact))
		}},
		{"a missing file is back", func(s archivedWeb) {
			s.FillArchive("shop", "web")
			s.findDamage(s.listing(1, spec.BackupDamaged, spec.BackupIntact))
			s.run(spec.ArchiveCheck, "", s.listing(0, spec.BackupIntact, spec.BackupIntact))
		}},
		{"the check warns", func(s archivedWeb) {
			s.FillArchive("shop", "web")
			report := s.listing(0, spec.BackupIntact)
			report.Warning = "the clock has gone backward"
			s.run(spec.ArchiveCheck, "", report)
		}},
		{"no check has run for minutes", func(s archivedWeb) { s.FillArchive("shop", "web"); s.Advance(7 * time.Minute) }},
		{"a stopped set", func(s archivedWeb) { s.FillArchive("shop", "web"); s.stop(); s.Advance(8 * 24 * time.Hour) }},
		{"the restore test fails", func(s archivedWeb) {
			s.FillArchive("shop", "web")
			s.run(spec.ArchiveTest, "the restored database has a damaged page", state.ArchiveReport{})
		}},
		{"a replica cannot reach the repository", func(s archivedWeb) {
			s.FillArchive("shop", "web")
			s.loseAccess("web-1", fmt.Sprintf(unreachable, "node-2"))
		}},
		{"no member can reach the repository", func(s archivedWeb) {
			s.FillArchive("shop", "web")
			s.loseAccess("web-1", fmt.Sprintf(unreachable, "node-2"))
			s.run(spec.ArchiveCheck, "3 WAL files are waiting to be archived: "+fmt.Sprintf(unreachable, "node-1"), state.ArchiveReport{})
		}},
		{"a restore is running", func(s archivedWeb) {
			s.restoring(state.Observation{Phase: spec.MemberStarting, Reason: spec.ReasonInit, Message: "running init step archive-restore (1 of 1)"})
		}},
		{"a restore fails", func(s archivedWeb) {
			s.restoring(state.Observation{Phase: spec.MemberFailed, Reason: spec.ReasonInitFailed, Message: "the repository has no backup of that set"})
		}},
	} {
		s := newArchivedWeb(t)
		story.do(s)
		s.Settle()
		got, err := s.api.Problems(t.Context(), "shop")
		if err != nil {
			t.Fatalf("%s: %v", story.name, err)
		}

		fmt.Fprintf(&out, "== %s\n", story.name)
		for _, p := range got.Items {
			fmt.Fprintf(&out, "%s %s: %s\n  %s\n  next: %s\n", p.Severity, p.Reason, p.Title, p.Message, p.Next)
			for _, r := range p.Remedies {
				fmt.Fprintf(&out, "  $ %s\n", r.Command)
			}
		}
	}
	randomDigest := regexp.MustCompile(`(lineage [0-9]{8}-[0-9]{6})-[0-9a-f]{6} of`)
	golden(t, "archive_problems.txt", []byte(randomDigest.ReplaceAllString(out.String(), "$1-DIGEST of")))
}

func restoredCopy(change func(*spec.RestoreSpec)) *spec.StatefulSet {
	set := servertest.Web(1)
	set.Metadata.Namespace, set.Metadata.Name = "shop", "copy"
	set.Spec.Processes[0].Image = servertest.ArchiveImage
	set.Spec.Restore = &spec.RestoreSpec{From: "/srv/backups", Set: "web"}
	change(set.Spec.Restore)
	return set
}

// restoring creates the set copy, whose member reports seen at its restore step.
func (s archivedWeb) restoring(seen state.Observation) {
	for node := range s.View().Nodes() {
		s.Sleep(node.Name, true)
	}
	s.Put(restoredCopy(func(*spec.RestoreSpec) {}))
	s.Settle()
	seen.Log = spec.InitProcess(spec.RestoreStep)
	s.See(s.member("copy-0"), seen)
}

func TestPlansOfArchivesAndRestores(t *testing.T) {
	t.Parallel()
	type set = spec.StatefulSetSpec
	same, days := func(*set) {}, func(n time.Duration) *spec.Duration { return new(spec.Duration(n * 24 * time.Hour)) }
	past := func(r *spec.RestoreSpec) { r.Time = "2020-03-01 15:05:00+01" }
	restored := func(s archivedWeb) { s.Put(restoredCopy(past)); s.rest() }
	withoutRestore := restoredCopy(past)
	withoutRestore.Spec.Restore = nil

	var out strings.Builder
	for _, c := range []struct {
		name    string
		prepare func(archivedWeb)
		next    *spec.StatefulSet
	}{
		{"add an archive", func(s archivedWeb) { s.apply(func(d *set) { d.Archive = nil }); s.rest() }, archivedDefinition(same)},
		{"change the schedule", nil, archivedDefinition(func(d *set) { d.Archive.Every, d.Archive.At = days(2), "02:00" })},
		{"keep more", nil, archivedDefinition(func(d *set) { d.Archive.Keep = days(30) })},
		{"keep less", nil, archivedDefinition(func(d *set) { d.Archive.Keep = days(2) })},
		{"change the secret", nil, archivedDefinition(func(d *set) { d.Archive.Secret = "key" })},
		{"change the repository", nil, archivedDefinition(func(d *set) { d.Archive.To = "/srv/other" })},
		{"remove the archive", nil, archivedDefinition(func(d *set) { d.Archive = nil })},
		{"restore everything", nil, restoredCopy(func(*spec.RestoreSpec) {})},
		{"restore a time", nil, restoredCopy(past)},
		{"restore a time from base backups", func(s archivedWeb) { s.PutArchiveProgram("shop", false) }, restoredCopy(past)},
		{"restore a future time", nil, restoredCopy(func(r *spec.RestoreSpec) { r.Time = "2999-01-01T00:00:00Z" })},
		{"restore into an existing set", nil, archivedDefinition(func(d *set) { d.Restore = restoredCopy(past).Spec.Restore })},
		{"keep the restore block", restored, restoredCopy(past)},
		{"remove the restore block", restored, withoutRestore},
		{"change the time of a finished restore", restored, restoredCopy(func(*spec.RestoreSpec) {})},
		{"correct a failed restore", func(s archivedWeb) {
			s.restoring(state.Observation{Phase: spec.MemberFailed, Reason: spec.ReasonInitFailed, Message: "no backup"})
		}, restoredCopy(past)},
		{"restore over retained volumes", archivedWeb.delete, archivedDefinition(func(d *set) { d.Restore = restoredCopy(past).Spec.Restore })},
	} {
		s := newFilledWeb(t)
		if c.prepare != nil {
			c.prepare(s)
		}

		fmt.Fprintf(&out, "== %s\n", c.name)
		plan, err := s.api.Preview(t.Context(), client.PreviewRequest{StatefulSet: c.next}, client.WriteOptions{})
		if err != nil {
			fmt.Fprintf(&out, "refused: %v\n", err)
			continue
		}
		fmt.Fprintf(&out, "%s, restarts %v\n", plan.Result, plan.Restarts)
		for _, note := range plan.Notes {
			fmt.Fprintf(&out, "note: %s\n", note)
		}
		for _, warning := range plan.Warnings {
			fmt.Fprintf(&out, "warning: %s\n", warning)
		}
	}
	golden(t, "archive_plans.txt", []byte(out.String()))
}

func TestOnlyACurrentClientRemovesAnArchive(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	s.apply(func(set *spec.StatefulSetSpec) { set.Archive = nil })
	_, hs := serve(t, s.Node)
	url := hs.URL + "/v1/namespaces/shop/statefulsets/web"
	_, withoutArchive := httpGet(t, url)
	s.apply(func(*spec.StatefulSetSpec) {})

	_, b := request(t, "PUT", url, map[string]string{"User-Agent": "supd-client"}, string(withoutArchive))
	if !strings.Contains(string(b), "ClientTooOld") || s.set().Archive == nil {
		t.Errorf("a released client got %s, and the set has the archive %+v", b, s.set().Archive)
	}
}

func TestArchivesWaitUntilAllNodesKnowThem(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.addOldNode()
	for _, c := range []state.Command{
		&state.PutSet{Spec: spec.StatefulSetSpec{Archive: &spec.ArchiveSpec{To: "/srv/backups"}}},
		&state.PutSet{Spec: spec.StatefulSetSpec{Restore: &spec.RestoreSpec{From: "/srv/backups"}}},
		&state.PutNamespace{Spec: spec.NamespaceSpec{Repositories: []string{"s3://backups"}}},
	} {
		if _, err := g.n.View().Fit(c); err == nil || err.Reason != spec.ReasonNodeTooOld {
			t.Errorf("%+v: got %v, want NodeTooOld", c, err)
		}
	}
}

func TestATeamReachesOnlyItsOwnRepositories(t *testing.T) {
	t.Parallel()
	archive := func(to string) string { return database("archive {\nto = \"" + to + "\"\nsecret = \"s3\"\n}") }
	g := newTeams(t)
	g.taken(g.apply(g.admin, shop(`repositories = ["s3://backups/shop/"]`)))
	for _, to := range []string{"s3://backups", "s3://backups/shopping", "s3://backups/blog", "s3://other/shop"} {
		g.refused(g.apply(g.team, archive(to)), "repositories rule allows")
	}
	g.taken(g.apply(g.team, archive("s3://backups/shop")))
}

func TestAQuotaAsksForTheArchivesLimits(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.taken(g.apply(g.admin, shop("host_paths = [\"/srv\"]\nquota { memory = \"8Gi\" }")))
	g.refused(g.apply(g.team, database(`archive { to = "/srv/backups" }`)), "backup archive-base has no memory limit")
}

func TestALongRestoreIsNotAStall(t *testing.T) {
	t.Parallel()
	s := newArchivedWeb(t)
	copied := archivedDefinition(func(set *spec.StatefulSetSpec) {
		set.Archive, set.Restore = nil, &spec.RestoreSpec{From: "/srv/backups", Set: "web"}
	})
	copied.Metadata.Name = "copy"
	if _, _, err := s.api.PutStatefulSet(t.Context(), copied, client.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	s.Settle()

	for reason, want := range map[string]bool{spec.ReasonInit: false, spec.ReasonInitFailed: true} {
		m := s.View().Member("shop", "copy", 0)
		s.See(m, state.Observation{Epoch: m.Epoch, Phase: spec.MemberStarting, Reason: reason, Log: spec.InitProcess(spec.RestoreStep)})
		later := s.Now().Add(time.Hour)
		if at, _ := s.View().Stalls(s.View().Set("shop", "copy"), later); at.Before(later) != want {
			t.Errorf("an hour after the reason %s, the set stalls at %v. Want stalled to be %t at %v", reason, at, want, later)
		}
	}
}

func TestALongCopyStallsOnlyIfItStopsOrHasFailed(t *testing.T) {
	t.Parallel()
	s := newArchivedWeb(t)
	for _, step := range []struct {
		reason  string
		copied  int64
		stalled bool
	}{{spec.ReasonInit, 1, false}, {spec.ReasonInit, 2, false}, {spec.ReasonInit, 2, true}, {spec.ReasonRejoinFailed, 3, true}} {
		s.Advance(time.Hour)
		seen := state.Observation{Phase: spec.MemberStarting, Reason: step.reason}
		seen.Replication.Status.Progress.Done = step.copied
		s.See(s.View().Member("shop", "web", 2), seen)
		if at, _ := s.View().Stalls(s.set(), s.Now()); at.Before(s.Now()) != step.stalled {
			t.Errorf("%+v: at %v, the set stalls at %v", step, s.Now(), at)
		}
	}
}

func TestOnlyACurrentClientRemovesTLS(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	_, hs := serve(t, s.Node)
	url := hs.URL + "/v1/namespaces/shop/statefulsets/web"
	_, withoutTLS := httpGet(t, url)
	s.apply(func(set *spec.StatefulSetSpec) { set.TLS = &spec.TLSSpec{Required: new(false)} })

	_, b := request(t, "PUT", url, map[string]string{"User-Agent": "supd-client"}, string(withoutTLS))
	if !strings.Contains(string(b), "it has spec.tls") || s.set().Spec.TLS == nil {
		t.Errorf("a released client got %s, and the set has the TLS settings %+v", b, s.set().Spec.TLS)
	}
}

func TestACopyAvoidsTheNodeOfThePrimary(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	copied := archivedDefinition(func(set *spec.StatefulSetSpec) {
		set.Restore = &spec.RestoreSpec{From: set.Archive.To, Secret: set.Archive.Secret, Set: "web"}
		set.Replicas, set.Archive, set.ServiceName = new(1), nil, ""
	})
	copied.Metadata.Name = "copy"
	if _, _, err := s.api.PutStatefulSet(t.Context(), copied, client.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	s.Settle()

	if got := s.member("copy-0").Node; got == s.View().PrimaryOf(s.set()).Node {
		t.Errorf("got the primary's node %s, want another one", got)
	}
}
