package template

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// renderAsChecked renders a template within the budget that a definition is checked with.
func renderAsChecked(src string) (string, error) {
	return Render(src, &Facts{session: newSession(memberWork, map[string]*parsed{})})
}

// Expensive loops, functions and numbers all fail with the budget's error.
func TestBudgetStopsExpensiveTemplates(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	text := strings.Repeat("x", 400)
	letters := strings.Repeat("replace(", 7) + `"a"` + strings.Repeat(`, "a", "aaaaaaaaaa")`, 7)
	for name, src := range map[string]string{
		"nested loops in length":             `${length([for a in range(900) : length([for b in range(900) : length([for c in range(900) : 1])])])}`,
		"nested loops that build lists":      `${length(flatten([for a in range(900) : flatten([for b in range(900) : flatten([for c in range(900) : "` + text + `"])])]))}`,
		"nested loops that build strings":    `${length([for a in range(900) : join("", [for b in range(900) : join("", [for c in range(900) : "` + text + `"])])])}`,
		"nested for directives":              `%{ for a in range(900) }%{ for b in range(900) }%{ for c in range(900) }x%{ endfor }%{ endfor }%{ endfor }`,
		"nested loops in conditions":         `${length([for a in range(900) : 1 if length([for b in range(900) : 1 if length([for c in range(900) : 1]) > 0]) > 0])}`,
		"split of a huge string":             `${length(split("a", ` + letters + `))}`,
		"indent by a huge width":             `${indent(4000000000, "a\nb")}`,
		"number with a huge exponent":        `${"1e600000000" % 7}`,
		"expensive branch that is not taken": `${true ? "a" : indent(4000000000, "a\nb")}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if _, err := renderAsChecked(src); !errors.Is(err, errTooMuchWork) {
				t.Errorf("got %v, want the budget's error", err)
			}
		})
	}
	if got, err := renderAsChecked(`${join(",", [for a in range(300) : join("", [for b in range(300) : "x"])])}`); err != nil || len(got) != 300*301-1 {
		t.Errorf("got %d bytes and error %v from a reasonable template, want its full result", len(got), err)
	}
}

func TestVariablesCannotDoubleEachOther(t *testing.T) {
	t.Parallel()
	env := spec.Env{{Name: "V0", Value: "xxxxxxxx"}}
	for i := range 23 {
		env = append(env, spec.EnvVar{Name: fmt.Sprint("V", i+1), Value: fmt.Sprintf("${env.V%d}${env.V%[1]d}", i)})
	}
	var failed *EnvError
	if _, _, err := (&Facts{}).RenderEnv(nil, env); !errors.As(err, &failed) || failed.Name != "V14" {
		t.Errorf("got %v, want the refusal of V14, the first with 128 KiB", err)
	}
}

func TestTemplatesOfAMemberShareOneBudget(t *testing.T) {
	t.Parallel()
	const src = `${indent(1000000, "a\nb")}`
	f := &Facts{}
	end := f.ShareBudget()
	var err error
	for i := 0; i < 1000 && err == nil; i++ {
		_, err = Render(src, f.WithEnv(nil, nil))
	}
	if !errors.Is(err, errTooMuchWork) {
		t.Errorf("got %v for a gigabyte in a thousand templates, want the budget's error", err)
	}
	end()
	if _, err := Render(src, f); err != nil {
		t.Errorf("got %v for a template that is rendered after the shared budget has ended, want no error", err)
	}
}

func TestSetsOfARequestShareOneBudget(t *testing.T) {
	t.Parallel()
	tpl := spec.Template{Processes: []spec.Process{{Exec: spec.Exec{Command: []string{`${strlen(indent(1000000, "a\nb"))}`}}}}}
	k := NewChecker(0)
	accepted := 0
	for accepted < 1000 && len(k.CheckSet("default", "a", spec.StatefulSetSpec{}, tpl, "")) == 0 {
		accepted++
	}
	if accepted == 0 || !k.Exhausted() {
		t.Errorf("%d sets were accepted, and exhausted is %t. Want at least one set, and then an exhausted budget", accepted, k.Exhausted())
	}
}

func TestUsualLoopsFitLargeSets(t *testing.T) {
	t.Parallel()
	const src = `%{ for i, m in members }${m.name}%{ if i < length(members) - 1 },%{ endif }%{ endfor }`
	tpl := spec.Template{Processes: []spec.Process{{Files: []spec.File{{Path: "/f", Content: src}}}}}
	if got := CheckSet("default", "a", spec.StatefulSetSpec{Replicas: new(5000)}, tpl, ""); len(got) > 0 {
		t.Error(got)
	}
}

// If a set is too large to check every member, its first and last members are still checked.
func TestTheHighestOrdinalIsAlwaysTried(t *testing.T) {
	t.Parallel()
	tpl := spec.Template{Processes: []spec.Process{{Exec: spec.Exec{Command: []string{`${members[member.ordinal + 1].name}`}}}}}
	if got := CheckSet("default", "a", spec.StatefulSetSpec{Replicas: new(5000)}, tpl, ""); len(got) != 1 || !strings.Contains(got[0].Message, "does not identify an element") {
		t.Errorf("got %v, want the index of the last member refused", got)
	}
}
