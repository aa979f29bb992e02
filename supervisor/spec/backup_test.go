package spec

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func nightly() Backup {
	return Backup{Name: "nightly", Command: []string{"dump"}, Every: Duration(day)}
}

func TestInvalidBackups(t *testing.T) {
	t.Parallel()
	const first = "spec.processes[0].backups[0]"
	side := func(name string, backups ...Backup) Process {
		return Process{Name: name, Exec: Exec{Command: []string{"x"}}, Backups: backups}
	}
	for _, c := range []struct {
		path, message string
		spoil         func(*Backup, *[]Process)
	}{
		{first + ".name", "DNS label", func(b *Backup, _ *[]Process) { b.Name = "Nightly" }},
		{first + ".name", "share its log", func(_ *Backup, ps *[]Process) { *ps = append(*ps, side("backup-nightly")) }},
		{first + ".command", "required", func(b *Backup, _ *[]Process) { b.Command = nil }},
		{first + ".every", "required", func(b *Backup, _ *[]Process) { b.Every, b.At = 0, "02:00" }},
		{first + ".every", "at least 1m", func(b *Backup, _ *[]Process) { b.Every = Duration(-time.Hour) }},
		{first + ".every", "divides 24h", func(b *Backup, _ *[]Process) { b.Every, b.At = Duration(7*time.Hour), "02:00" }},
		{first + ".at", "HH:MM", func(b *Backup, _ *[]Process) { b.At = "24:00" }},
		{first + ".role", "role probe", func(b *Backup, _ *[]Process) { b.Role = "primary" }},
		{first + ".timeout", "greater than zero", func(b *Backup, _ *[]Process) { b.Timeout = new(Duration) }},
		{first + ".limits.memory", "at least 1Mi", func(b *Backup, _ *[]Process) { b.Limits = &Limits{Memory: "512"} }},
		{"spec.processes[0].backups[1].name", "duplicate", func(_ *Backup, ps *[]Process) { (*ps)[0].Backups = []Backup{nightly(), nightly()} }},
		{"spec.processes[0].backups", "maximum 8", func(_ *Backup, ps *[]Process) { (*ps)[0].Backups = make([]Backup, 9) }},
		{"spec.processes[1].backups", "main process (web)", func(_ *Backup, ps *[]Process) { *ps = append(*ps, side("side", nightly())) }},
	} {
		s := sound()
		s.Spec.Processes[0].Backups = []Backup{nightly()}
		c.spoil(&s.Spec.Processes[0].Backups[0], &s.Spec.Processes)
		Default(s)
		if got := Validate(s); len(got) != 1 || got[0].Path != c.path || !strings.Contains(got[0].Message, c.message) {
			t.Errorf("got %v, want only %q at %s", got, c.message, c.path)
		}
	}
}

func TestABackupChangesNoRevision(t *testing.T) {
	t.Parallel()
	s := sound()
	Default(s)
	before, _ := Resolve(s.Spec, nil)
	s.Spec.Processes[0].Backups = []Backup{nightly()}
	after, problems := Resolve(s.Spec, nil)
	if followed := before.Followed(after)["web"]; len(problems) > 0 || before.Hash() != after.Hash() || !slices.Equal(followed, []string{"backups"}) {
		t.Errorf("got the problems %v, the revisions %s and %s, and the changes %v, want one revision in which only the backups change", problems, before.Hash(), after.Hash(), followed)
	}
}

func TestBackupSchedule(t *testing.T) {
	t.Parallel()
	const layout = "Jan 2 15:04"
	for _, c := range []struct {
		every                  time.Duration
		at, from, first, after string
	}{
		{7 * time.Hour, "", "Mar 1 10:10", "Mar 1 10:10", "Mar 1 17:10"},
		{day, "02:00", "Mar 1 01:59", "Mar 1 02:00", "Mar 1 02:00"},
		{day, "02:00", "Mar 1 02:00", "Mar 2 02:00", "Mar 2 02:00"},
		{day, "02:00", "Mar 1 23:00", "Mar 2 02:00", "Mar 2 02:00"},
		{6 * time.Hour, "14:30", "Mar 1 03:00", "Mar 1 08:30", "Mar 1 08:30"},
		{7 * day, "02:00", "Mar 1 02:00", "Mar 2 02:00", "Mar 8 02:00"},
		{7 * day, "02:00", "Mar 1 15:00", "Mar 2 02:00", "Mar 8 02:00"},
	} {
		from, err := time.Parse("2006 "+layout, "2026 "+c.from)
		if err != nil {
			t.Fatal(err)
		}
		b := Backup{Every: Duration(c.every), At: c.at}
		if first, after := b.First(from).Format(layout), b.After(from).Format(layout); first != c.first || after != c.after {
			t.Errorf("every %s at %q from %s: first %s and next %s, want %s and %s", c.every, c.at, c.from, first, after, c.first, c.after)
		}
	}
}
