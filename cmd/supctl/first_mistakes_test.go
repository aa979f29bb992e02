package main

import (
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/spec"
)

func TestSlipsShowTheRightCommand(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	for args, want := range map[string]string{
		"apply web.hcl":          "supctl apply -f web.hcl",
		"apply --wait 30s":       "--wait --timeout 30s",
		"plan a.hcl b.hcl":       "supctl plan -f a.hcl -f b.hcl",
		"validate web.hcl":       "supctl validate -f web.hcl",
		"delete web.hcl":         " delete -f web.hcl",
		"describe web-0":         " describe member web-0",
		"delete web":             " delete statefulset web",
		"get node-1 -o wide":     " get node node-1 -o wide",
		"wait web --for=ready":   " wait statefulset web --for=ready",
		"describe nothing-known": "as in: member web-0",
		"events web":             "supctl events --for KIND/NAME",
		"release data-web-2":     "supctl volume release data-web-2",
		"freeze":                 "supctl cluster freeze",
	} {
		s.do(args, "", exitUsage, want)
	}
}

func TestAMistakeInADefinitionGetsOneErrorWithTheRightForm(t *testing.T) {
	t.Parallel()
	const command = "command = [\"app\"]\n"
	for body, want := range map[string]string{
		command + "port = 8000":                   `port is a block. Write it as: port "NAME" { port = 8000 }`,
		command + "readiness {\nhttp {}\n}":       "a port is required",
		command + `readiness { http = "/ready" }`: `http = { port = 8080, path = "/ready" }`,
		command + "env = { A = hi }":              `put it in quotes: "hi"`,
		command + `env { A = "b" }`:               `env = { NAME = "..." }`,
		command + `volume = "data"`:               "volume belongs directly in the statefulset block",
		command + "user = nobody":                 `"nobody"`,
		`command = "python3 app.py"`:              `command = ["python3", "app.py"]`,
		`command = "a | b"`:                       `command = ["sh", "-c", `,
		`command = ["sh", "-c", "echo ${HOME}"]`:  "write $${HOME}",
		`comand = ["app"]`:                        "Did you mean \"command\"?\n",
	} {
		got := validateProcess(t, body)
		if !strings.Contains(got, want) || strings.Count(got, "statefulset.web.") != 1 {
			t.Errorf("%s: got %q, want one error with %q", body, got, want)
		}
	}

	if got := validateProcess(t, command+"colour = 1\nflavour = 2"); strings.Count(got, "Valid fields") != 1 {
		t.Errorf("got %q, want the valid fields once", got)
	}
}

func validateProcess(t *testing.T, body string) string {
	t.Helper()
	return call(t, t.Context(), nil, "statefulset \"web\" {\nprocess \"app\" {\n"+body+"\n}\n}\n", "validate", "-f", "-").stderr
}

func TestHelpShowsADefinitionAndExplainsHeadings(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	s.do("validate -f -", exampleSet, exitOK, "")
	s.do("apply --help", "", exitOK, exampleSet)
	s.do("explain sts", "", exitOK, exampleSet)
	s.do("get --help", "", exitOK, "NOT READY TOO")
	s.do("rollout history --help", "", exitOK, "ASKED FOR")
}

func TestAMissingDefaultSocketSuggestsSupdDev(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	a := &app{stdout: &out, stderr: &out}
	err := a.execute(t.Context(), []string{"status", "--request-timeout=200ms", "--addr", "unix://" + filepath.Join(t.TempDir(), "s")})
	if err == nil || strings.Contains(err.Error(), "supd dev") {
		t.Fatalf("with an address got %v, want an error that does not suggest supd dev", err)
	}

	a.connected.Addr = "" // the host's own socket may exist
	a.adviseAddress(err)
	if got := err.Error(); !strings.Contains(got, "supd dev") || !strings.Contains(got, "SUPCTL_ADDR") {
		t.Errorf("got %q, want supd dev and SUPCTL_ADDR", got)
	}
}

func TestAStoppedMemberIsNotBeingStopped(t *testing.T) {
	t.Parallel()
	m := &spec.Member{Status: spec.MemberStatus{Phase: spec.MemberStopped, Reason: spec.ReasonStopping, Message: "the member is being stopped"}}
	if got, want := memberNote(m), "currently Stopped"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
