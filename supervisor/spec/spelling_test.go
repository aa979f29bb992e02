package spec

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestDurationsAcceptDaysAndWeeks(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]time.Duration{"14d": 14 * day, "2w": 14 * day, "1.5d": 36 * time.Hour, "1w2d3h": 219 * time.Hour, "-1d": -day, "90m": 90 * time.Minute} {
		if got, err := ParseDuration(text); err != nil || got.D() != want {
			t.Errorf("%s: got %s and error %v, want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"d", "1.2.3d", "14", "3y", "14days", "99999999w"} {
		if _, err := ParseDuration(text); err == nil || !strings.Contains(err.Error(), "h, d and w") {
			t.Errorf("%s: got the error %v, want one that lists the units", text, err)
		}
	}
}

func TestUnambiguousTimesAreAccepted(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"2026-03-01 14:05:00.123 UTC":     "2026-03-01T14:05:00.123Z",
		"2026-03-01 14:05:00.123 CET":     "2026-03-01T13:05:00.123Z",
		"2026-03-01 14:05:00 +0100":       "2026-03-01T13:05:00Z",
		"2026-03-01 14:05:00-0330":        "2026-03-01T17:35:00Z",
		"2026-03-01 14:05:00 +01:00":      "2026-03-01T13:05:00Z",
		"2026-03-01 14:05:00 +01:00 IST":  "2026-03-01T13:05:00Z",
		"2026-03-01 14:05+01":             "2026-03-01T13:05:00Z",
		" 2026-03-01t14:05:00,5z ":        "2026-03-01T14:05:00.5Z",
		"20260301T140500Z":                "2026-03-01T14:05:00Z",
		"Sun Mar  1 14:05:00 UTC 2026":    "2026-03-01T14:05:00Z",
		"Sun, 01 Mar 2026 14:05:00 +0100": "2026-03-01T13:05:00Z",
		// A form that a release accepted is part of revisions.
		"2026-03-01 14:05:00.25+01": "2026-03-01 14:05:00.25+01",
		"2026-03-01T14:05+01:00":    "2026-03-01T14:05+01:00",
	} {
		set := archivedSet(func(s *StatefulSetSpec) { s.Restore.Time = text })
		if got, problems := set.Spec.Restore.Time, Validate(set); got != want || len(Errors(problems)) > 0 {
			t.Errorf("%q: got %q and the problems %v, want %q", text, got, problems, want)
		}
	}

	for text, want := range map[string]string{
		"2026-03-01 14:05:00 CST":   "ambiguous",
		"2026-03-01 14:05:00 UTC+1": "not a valid time",
		"03/01/2026 14:05:00 UTC":   "not a valid time",
		"2026-02-30 14:05:00 UTC":   "not a valid time",
	} {
		if got, err := ParseTime(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %s and error %v, want %q", text, got, err, want)
		}
	}
}

func TestOtherSpellingsGiveTheSameDefinition(t *testing.T) {
	t.Parallel()
	define := func(spell func(string) string, name, at string) *StatefulSet {
		return archivedSet(func(s *StatefulSetSpec) {
			s.PodManagementPolicy, s.UpdateStrategy.Type, s.OnNodeLoss = spell(Parallel), spell(RollingUpdate), spell(Keep)
			s.VolumeRetention.WhenScaled, s.VolumeRetention.WhenDeleted = spell(Delete), spell(Retain)
			s.Network.Mode, s.Network.Resolve = spell(NetworkPool), spell(ResolvePrivate)
			s.Isolation, s.ImageMode = spell(IsolationPrivate), spell(ImagesPull)
			s.Failover = &FailoverSpec{Synchronous: spell(SyncPreferred)}
			s.Placement.NodeAffinity = []NodeTerm{{Match: []LabelRule{{Key: "disk", Operator: spell("Exists")}}}}
			s.Artifacts = []Artifact{{Format: spell(FormatZip)}}
			s.TLS = &TLSSpec{Names: []string{name}}
			s.Archive.At, s.Restore.From = at, spell(s3Scheme)+"old/Prod"

			main := &s.Processes[0]
			main.Output, main.Ports = spell(OutputFile), []Port{{Port: 53, Protocol: spell(ProtocolUDP)}}
			main.Mounts = []Mount{{HostPathType: spell(HostSocket)}}
			main.Backups = []Backup{{At: at}}
		})
	}

	want := define(func(word string) string { return word }, "db.example.com", "02:00")
	for _, got := range []*StatefulSet{define(strings.ToLower, "db.example.com.", "02:00:00"), define(strings.ToUpper, "DB.Example.com", "02:00 UTC")} {
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %s, want %s", mustMarshal(got), mustMarshal(want))
		}
	}
}

func TestServiceForOnlyNodesAndMembers(t *testing.T) {
	t.Parallel()
	s := &Service{Metadata: Meta{Name: "db"}, Spec: ServiceSpec{Type: "nodeport", Address: "Auto", Allow: []string{"Cluster"}, Ports: []Port{{Port: 80}}}}
	DefaultService(s)
	if problems, clients := ValidateService(s), s.Spec.Clients(); len(problems)+len(clients) > 0 {
		t.Errorf("got the problems %v and the clients %v, want none", problems, clients)
	}
}

func TestProblemsDoNotRepeatHugeValues(t *testing.T) {
	t.Parallel()
	huge := strings.Repeat("é", 10_000)
	problems := Errors(Validate(archivedSet(func(s *StatefulSetSpec) { s.Restore.Time, s.Restore.Lineage, s.OnNodeLoss = huge, huge, huge })))
	if got := len(mustMarshal(problems)); len(problems) != 3 || got > 3*maxMessage {
		t.Errorf("got %d problems in %d bytes, want 3 short ones", len(problems), got)
	}
}

func TestAnnotationsWithoutEffectGetAWarning(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ key, value, want string }{
		{"supd/restart-on-changes", "secrets", `Did you mean "supd/restart-on-change"?`},
		{AnnotationOpen, "true", "supd/open is ignored"},
		{AnnotationShell, "zsh", "Use bash or dash"},
		{AnnotationShell, "Bash", ""},
		{AnnotationImages, "pull", ""},
		{"example.com/owner", "shop", ""},
	} {
		set := archivedSet(func(*StatefulSetSpec) {})
		set.Metadata.Annotations = map[string]string{c.key: c.value}
		Default(set)

		got := ""
		for _, p := range Validate(set) {
			if strings.HasPrefix(p.Path, "metadata.annotations") {
				got += p.Message
			}
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %s: got %q, want %q", c.key, c.value, got, c.want)
		}
	}
}
