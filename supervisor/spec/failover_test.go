package spec

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func databaseProgram() *ProgramSpec {
	command := []string{"replicate"}
	return &ProgramSpec{
		Command: []string{"db"}, Scripts: []Script{{Name: "db", Content: "plain"}},
		Replication: &ProgramReplication{
			Replication: Replication{Rejoin: command, Follow: command, Detach: command, Promote: command, Status: command},
			Scripts:     []Script{{Name: "db", Content: "replicated"}, {Name: "replicate", Content: "steps"}},
			Ports:       []Port{{Name: "sql", Port: 5432}},
		},
	}
}

func resolveDatabase(program *ProgramSpec, change func(*StatefulSetSpec)) (Template, []Problem) {
	s := &StatefulSet{Metadata: Meta{Name: "db"}, Spec: StatefulSetSpec{
		Failover: &FailoverSpec{}, Volumes: []VolumeSpec{{Name: "data"}}, Processes: []Process{{Name: "main", Exec: Exec{Image: "db"}}},
	}}
	change(&s.Spec)
	Default(s)
	t, problems := Resolve(s.Spec, func(string) *ProgramSpec { return program })
	return t, Errors(append(Validate(s), problems...))
}

func TestAProgramsReplicationIsMergedOnlyWithFailover(t *testing.T) {
	t.Parallel()
	without := func(s *StatefulSetSpec) { s.Failover = nil }
	plain := databaseProgram()
	plain.Replication = nil
	before, _ := resolveDatabase(plain, without)
	if after, problems := resolveDatabase(databaseProgram(), without); len(problems) > 0 || after.Hash() != before.Hash() {
		t.Errorf("the Program's replication block changes a set without failover: got the changes %v and the problems %v, want none", before.Changes(after), problems)
	}
	got, problems := resolveDatabase(databaseProgram(), func(*StatefulSetSpec) {})
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	main, r := got.Processes[0], got.Replication()
	if r.Port != "sql" || r.Promote[0] != ScriptDir+"/replicate" || len(main.Files) != 2 || main.Files[0].Content != "replicated" ||
		!slices.Contains(main.Env, EnvVar{Name: ReplicationPasswordVariable, FromSecret: "db-replication/password"}) {
		t.Errorf("got the replication %+v and the process %+v, want the Program's port, commands, scripts and password", r, main)
	}
}

func TestAReplicationBlockCanChangeOnlyTheTimeLimits(t *testing.T) {
	t.Parallel()
	week := Duration(7 * 24 * time.Hour)
	raise := func(s *StatefulSetSpec) { s.Processes[0].Replication = &Replication{RejoinTimeout: &week} }

	got, problems := resolveDatabase(databaseProgram(), raise)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	want, _ := resolveDatabase(databaseProgram(), func(*StatefulSetSpec) {})
	want.Replication().RejoinTimeout = &week
	if got.Hash() != want.Hash() {
		t.Errorf("got %+v, want %+v", got.Replication(), want.Replication())
	}

	plain := databaseProgram()
	plain.Replication = nil
	if _, problems := resolveDatabase(plain, raise); len(problems) == 0 {
		t.Error("a block without commands is accepted although the Program has none either")
	}
}

func TestInvalidFailover(t *testing.T) {
	t.Parallel()
	own := func(s *StatefulSetSpec) *Replication {
		s.Processes[0].Replication = &databaseProgram().Replication.Replication
		return s.Processes[0].Replication
	}
	for _, c := range []struct {
		path, message string
		spoil         func(*StatefulSetSpec)
	}{
		{"spec.failover", "requires a volume", func(s *StatefulSetSpec) { s.Volumes = nil }},
		{"spec.failover", "requires replication commands", func(s *StatefulSetSpec) { s.Processes[0].Exec = Exec{Command: []string{"db"}} }},
		{"spec.failover.after", "between", func(s *StatefulSetSpec) { s.Failover.After = new(Duration(time.Second)) }},
		{"spec.failover.synchronous", "Required", func(s *StatefulSetSpec) { s.Failover.Synchronous = "Always" }},
		{"spec.failover.passwordSecret", "NAME/KEY", func(s *StatefulSetSpec) { s.Failover.PasswordSecret = "db" }},
		{"spec.replicas", "at most 32", func(s *StatefulSetSpec) { s.Replicas = new(33) }},
		{"spec.processes[0].role", "cannot be combined", func(s *StatefulSetSpec) { s.Processes[0].Role = &Probe{Exec: []string{"role"}} }},
		{"spec.processes[0].replication", "only in a set with failover", func(s *StatefulSetSpec) { own(s); s.Failover = nil }},
		{"spec.processes[0].replication.detach", "required", func(s *StatefulSetSpec) { own(s).Detach = nil }},
		{"spec.processes[0].replication.port", "no port named", func(s *StatefulSetSpec) { own(s).Port = "other" }},
	} {
		_, problems := resolveDatabase(databaseProgram(), c.spoil)
		if !slices.ContainsFunc(problems, func(p Problem) bool { return p.Path == c.path && strings.Contains(p.Message, c.message) }) {
			t.Errorf("want %q at %s, got %v", c.message, c.path, problems)
		}
	}
}
