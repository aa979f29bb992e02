package main

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func productionDatabase() *spec.StatefulSet {
	return &spec.StatefulSet{
		Metadata: spec.Meta{Namespace: shop, Name: "pg", UID: "unwanted", Labels: map[string]string{"app": "unwanted"}},
		Spec: spec.StatefulSetSpec{
			Replicas: new(3), ServiceName: "unwanted", Failover: &spec.FailoverSpec{PasswordSecret: "unwanted/password"},
			TLS: &spec.TLSSpec{Names: []string{"unwanted.example.com"}}, Archive: &spec.ArchiveSpec{To: "/unwanted"},
			Volumes: []spec.VolumeSpec{{Name: "data", MountPath: "/var/lib/postgresql/data"}},
			Init:    []spec.InitStep{{Name: "unwanted"}},
			Processes: []spec.Process{{
				Name: "postgres",
				Exec: spec.Exec{
					Image: "postgres:15", Args: []string{"-c", "work_mem=1GB"},
					Env:    spec.Env{{Name: "POSTGRES_PASSWORD", FromSecret: "pg/password"}, {Name: "PGHOST", Value: "unwanted"}},
					Mounts: []spec.Mount{{Volume: "cold", HostPath: "/unwanted", MountPath: "/srv/cold"}},
				},
				Ports:   []spec.Port{{Name: "sql", Port: 5432}},
				Backups: []spec.Backup{{Name: "unwanted"}},
			}, {Name: "unwanted"}},
		},
	}
}

func TestACopySharesNothingThatCouldHarmItsOriginal(t *testing.T) {
	t.Parallel()
	copied, notes, err := copyOf(productionDatabase(), "copy", &spec.RestoreSpec{From: "/srv/backups", Set: "pg"})
	if err != nil || len(notes) != 3 {
		t.Fatalf("got the notes %q and %v, want one each for the init step, the process and the host path", notes, err)
	}
	text, err := json.Marshal(copied)
	if err != nil || strings.Contains(string(text), "unwanted") || strings.Contains(string(text), "5432") {
		t.Errorf("got %s and %v, want none of the original's identity, ports or host paths", text, err)
	}
	for _, want := range []string{`"replicas":1`, "pg/password", `"work_mem=1GB","-c"`, "max_logical_replication_workers=0", `{"name":"cold"}`, `"tls"`} {
		if !strings.Contains(string(text), want) {
			t.Errorf("got %s, want it to contain %s", text, want)
		}
	}
}

func TestACopyKeepsTheConfigurationThatItsIsolationAllows(t *testing.T) {
	t.Parallel()
	for image, overridden := range map[string]string{"postgres": "Cron.Launch_Active_Jobs", "mariadb": "event_scheduler", "redis": "maxmemory-policy"} {
		original := productionDatabase()
		original.Spec.Processes[0].Image = image
		original.Spec.Settings = map[string]string{"max_connections": "7", overridden: "on"}
		original.Spec.Access = []string{"host all postgres all reject"}
		original.Spec.Logins = []spec.Login{{Name: "app"}}

		copied, _, err := copyOf(original, "copy", &spec.RestoreSpec{})
		if err != nil {
			t.Fatal(err)
		}
		if got := copied.Spec; len(got.Settings) != 1 || got.Settings["max_connections"] != "7" || len(got.Access) != 1 || len(got.Logins) != 1 {
			t.Errorf("%s: got %v, %q and %v, want everything except %s", image, got.Settings, got.Access, got.Logins, overridden)
		}
	}
}

func TestACopyIsRefusedIfItsServerWouldMissTheArguments(t *testing.T) {
	t.Parallel()
	original := productionDatabase()
	original.Spec.Processes[0].Command = []string{"sh", "-c", "exec postgres"}
	if _, _, err := copyOf(original, "copy", &spec.RestoreSpec{}); err == nil {
		t.Error("got a copy, want a refusal")
	}
}

func TestRestoreFailsWithTheFirstProblem(t *testing.T) {
	t.Parallel()
	s := productionDatabase()
	s.Status = &spec.StatefulSetStatus{Restore: &spec.RestoreStatus{Progress: "replaying"}}
	if v, err := restoreVerdict(s); err != nil || v.detail != "replaying" {
		t.Errorf("got %+v and %v, want the progress", v, err)
	}
	s.Status.Failure = &spec.MemberFailure{Member: "pg-0", Message: "a WAL file is missing"}
	if _, err := restoreVerdict(s); err == nil || !strings.Contains(err.Error(), "a WAL file is missing") {
		t.Errorf("got %v, want the restore's problem", err)
	}
}

func TestRestoreChecksItsArguments(t *testing.T) {
	t.Parallel()
	o := withArchive(t)
	for want, line := range map[string]string{
		"--as NEW":      "restore web",
		"--time":        "restore web --as copy --time=",
		"in the future": "restore web --as copy --time 2999-01-01T00:00:00Z",
	} {
		o.wantText(o.exec(line+" -n "+shop, exitUsage), want)
	}
}

func TestArchiveListShowsTheLastCheck(t *testing.T) {
	t.Parallel()
	o := withArchive(t)
	o.n.FillArchive(shop, "web")
	o.run("backup web archive-check")
	damaged := spec.ArchivedBackup{ID: "first", Time: o.n.Now(), Type: spec.FullBackup, State: spec.BackupDamaged, Problem: "a file is missing"}
	o.n.EndRun(shop, "web", spec.ArchiveCheck, "", state.ArchiveReport{
		Window:   spec.RecoveryWindow{From: o.n.Now(), Until: o.n.Now(), Continuous: true},
		Contents: &spec.ArchiveContents{Backups: []spec.ArchivedBackup{damaged}},
	})

	o.wantText(o.run("archive list web"), "a file is missing")
	o.wantText(o.run("archive list web -o json"), `"state": "Damaged"`)
	o.wantText(o.run("describe sts web"), "1 base backup. To see them")

	o.n.Advance(25 * time.Hour)
	o.wantText(o.run("archive list web"), "Unverified:")
}

func TestAListingWithoutAResultReportsItsProblem(t *testing.T) {
	t.Parallel()
	_, err := parseListing("a line\nsupd-problem: S3 has refused access\n\n" + readerEnd + "\n")
	if want := "cannot read the repository: S3 has refused access"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
