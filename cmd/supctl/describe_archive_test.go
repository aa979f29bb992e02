package main

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func withArchive(t *testing.T) *operator {
	t.Helper()
	n := servertest.New("node-1")
	n.Form(3)
	n.PutArchiveProgram(shop, true)
	o := &operator{t: t, n: n, addr: serve(t, n), origins: map[string]string{}}
	o.run(o.applying(servertest.Archived(3)))
	return o
}

func TestDescribeShowsTheArchive(t *testing.T) {
	t.Parallel()
	o := withArchive(t)
	o.wantText(o.run("describe sts web"), "Recoverable:    nothing until a base backup has been taken and checked\n")

	o.n.FillArchive(shop, "web")
	first, from := o.n.View().Set(shop, "web").Archive.Lineage, timeWord(new(o.n.Now()))
	o.n.Advance(40 * time.Second)
	o.wantText(o.run("describe sts web"), "Archive:        /srv/backups, lineage "+first+"\n"+
		"Encryption:     not encrypted, because the archive has no secret\nRecoverable:    "+from+" to 40s ago; tested 40s ago\n")

	o.run("backup web archive-check")
	o.n.EndRun(shop, "web", spec.ArchiveCheck, "another history", state.ArchiveReport{Needs: state.NeedsLineage})
	o.wantText(o.run("describe sts web"), first+"   "+from+" to "+from)
	o.wantText(o.run("delete sts web"), "its archive stays in /srv/backups")
}

func TestTheWindowClaimsOnlyWhatWasChecked(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)
	from, until := now.Add(-24*time.Hour+time.Millisecond), now.Add(-5*time.Hour)
	continuous := &spec.RecoveryWindow{From: from, Until: until, Continuous: true}
	for _, c := range []struct {
		window            *spec.RecoveryWindow
		check, test, want string
	}{
		{nil, spec.ReasonBackupFailed, "", "no time is known to be recoverable; the last check FAILED"},
		{continuous, "", "", "2026-03-01T12:00:01Z to 5h ago; not tested yet"},
		{continuous, spec.ReasonBackupFailed, "", "2026-03-01T12:00:01Z to 5h ago; the last check FAILED; not tested yet"},
		{continuous, spec.ReasonBackupOverdue, spec.ReasonBackupFailed, "2026-03-01T12:00:01Z to 5h ago; the check is overdue; the last restore test FAILED"},
		{&spec.RecoveryWindow{From: from, Until: until}, "", "", "only the base backups from 2026-03-01T12:00:01Z to 5h ago; not tested yet"},
		{&spec.RecoveryWindow{From: until, Until: until}, "", "", "only the base backup from 5h ago; not tested yet"},
	} {
		status := &spec.StatefulSetStatus{
			Archive: &spec.ArchiveStatus{Window: c.window},
			Backups: []spec.BackupStatus{{Name: spec.ArchiveCheck, Reason: c.check}, {Name: spec.ArchiveTest, Reason: c.test}},
		}
		if got := recoverableWords(status, now); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestOtherCommandsKnowTheArchive(t *testing.T) {
	t.Parallel()
	o := withArchive(t)
	o.run("logs web-0 -c backup-archive-check")
	o.wantText(o.run("explain statefulset.archive.test_every"), "restore tests")
	o.wantText(o.run("explain statefulset.restore.time"), "with its zone")

	completed := call(t, t.Context(), o.n, "", "__complete", "--addr", o.addr, "-n", shop, "backup", "web", "archive-t")
	o.wantText(completed.stdout, "archive-test\n")

	text := o.run("get sts web -o hcl")
	o.wantText(text, "archive {")
	o.wantText(o.run("apply -f "+write(t, "web.hcl", text)), "unchanged")
}

func TestARestoreTimeInYAMLNeedsAZoneButNoQuotes(t *testing.T) {
	t.Parallel()
	o := withArchive(t)
	applying := func(at string) string {
		return "apply -f " + write(t, "copy.yaml", strings.Join([]string{
			"apiVersion: " + spec.APIVersion, "kind: StatefulSet", "metadata: {name: copy}", "spec:",
			"  volumes: [{name: data}]", "  processes: [{name: main, image: '" + servertest.ArchiveImage + "'}]",
			"  restore:", "    from: /srv/backups", "    set: web", "    time: " + at,
		}, "\n"))
	}

	refusal := call(t, t.Context(), o.n, "", append([]string{"--addr", o.addr, "-n", shop}, strings.Fields(applying("2020-03-01 14:05:00"))...)...)
	o.wantText(refusal.stderr, "has no time zone")

	o.run(applying("2020-03-01T15:05:00+01:00"))
	o.wantText(o.run("describe sts copy"), "Restore:        set web in /srv/backups, up to 2020-03-01T15:05:00+01:00\n")
	for _, format := range []string{"hcl", "yaml"} {
		o.wantText(o.run("apply -f "+write(t, "copy."+format, o.run("get sts copy -o "+format))), "unchanged")
	}
}
