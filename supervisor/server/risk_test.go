package server_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// riskCase is one way to meet a risk.
type riskCase struct {
	name   string
	reason api.RiskReason
	// harm is a part of the risk's Harm.
	harm string
	// prepare sets the cluster up. It returns the request that has the risk, and a function that follows the suggested safe way.
	prepare func(l riskLab) (risky riskRequest, safeWay func())
}

var riskCases = append([]riskCase{
	{"a volume gets a new name", api.RiskVolumeDropped, "without the data in data-web-0, data-web-1", func(l riskLab) (riskRequest, func()) {
		l.must(l.applySet(plainSet()))
		return l.applySet(plainSet(), withVolumes("store")), func() { l.must(l.applySet(plainSet(), withVolumes("data", "store"))) }
	}},
	{"a PUT removes the last volume", api.RiskVolumeDropped, "has no volume data", func(l riskLab) (riskRequest, func()) {
		l.must(l.applySet(plainSet()))
		set := plainSet()
		set.Spec.Volumes = nil
		return l.putSet(set), func() { l.must(l.putSet(plainSet())) }
	}},
	{"a set without members renames its retained volume", api.RiskVolumeDropped, "data-web-0", func(l riskLab) (riskRequest, func()) {
		l.must(l.applySet(plainSet()), l.applySet(plainSet(), func(s *spec.StatefulSetSpec) { s.Replicas = new(0) }))
		return l.applySet(plainSet(), withVolumes("store")), func() { l.must(l.applySet(plainSet())) }
	}},
	{"a deleted set is created with another volume", api.RiskVolumeDropped, "data-web-0", func(l riskLab) (riskRequest, func()) {
		l.must(l.applySet(plainSet()), l.delete(client.StatefulSets, "web"))
		return l.applySet(plainSet(), withVolumes("store")), func() { l.must(l.applySet(plainSet())) }
	}},
	{"a forgotten set is created with another volume", api.RiskVolumeDropped, "data-web-0", func(l riskLab) (riskRequest, func()) {
		l.must(l.applySet(plainSet()), l.delete(client.StatefulSets, "web"))
		l.Advance(state.DefinitionKeep + time.Hour)
		return l.applySet(plainSet(), withVolumes("store")), func() { l.must(l.applySet(plainSet())) }
	}},
	{"a rollback removes a volume that has been in use", api.RiskVolumeDropped, "log-web-0", func(l riskLab) (riskRequest, func()) {
		l.must(l.applySet(plainSet()), l.applySet(plainSet(), withVolumes("data", "log"), withVariable("NEW", "1")))
		return l.undo("web"), func() { l.must(l.applySet(plainSet(), withVolumes("data", "log"))) }
	}},
	{"an undeleted definition lacks the volume of a later one", api.RiskVolumeDropped, "log-web-0", func(l riskLab) (riskRequest, func()) {
		l.must(l.applySet(plainSet()))
		first := l.View().Set(spec.DefaultNS, "web").Meta.UID
		l.must(l.delete(client.StatefulSets, "web"), l.applySet(plainSet(), withVolumes("data", "log")))
		l.Advance(time.Minute)
		l.must(l.delete(client.StatefulSets, "web"))
		return l.undelete("web", first), func() { l.must(l.undelete("web", "")) }
	}},

	{"PGDATA moves within the volume", api.RiskDataHidden, "would use the directory pgdata of volume data", func(l riskLab) (riskRequest, func()) {
		l.must(l.applySet(postgresSet()))
		return l.applySet(postgresSet(), withVariable("PGDATA", "/var/lib/postgresql/data/pgdata")),
			func() { l.must(l.applySet(postgresSet(), withVariable("PGDATA", "/var/lib/postgresql/data"))) }
	}},
	{"a database's mount moves to the parent directory", api.RiskDataHidden, "would use the directory mysql of volume data", func(l riskLab) (riskRequest, func()) {
		l.must(l.applySet(serverSet("mariadb", "/var/lib/mysql")))
		return l.applySet(serverSet("mariadb", "/var/lib")), func() { l.must(l.applySet(serverSet("mariadb", "/var/lib/mysql"))) }
	}},
	{"a new volume is mounted on pg_wal", api.RiskDataHidden, "the new mount at /var/lib/postgresql/data/pg_wal", func(l riskLab) (riskRequest, func()) {
		l.must(l.applySet(postgresSet()))
		withWAL := func(at string) riskRequest {
			return l.applySet(postgresSet(), func(s *spec.StatefulSetSpec) {
				s.Volumes = append(s.Volumes, spec.VolumeSpec{Name: "wal", MountPath: at})
			})
		}
		return withWAL("/var/lib/postgresql/data/pg_wal"), func() { l.must(withWAL("/srv/wal")) }
	}},
	{"a new volume is mounted on one of MariaDB's databases", api.RiskDataHidden, "the new mount at /var/lib/mysql/app", func(l riskLab) (riskRequest, func()) {
		set := serverSet("mariadb", "/var/lib/mysql")
		l.must(l.applySet(set))
		withApp := func(at string) riskRequest {
			return l.applySet(set, withVolumes("data", "app"), withMounts(set.Spec.Processes[0].Mounts[0], spec.Mount{Volume: "app", MountPath: at}))
		}
		return withApp("/var/lib/mysql/app"), func() { l.must(withApp("/var/lib/mysql-app")) }
	}},
	{"a volume replaces a database's hostPath", api.RiskDataHidden, "in the node's directory /srv/db", func(l riskLab) (riskRequest, func()) {
		l.must(l.applySet(postgresOnHost()))
		renamedMount := withMounts(spec.Mount{Volume: "other", HostPath: "/srv/db", MountPath: "/var/lib/postgresql/data"})
		return l.applySet(postgresSet()), func() { l.must(l.applySet(postgresOnHost(), renamedMount)) }
	}},
	{"a database on a hostPath gets another node", api.RiskDataHidden, "its database stays there in /srv/db", func(l riskLab) (riskRequest, func()) {
		inZone := func(zone string) riskRequest {
			return l.applySet(postgresOnHost(), func(s *spec.StatefulSetSpec) { s.Placement.NodeSelector = map[string]string{"zone": zone} })
		}
		l.must(inZone("a"))
		return inZone("b"), func() { l.must(l.applySet(postgresOnHost())) }
	}},
	{"the first ordinal passes all members", api.RiskDataHidden, "no member would have the data in data-web-0, data-web-1", func(l riskLab) (riskRequest, func()) {
		l.must(l.applySet(plainSet()))
		return l.applySet(plainSet(), withFirstOrdinal(2)), func() { l.must(l.applySet(plainSet(), withFirstOrdinal(1))) }
	}},
	{"a deleted database is created with another first ordinal", api.RiskDataHidden, "data-web-0", func(l riskLab) (riskRequest, func()) {
		l.must(l.applySet(postgresSet()), l.delete(client.StatefulSets, "web"))
		return l.applySet(postgresSet(), withFirstOrdinal(1)), func() { l.must(l.applySet(postgresSet())) }
	}},
	{"an own program's mount gets a subPath", api.RiskDataHidden, "would find the directory app of volume data", func(l riskLab) (riskRequest, func()) {
		whole := spec.Mount{Volume: "data", MountPath: "/srv/app"}
		l.must(l.applySet(plainSet(), withMounts(whole)))
		return l.applySet(plainSet(), withMounts(spec.Mount{Volume: "data", MountPath: "/srv/app", SubPath: "app"})),
			func() {
				l.must(l.applySet(plainSet(), withMounts(whole, spec.Mount{Volume: "data", MountPath: "/srv/new", SubPath: "app"})))
			}
	}},
	{"a container loses its mount", api.RiskDataHidden, "would find no volume", func(l riskLab) (riskRequest, func()) {
		set := serverSet("app:1", "/srv/app")
		set.Spec.Processes[0].Command = []string{"/bin/app"}
		l.must(l.applySet(set))
		return l.applySet(set, withMounts()), func() { l.must(l.applySet(set)) }
	}},
	{"a mount covers the data of an image", api.RiskDataHidden, "keeps /var/lib/app in the volume", func(l riskLab) (riskRequest, func()) {
		l.loadImage("app:1", "/var/lib/app")
		pulled := withImages(spec.ImagesPull)
		l.must(l.applySet(serverSet("app:1", "/srv"), pulled))
		return l.applySet(serverSet("app:1", "/var/lib/app"), pulled), func() { l.must(l.applySet(serverSet("app:1", "/srv"), pulled)) }
	}},

	{"a database without a volume gains one", api.RiskDataNotKept, "restarts web-0", func(l riskLab) (riskRequest, func()) {
		l.putWithoutChecks(volumelessPostgres())
		second := postgresSet()
		second.Metadata.Name = "second"
		return l.applySet(postgresSet()), func() { l.must(l.applySet(second)) }
	}},
	{"a Redis that ran as a cache gains a volume", api.RiskDataNotKept, "restarts web-0", func(l riskLab) (riskRequest, func()) {
		set := serverSet("redis", "/data")
		l.must(l.applySet(set, withVolumes(), withMounts()), l.applySet(set, withVolumes(), withMounts(), withVariable("TZ", "UTC")))
		return l.applySet(set), func() { l.must(l.applySet(set, withVariable("PROGRAM_EPHEMERAL_DATA", "true"))) }
	}},
	{"a database without a volume gets a new variable", api.RiskDataNotKept, "restarts web-0", func(l riskLab) (riskRequest, func()) {
		l.putWithoutChecks(volumelessPostgres())
		return l.applySet(volumelessPostgres(), withVariable("TZ", "UTC")),
			func() { l.must(l.applySet(volumelessPostgres(), withVariable("PROGRAM_EPHEMERAL_DATA", "true"))) }
	}},

	{"a set with data begins to pull its image", api.RiskImageModeChanged, "written with images = Host", func(l riskLab) (riskRequest, func()) {
		l.loadImage("postgres:latest")
		l.must(l.applySet(postgresSet()))
		second := postgresSet()
		second.Metadata.Name = "second"
		return l.applySet(postgresSet(), withImages(spec.ImagesPull)), func() { l.must(l.applySet(second, withImages(spec.ImagesPull))) }
	}},

	{"a deleted set is created with fewer members", api.RiskLeaveSkipped, "leaves out web-1", func(l riskLab) (riskRequest, func()) {
		set := plainSet()
		set.Spec.Processes[0].Hooks = map[string]spec.Hook{spec.HookOnLeave: {Command: []string{"/bin/hand-over"}}}
		l.must(l.applySet(set), l.delete(client.StatefulSets, "web"))
		fewer := l.applySet(set, func(s *spec.StatefulSetSpec) { s.Replicas = new(1) })
		return fewer, func() { l.must(l.applySet(set), fewer) }
	}},

	{"secret update replaces a passphrase", api.RiskPassphraseDestroyed, "/srv/backups/default/web", func(l riskLab) (riskRequest, func()) {
		l.runArchivedSet()
		return l.updateSecret("arch", "passphrase=second"), l.rotatePassphrase
	}},
	{"a Secret document replaces a passphrase", api.RiskPassphraseDestroyed, "/srv/backups/default/web", func(l riskLab) (riskRequest, func()) {
		l.runArchivedSet()
		return l.applySecret("arch", "passphrase=second"), l.rotatePassphrase
	}},
	{"the secret of a deleted set is deleted", api.RiskPassphraseDestroyed, "/srv/backups/default/web", func(l riskLab) (riskRequest, func()) {
		l.runArchivedSet()
		l.must(l.delete(client.StatefulSets, "web"))
		return l.delete(client.Secrets, "arch"), func() { l.must(l.updateSecret("arch", "note=keep")) }
	}},
	{"the passphrase of a forgotten set is removed", api.RiskPassphraseDestroyed, "/srv/backups/default/web", func(l riskLab) (riskRequest, func()) {
		l.runArchivedSet()
		l.must(l.delete(client.StatefulSets, "web"))
		l.Advance(state.DefinitionKeep + time.Hour)
		l.must(l.updateSecret("arch", "note=keep"))
		return l.changeSecret("arch", client.SecretChange{Remove: []string{"passphrase"}}), func() { l.must(l.applySecret("arch", "note=new")) }
	}},
	{"the old secret is deleted after a rotation", api.RiskPassphraseDestroyed, "/srv/backups/default/web", func(l riskLab) (riskRequest, func()) {
		l.runArchivedSet()
		l.rotatePassphrase()
		return l.delete(client.Secrets, "arch"), func() { l.must(l.updateSecret("arch", "note=keep")) }
	}},

	{"an archive gets a secret with another passphrase", api.RiskPassphraseDiffers, "passphrase of secret arch", func(l riskLab) (riskRequest, func()) {
		l.runArchivedSet()
		l.must(l.applySecret("other", "passphrase=second"), l.applySecret("copy", "passphrase=first\n"))
		return l.applySet(archivedSet(), withArchive("/srv/backups", "other")), func() { l.must(l.applySet(archivedSet(), withArchive("/srv/backups", "copy"))) }
	}},
	{"an encrypted archive loses its secret", api.RiskPassphraseDiffers, "passphrase of secret arch", func(l riskLab) (riskRequest, func()) {
		l.runArchivedSet()
		return l.applySet(archivedSet(), withArchive("/srv/backups/", "")), l.rotatePassphrase
	}},

	{"a new archive's secret has the key passphrase.txt", api.RiskPassphraseMisspelled, "ignores the key passphrase.txt", func(l riskLab) (riskRequest, func()) {
		l.PutArchiveProgram(spec.DefaultNS, true)
		l.must(l.applySecret("arch", "passphrase.txt=first"))
		return l.applySet(archivedSet()), func() { l.must(l.updateSecret("arch", "passphrase=first"), l.applySet(archivedSet())) }
	}},
	{"an archive's secret gains the key pass-phrase", api.RiskPassphraseMisspelled, "ignores the key pass-phrase", func(l riskLab) (riskRequest, func()) {
		l.PutArchiveProgram(spec.DefaultNS, true)
		l.must(l.applySet(archivedSet()))
		return l.applySecret("arch", "pass-phrase=first"), func() { l.must(l.applySecret("arch", "passphrase=first")) }
	}},

	{"a file on a node overrides a new password", api.RiskSecretOverridden, "would keep the old value", func(l riskLab) (riskRequest, func()) {
		l.runSetWithPassword()
		l.reportFile(spec.ValueSame)
		return l.updateSecret("login", "password=second"), func() {
			l.reportFile()
			l.must(l.updateSecret("login", "password=second"))
		}
	}},
}, copyRiskCases...)

func volumelessPostgres() *spec.StatefulSet {
	set := postgresSet()
	set.Spec.Volumes, set.Spec.Processes[0].Mounts = nil, nil
	return set
}

func postgresOnHost() *spec.StatefulSet {
	set := volumelessPostgres()
	set.Spec.Processes[0].Mounts = []spec.Mount{{Volume: "host", HostPath: "/srv/db", MountPath: "/var/lib/postgresql/data"}}
	return set
}

// rotatePassphrase follows the manual's steps.
func (l riskLab) rotatePassphrase() {
	l.t.Helper()
	l.must(l.applySecret("arch2", "passphrase=second"), l.applySet(archivedSet(), withArchive("/srv/backups2", "arch2")))
}

func TestRisksAreRefusedUnlessConfirmed(t *testing.T) {
	t.Parallel()
	for _, c := range riskCases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			l := newRiskLab(t)
			risky, safeWay := c.prepare(l)
			before := l.View()

			risks, err := risky(client.WriteOptions{DryRun: true})
			if err != nil || len(risks) != 1 || risks[0].Reason != c.reason || !strings.Contains(risks[0].Harm, c.harm) || risks[0].Confirmed {
				t.Fatalf("a dry run returned %+v and %v, want one risk %s with %q", risks, err, c.reason, c.harm)
			}
			risk := risks[0]
			for _, names := range [][]string{nil, {"another"}} {
				_, err = risky(client.WriteOptions{Confirm: names})
				if e := asSpec(t, err); e.Code != spec.CodeRefused || e.Reason != "NotConfirmed" || !strings.HasSuffix(e.Message, risk.Advice()) {
					t.Errorf("with the confirmation %q: got %+v, want the refusal NotConfirmed that ends in %q", names, e, risk.Advice())
				}
			}
			if after := l.View(); after.Index != before.Index {
				t.Fatalf("the refusals advanced the log from %d to %d, want no change", before.Index, after.Index)
			}
			safeWay()

			l = newRiskLab(t)
			risky, _ = c.prepare(l)
			before = l.View()
			risks, err = risky(client.WriteOptions{Confirm: []string{risk.Name}})
			if err != nil || len(risks) != 1 || !risks[0].Confirmed || l.View().Index == before.Index {
				t.Errorf("with its confirmation: got %+v and %v, want a write that lists the confirmed risk", risks, err)
			}
		})
	}
}

func TestEveryRiskIsTestedAndDocumented(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile("../api/risk.go")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../configs/docs/reference/risks.md")
	if err != nil {
		t.Fatal(err)
	}

	reasons := regexp.MustCompile(`RiskReason = "(\w+)"`).FindAllStringSubmatch(string(source), -1)
	if len(reasons) == 0 {
		t.Fatal("api/risk.go declares no reasons")
	}
	for _, match := range reasons {
		if !slices.ContainsFunc(riskCases, func(c riskCase) bool { return string(c.reason) == match[1] }) {
			t.Errorf("riskCases has no case for %s", match[1])
		}
		if !strings.Contains(string(page), "| `"+match[1]+"` |") {
			t.Errorf("risks.md has no row for %s", match[1])
		}
	}
}

func TestHarmlessChangesNeedNoConfirmation(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]func(l riskLab){
		"a confirmed definition is applied again": func(l riskLab) {
			renamed := l.applySet(plainSet(), withVolumes("store"))
			l.must(l.applySet(plainSet()), confirmed("web", renamed), renamed, l.delete(client.StatefulSets, "web"), renamed)
		},
		"a volume without a directory gets a new name": func(l riskLab) {
			none := func(s *spec.StatefulSetSpec) { s.Replicas = new(0) }
			l.must(l.applySet(plainSet(), none), l.applySet(plainSet(), none, withVolumes("store")))
		},
		"an unproven rollout that added a volume is undone": func(l riskLab) {
			set := plainSet()
			set.Spec.Replicas, set.Spec.MinReady = new(1), new(spec.Duration(time.Minute))
			l.must(l.applySet(set))
			l.Advance(2 * time.Minute)
			l.Settle()
			l.must(l.applySet(set, withVolumes("data", "log"))) // its trial does not end, because the clock stands still
			if log := l.View().Volume(spec.DefaultNS, "log-web-0"); log == nil || !log.Made {
				l.t.Fatalf("got the volume %+v, want a directory", log)
			}
			l.must(l.undo("web"))
		},
		"a database moves together with its mount": func(l riskLab) {
			l.must(l.applySet(postgresSet()), l.applySet(serverSet("postgres", "/pg"), withVariable("PGDATA", "/pg")))
		},
		"PGDATA names the default of version 18": func(l riskLab) {
			set := serverSet("postgres:18", "/var/lib/postgresql")
			l.must(l.applySet(set), l.applySet(set, withVariable("PGDATA", "/var/lib/postgresql/18/docker")))
		},
		"an own program's mount moves": func(l riskLab) {
			l.must(l.applySet(plainSet(), withMounts(spec.Mount{Volume: "data", MountPath: "/srv/a"})),
				l.applySet(plainSet(), withMounts(spec.Mount{Volume: "data", MountPath: "/srv/b"})))
		},
		"an existing database without a volume is applied and scaled": func(l riskLab) {
			l.putWithoutChecks(volumelessPostgres())
			l.must(l.applySet(volumelessPostgres()), l.applySet(volumelessPostgres(), func(s *spec.StatefulSetSpec) { s.Replicas = new(2) }))
		},
		"an archive gets new credentials": func(l riskLab) {
			l.runArchivedSet()
			l.must(l.updateSecret("arch", "access-key=new", "passphrase=first"), l.applySecret("arch", "access-key=newer"))
			if !l.View().HasPassphrase(spec.DefaultNS, "arch") {
				l.t.Error("a Secret document without the passphrase has removed it")
			}
		},
		"a passphrase is corrected before the first backup": func(l riskLab) {
			l.PutArchiveProgram(spec.DefaultNS, true)
			l.must(l.applySecret("arch", "passphrase=first"), l.applySet(archivedSet()))
			l.EndRun(spec.DefaultNS, "web", spec.ArchiveBase, "the passphrase must be one line", state.ArchiveReport{})
			l.must(l.updateSecret("arch", "passphrase=second"))
		},
		"a secret is deleted after its passphrase was given up": func(l riskLab) {
			l.runArchivedSet()
			l.rotatePassphrase()
			l.must(confirmed("arch", l.updateSecret("arch", "passphrase=third")), l.delete(client.Secrets, "arch"))
		},
		"the value of a node's file is stored, as status suggests": func(l riskLab) {
			l.runSetWithPassword()
			l.reportFile(spec.ValueDiffers)
			l.must(l.updateSecret("login", "password=of-the-file"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(newRiskLab(t))
		})
	}
}

func TestNewDatabaseNeedsAVolume(t *testing.T) {
	t.Parallel()
	volumeless := func(image string, args ...string) *spec.StatefulSet {
		set := volumelessPostgres()
		set.Spec.Processes[0].Image, set.Spec.Processes[0].Args = image, args
		return set
	}
	pulled := withImages(spec.ImagesPull)
	emptyDir := func(s *spec.StatefulSetSpec) {
		s.Scratch = []spec.ScratchDir{{Name: "data", MountPath: "/var/lib/postgresql/data"}}
	}

	l := newRiskLab(t)
	l.loadImage("mysql:8")
	for name, c := range map[string]struct {
		request   riskRequest
		isRefused bool
	}{
		"PostgreSQL":                      {l.applySet(volumeless("postgres")), true},
		"etcd":                            {l.applySet(volumeless("etcd")), true},
		"a pulled MySQL":                  {l.applySet(volumeless("mysql:8"), pulled), true},
		"Redis with an append-only file":  {l.applySet(volumeless("redis", "--appendonly", "yes")), true},
		"Redis as a cache":                {l.applySet(volumeless("redis")), false},
		"PostgreSQL on an emptyDir":       {l.applySet(volumeless("postgres"), emptyDir), false},
		"PostgreSQL with disposable data": {l.applySet(volumeless("postgres"), withVariable("PROGRAM_EPHEMERAL_DATA", "true")), false},
	} {
		_, err := c.request(client.WriteOptions{DryRun: true})
		if isRefused := err != nil && strings.Contains(err.Error(), "has no volume"); isRefused != c.isRefused || (err != nil && !isRefused) {
			t.Errorf("%s: got %v, want a refusal for the lack of a volume: %t", name, err, c.isRefused)
		}
	}
}

func TestPlansListRisks(t *testing.T) {
	t.Parallel()
	l := newRiskLab(t)
	l.must(l.applySet(plainSet()), l.applySet(plainSet(), withVolumes("data", "log")))

	ofDefinition, err := l.api.Preview(t.Context(), client.PreviewRequest{StatefulSet: servertest.Web(2)}, client.WriteOptions{})
	if err != nil {
		t.Fatal(err)
	}
	ofUndo, err := l.api.PlanAction(t.Context(), client.StatefulSets, spec.DefaultNS, "web", client.Action{Verb: client.ActionUndo})
	if err != nil {
		t.Fatal(err)
	}
	for _, plan := range []*client.Preview{ofDefinition, ofUndo} {
		if len(plan.Risks) != 1 || plan.Risks[0].Reason != api.RiskVolumeDropped {
			t.Errorf("got the risks %+v, want %s", plan.Risks, api.RiskVolumeDropped)
		}
	}
}

func TestHiddenDataSuspendsASetsOwnBackups(t *testing.T) {
	t.Parallel()
	set := plainSet()
	set.Spec.Processes[0].Mounts = []spec.Mount{{Volume: "data", MountPath: "/srv/app"}}
	set.Spec.Processes[0].Backups = []spec.Backup{{Name: "mirror", Command: []string{"/bin/mirror"}, Every: spec.Duration(time.Hour)}}

	for name, c := range map[string]struct {
		change func(l riskLab) riskRequest
		isHeld bool
	}{
		"a new subPath": {func(l riskLab) riskRequest {
			return l.applySet(set, withMounts(spec.Mount{Volume: "data", MountPath: "/srv/app", SubPath: "new"}))
		}, true},
		"another first ordinal": {func(l riskLab) riskRequest { return l.applySet(set, withFirstOrdinal(2)) }, true},
		"a rollback that drops a volume": {func(l riskLab) riskRequest {
			l.must(l.applySet(set, withVolumes("data", "log")))
			return l.undo("web")
		}, true},
		"a harmless change": {func(l riskLab) riskRequest { return l.applySet(set, withVolumes("data", "log")) }, false},
	} {
		l := newRiskLab(t)
		l.must(l.applySet(set))
		l.must(confirmed("web", c.change(l)))
		if b, _ := l.View().Backup(l.View().Set(spec.DefaultNS, "web"), "mirror"); b.AwaitsRequest != c.isHeld {
			t.Errorf("after %s, the backup is suspended: %t, want %t", name, b.AwaitsRequest, c.isHeld)
		}
	}
}
