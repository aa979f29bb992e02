package system

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"supd/supervisor/test/waittest"
)

// releasedIn holds the sessions and the definitions that they apply. common.txt describes their format.
var releasedIn = filepath.Join("testdata", "released")

// TestLongReleasedClients plays the commands and API calls of each release three times: with the release's programs, with
// its supctl against today's daemon, and with today's programs. The statuses must be the recorded ones, and the JSON of
// the later runs must have everything that the release's has.
func TestLongReleasedClients(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	bin := currentBuild(t)
	supctl := filepath.Join(bin, "supctl")
	for _, commit := range releases() {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			old := buildEarlier(t, commit)
			steps := sessionOf(t, old)
			oldSupctl := filepath.Join(old.bin, "supctl")
			var want []shape
			if !t.Run(runRelease, func(t *testing.T) { want = playSession(t, runRelease, steps, old.bin, oldSupctl) }) || want == nil {
				return
			}
			for run, client := range map[string]string{runOldClient: oldSupctl, runCurrentClient: supctl} {
				t.Run(run, func(t *testing.T) {
					for i, got := range playSession(t, run, steps, bin, client) {
						found := slices.DeleteFunc(want[i].breaks(got), func(s string) bool { return isCorrection(commit, steps[i].command, s) })
						if len(found) > 0 && steps[i].except != run {
							t.Errorf("%s:\n\t%s", steps[i].command, strings.Join(found, "\n\t"))
						}
					}
				})
			}
		})
	}
}

// sessionStep is one line of a session.
type sessionStep struct {
	status  int
	command string
	// except names the run that leaves the step out, if any.
	except string
}

// The three runs of a session.
const (
	runRelease       = "release"
	runOldClient     = "old-supctl"
	runCurrentClient = "new-supctl"
)

// pinningRelease pinned a converted set to a computer that is no node, so that its member could not be placed.
const pinningRelease = "c2812f7b"

// isCorrection reports whether a difference from a release's output has fixed a wrong result.
func isCorrection(commit, command, difference string) bool {
	switch commit {
	case firstRelease: // its plan of a new set showed a resourceVersion that no object had
		return difference == "$.object.metadata.resourceVersion is missing"
	case pinningRelease:
		isConverted := strings.Contains(command, "convert -f legacy.service") || strings.Contains(command, "apply -f other.hcl")
		return isConverted && difference == "$.spec.placement.nodeAffinity is missing"
	}
	return false
}

// sessionOf reads the common session and the release's own, and adds a plan of each of the release's examples.
func sessionOf(t *testing.T, old earlier) (steps []sessionStep) {
	t.Helper()
	for _, name := range []string{"common", old.commit} {
		text, err := os.ReadFile(filepath.Join(releasedIn, name+".txt"))
		if errors.Is(err, os.ErrNotExist) && name == os.Getenv("SUPD_UPGRADE_FROM") {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			word, command, _ := strings.Cut(strings.TrimSpace(line), " ")
			if word == "" || word == "#" {
				continue
			}
			word, except, _ := strings.Cut(word, "!")
			status, err := strconv.Atoi(word)
			if err != nil {
				t.Fatalf("%s.txt: %q does not begin with a status", name, line)
			}
			steps = append(steps, sessionStep{status, command, except})
		}
	}
	for _, example := range examplesOf(t, old) {
		verb := "plan -o json"
		if slices.Contains([]string{"production", "pgbouncer", "postgres-exporter"}, filepath.Base(filepath.Dir(example[1]))) {
			verb = "validate" // their network.allow is refused in the session's cluster, whose members have loopback addresses
		}
		steps = append(steps, sessionStep{command: "supctl " + verb + " -n examples " + strings.Join(example, " ")})
	}
	return steps
}

// playSession runs the steps on a new cluster of the programs in bin, and returns the shape of each output.
func playSession(t *testing.T, run string, steps []sessionStep, bin, supctl string) []shape {
	t.Helper()
	dev := startDevOf(t, bin, 0, openDir(t), "--nodes", "3")
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(releasedIn)); err != nil {
		t.Fatal(err)
	}
	shapes := make([]shape, len(steps))
	for i, s := range steps {
		if s.except == run {
			continue
		}
		var status int
		var out, detail string
		if s.status >= http.StatusOK {
			status, out = callAPI(t, dev.ready, dir, s.command)
		} else {
			c := exec.CommandContext(waittest.Context(t), "sh", "-c", s.command)
			c.Dir, c.Env = dir, append(os.Environ(), "SUPCTL_ADDR="+dev.ready, "PATH="+filepath.Dir(supctl)+":"+os.Getenv("PATH"))
			var stdout, stderr strings.Builder
			c.Stdout, c.Stderr = &stdout, &stderr
			if err := c.Run(); c.ProcessState == nil {
				t.Fatal(err)
			}
			status, out, detail = c.ProcessState.ExitCode(), stdout.String(), stderr.String()
		}
		if status != s.status {
			t.Errorf("%s: status %d, want %d: %.400s", s.command, status, s.status, cmp.Or(detail, out))
		}
		if shapes[i] = shapeOf(out); shapes[i] == nil && status == 0 && strings.Contains(s.command+" ", "-o json ") {
			t.Errorf("%s: the output is not JSON: %.400s", s.command, out)
		}
	}
	return shapes
}

// callAPI sends "METHOD PATH [BODY]" as curl would. A body of the form @NAME is read from that file in dir.
func callAPI(t *testing.T, addr, dir, call string) (status int, answer string) {
	t.Helper()
	method, rest, _ := strings.Cut(call, " ")
	path, body, _ := strings.Cut(rest, " ")
	if name, ok := strings.CutPrefix(body, "@"); ok {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		body = string(b)
	}
	req, err := http.NewRequestWithContext(waittest.Context(t), method, "http://localhost"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "curl/8")
	tr := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", strings.TrimPrefix(addr, "unix://"))
	}}
	resp, err := tr.RoundTrip(req)
	if err != nil {
		t.Fatalf("%s: %v", call, err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("%s: %v", call, err)
	}
	return resp.StatusCode, string(b)
}
