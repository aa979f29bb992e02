package main

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"supd/supervisor/test/servertest"
)

// hostile erases lines, sets the window's title, reverses the text and starts a line of its own.
const hostile = "x\r\x1b[2K\x1b[1A\x1b]0;title\a\u009b2J\u202egnp\u2066\x7f\nFORGED"

func checkHarmless(t *testing.T, what, text string) {
	t.Helper()
	if i := strings.IndexAny(text, "\r\x1b\a\u009b\u202e\u2066\x7f"); i >= 0 {
		t.Errorf("%s prints a control character: %q", what, text[max(0, i-40):min(len(text), i+40)])
	}
	if regexp.MustCompile(`(?m)^\s*FORGED`).MatchString(text) {
		t.Errorf("%s prints a forged line:\n%s", what, text)
	}
}

func TestAReasonCannotControlTheTerminal(t *testing.T) {
	t.Parallel()
	n := servertest.Story()
	addr := serve(t, n)
	file := write(t, "kv.yaml", kvDefinition)
	for _, command := range []string{"apply -f " + file, "stop kv --wait=false --accept-unhealthy kv-0,kv-1", "rollout pause db", "drain node-1 --wait=false", "cluster freeze"} {
		r := call(t, t.Context(), n, "", append(strings.Fields(command), "--addr", addr, "--reason", hostile)...)
		if n.Settle(); r.status != exitOK {
			t.Fatalf("supctl %s = %+v", command, r)
		}
		checkHarmless(t, command, r.stdout+r.stderr)
	}
	for _, command := range []string{
		"events -A", "events -A -o wide", "describe sts kv", "explain sts/kv", "rollout history kv", "cluster status", "status",
		"describe node node-1", "get events -o custom-columns=M:.message", "scale kv --replicas 0", "restart kv",
	} {
		r := call(t, t.Context(), n, "", append(strings.Fields(command), "--addr", addr)...)
		checkHarmless(t, command, r.stdout+r.stderr)
		if !strings.Contains(r.stdout+r.stderr, `\x1b[2K`) {
			t.Errorf("supctl %s does not show the reason: %+v", command, r)
		}
	}
}

func TestADefinitionCannotControlTheTerminal(t *testing.T) {
	t.Parallel()
	n := servertest.Story()
	addr := serve(t, n)
	set := servertest.Web(1)
	set.Metadata.Name, set.Metadata.Annotations = "evil", map[string]string{"note": hostile}
	n.Put(set)
	n.Settle()
	n.Sicken("default", "evil-0", hostile)
	run := func(command string) string {
		r := call(t, t.Context(), n, "", append(strings.Fields(command), "--addr", addr)...)
		if r.status != exitOK {
			t.Fatalf("supctl %s = %+v", command, r)
		}
		return r.stdout + r.stderr
	}
	for _, command := range []string{"describe sts evil", "describe member evil-0", "get members -o wide", "explain evil-0", "top --once", "get sts evil -o json"} {
		checkHarmless(t, command, run(command))
	}
	for form, decode := range map[string]func([]byte, any) error{"json": json.Unmarshal, "yaml": yaml.Unmarshal} {
		var got struct {
			Metadata struct{ Annotations map[string]string }
		}
		if err := decode([]byte(run("get sts evil -o "+form)), &got); err != nil || got.Metadata.Annotations["note"] != hostile {
			t.Errorf("-o %s has the value %q (%v), want %q", form, got.Metadata.Annotations["note"], err, hostile)
		}
	}
	if got := run("get sts evil -o jsonpath={.metadata.annotations.note}"); got != hostile+"\n" {
		t.Errorf("a program gets %q from jsonpath, want %q", got, hostile)
	}
}

func TestArgumentsOfEveryTypeAreEscaped(t *testing.T) {
	t.Parallel()
	for _, arg := range []any{hostile, errors.New(hostile), []string{hostile}, ink(hostile), "\x9b2J", grid{rows: [][]string{{hostile, "b"}}}} {
		got := safeSprintf("%v", arg)
		if checkHarmless(t, "printf", got); strings.Contains(got, "\x9b") {
			t.Errorf("printf prints a byte that is not UTF-8: %q", got)
		}
	}
	if got, want := safeSprintf("%-4s|%3d|%q|%s\n", "a", 7, "ü", drawn("\x1b[1m")), "a   |  7|\"ü\"|\x1b[1m\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A new command that writes to the streams itself would bypass the escaping.
func TestOnlyKnownFilesWriteToTheStreams(t *testing.T) {
	t.Parallel()
	allowed := strings.Fields("print.go main.go run.go progress.go interrupt.go cmd_edit.go cmd_exec.go cmd_logs.go followset.go cmd_get.go top_live.go")
	harmless := regexp.MustCompile(`(terminalSize|isTerminal)\(a\.std...\)|a\.stdout\.\(\*os\.File\)`)
	direct := regexp.MustCompile(`\ba\.std(out|err)\b|os\.Std(out|err)|output\{|fmt\.Print`)
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") || slices.Contains(allowed, file) {
			continue
		}
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if use := direct.Find(harmless.ReplaceAll(source, nil)); use != nil {
			t.Errorf("%s uses %s. Use printf or notef, which escape.", file, use)
		}
	}
}
