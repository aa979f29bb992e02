package main

import (
	"strings"
	"testing"

	"supd/supervisor/test/servertest"
)

func TestCommonMistakesGetOneSuggestion(t *testing.T) {
	t.Parallel()
	inSet := func(text string) string {
		return "statefulset \"web\" {\n" + text + "\nprocess \"app\" { command = [\"/bin/true\"] }\n}\n"
	}
	inProcess := func(text string) string {
		return "statefulset \"web\" {\nprocess \"app\" {\ncommand = [\"/bin/true\"]\n" + text + "\n}\n}\n"
	}
	inYAMLProcess := func(text string) string {
		return "apiVersion: supd/v1\nkind: StatefulSet\nmetadata: {name: web}\nspec:\n  processes:\n  - {name: app, command: [/bin/true], " + text + "}\n"
	}

	for name, c := range map[string]struct {
		definition     string
		isValid        bool
		want, unwanted string
	}{
		"size without a unit":      {inSet(`volume "data" { size = 10 }`), true, `Did you mean "10Mi" or "10Gi"?`, ""},
		"size in thousandths":      {inSet(`volume "data" { size = "100m" }`), true, `Did you mean "100Mi"`, ""},
		"size of 1Mi":              {inSet(`volume "data" { size = "1Mi" }`), true, "", "less than 1Mi"},
		"small quota":              {"namespace \"a\" {\nquota { storage = 50 }\n}\n", true, `Did you mean "50Mi"`, ""},
		"quota of zero":            {"namespace \"a\" {\nquota { storage = 0 }\n}\n", true, "", "less than 1Mi"},
		"small memory limit":       {inProcess(`limits { memory = 256 }`), false, "must be at least 1Mi", "less than 1Mi"},
		"longer name":              {inProcess(`readiness_probe {}`), false, `Did you mean "readiness"?`, "Valid fields"},
		"longer name in YAML":      {inYAMLProcess(`livenessProbe: {}`), false, `Did you mean "liveness"?`, "Valid fields"},
		"field of a block":         {inProcess(`memory = "256Mi"`), false, `limits { memory = "256Mi" }`, "Valid fields"},
		"field of a block in YAML": {inYAMLProcess(`memory: 256Mi`), false, `limits: { memory: "256Mi" }`, "Valid fields"},
		"unreadable ports":         {inProcess("ports = [8100]\nargs = [\"${port.http}\"]"), false, "ports", "unknown port"},
		"missing port":             {inProcess("colour = 1\nargs = [\"${port.http}\"]"), false, `unknown port "http"`, ""},
	} {
		r := call(t, t.Context(), servertest.New("node-1"), c.definition, "validate", "-f", "-")
		got := r.stdout + r.stderr
		hasUnwanted := c.unwanted != "" && strings.Contains(got, c.unwanted)
		if isValid := r.status == exitOK; isValid != c.isValid || !strings.Contains(got, c.want) || hasUnwanted {
			t.Errorf("%s: got status %d and %q, want valid = %v, with %q and without %q", name, r.status, got, c.isValid, c.want, c.unwanted)
		}
	}
}

func TestACommandIsSuggestedByTheVerbOfItsSummary(t *testing.T) {
	t.Parallel()
	const want = "Did you mean: supctl rollout undo web"
	if r := call(t, t.Context(), servertest.New("node-1"), "", "rollback", "web"); !strings.Contains(r.stderr, want) {
		t.Errorf("got %q, want %q", r.stderr, want)
	}
}
