package plan_test

import (
	"slices"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func TestRestartOnChange(t *testing.T) {
	t.Parallel()
	replaced := []spec.OutdatedFile{{Path: "/usr/bin/db", State: spec.FileReplaced}}
	rotated := []spec.StaleSecret{{Path: "/key", State: spec.SecretChanged}}
	for name, c := range map[string]struct {
		annotation string
		files      []spec.OutdatedFile
		secrets    []spec.StaleSecret
		unsettled  bool
		want       []int
	}{
		"no annotation":                    {files: replaced, secrets: rotated},
		"a replaced program":               {annotation: "programs", files: replaced, want: []int{2, 0}},
		"a changed secret":                 {annotation: "programs, secrets", secrets: rotated, want: []int{2, 0}},
		"a kind that the annotation omits": {annotation: "secrets", files: replaced},
		"a secret that was only trimmed":   {annotation: "secrets", secrets: []spec.StaleSecret{{Path: "/key", State: spec.SecretTrimmed}}},
		"files that are still changing":    {annotation: "programs", files: replaced, unsettled: true},
		"a missing program":                {annotation: "programs", files: []spec.OutdatedFile{{Path: "/usr/bin/db", State: spec.FileMissing}}},
		"a missing password":               {annotation: "programs", files: replaced, secrets: []spec.StaleSecret{{Path: "/key", State: spec.SecretMissing}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t, "n1", "n2", "n3")
			b.mustSet(3, "v1", nil)
			b.converge()
			s := b.v.Set("default", "web")
			b.do(&state.PutSet{
				Namespace: "default", Name: "web", UID: "w", Annotations: map[string]string{spec.AnnotationRestartOnChange: c.annotation},
				Spec: s.Spec, Template: b.v.Revision("default", "web", s.Revision).Template, Rules: state.RulesNow, ProbeRevisions: true,
			})
			for _, ordinal := range []int{0, 2} {
				m := b.v.Member("default", "web", ordinal)
				seen := m.Seen
				seen.OutdatedFiles, seen.StaleSecrets, seen.ChangesSettled = c.files, c.secrets, !c.unsettled
				b.see(m, seen)
			}
			if n := len(b.plan().Commands); n > 1 {
				t.Errorf("got %d commands in one plan, want at most one stop", n)
			}
			if got := b.converge(); !slices.Equal(got, c.want) {
				t.Errorf("restarted %v, want %v", got, c.want)
			}
			b.all("v1")
		})
	}
}
