package builtin_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/waittest"
)

// outsideSettings would make a server contact the host's resolver or its system log.
var outsideSettings = []string{"log_hostname", "bonjour", "skip_name_resolve", "syslog-enabled"}

// TestSoakSettingsSweep gives another value to each switch and choice that a server lists, and to its numbers for connections and
// replication. Each must work, wait for a restart, or go no further than the first replica. The pass "up" takes the next choice and
// doubles the numbers, and "down" takes the previous choice and halves them. SUPD_SWEEP replaces the list (a=1,b=2).
func TestSoakSettingsSweep(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	for name, s := range map[string]scenario{
		"postgres": {image: "postgres"}, "mariadb": {image: "mariadb"}, "redis": {image: "redis"},
		"valkey": {image: "redis", installation: "/opt/supd-test/valkey-9"},
	} {
		for _, pass := range []string{"up", "down"} {
			t.Run(name+"/"+pass, func(t *testing.T) {
				t.Parallel()
				if !slices.ContainsFunc(serverPrograms[s.image], isInstalled) || (s.installation != "" && !isInstalled(s.installation)) {
					t.Skipf("%s is not installed (see .ci/run)", name)
				}
				sw := sweep{t: t, scenario: s, programDir: buildPrograms(t)}
				sw.bisect(xslices.Filter(sw.list(pass), sw.isAccepted))
			})
		}
	}
}

// sweep handles settings of the form NAME=VALUE.
type sweep struct {
	t *testing.T
	scenario
	programDir string
}

// play returns the settings that a scenario has left in its file result.
func (s sweep) play(file, variable string) ([]string, error) {
	s.file, s.env = file, []string{variable, "step_limit=60"}
	dir, err := s.try(s.t, s.programDir)
	result, readErr := os.ReadFile(dir + "/result")
	if readErr != nil {
		s.t.Fatalf("%s has ended early with %v: %v", file, err, readErr)
	}
	return strings.Fields(string(result)), err
}

func (s sweep) list(pass string) []string {
	if chosen := os.Getenv("SUPD_SWEEP"); chosen != "" {
		return strings.Split(chosen, ",")
	}
	settings, err := s.play("sweep-list.sh", "pass="+pass)
	if err != nil || len(settings) < 20 {
		s.t.Fatalf("got the settings %v and the error %v, want the server's list", settings, err)
	}
	return settings
}

func (s sweep) isAccepted(setting string) bool {
	refusals := spec.Errors(checkConfiguration(s.t, configured(s.image, "failover", setting)))
	if len(refusals) > 0 {
		s.t.Logf("refused: %s: %s", setting, refusals[0].Message)
	}
	name, _, _ := strings.Cut(setting, "=")
	return len(refusals) == 0 && !slices.Contains(outsideSettings, name)
}

// bisect reports the smallest batches that pass the first replica and then break the set.
func (s sweep) bisect(batch []string) (works bool) {
	passed, err := s.play("sweep-batch.sh", "batch="+strings.Join(batch, " "))
	if err == nil {
		return true
	}

	if half := len(passed) / 2; half > 0 {
		firstWorks, secondWorks := s.bisect(passed[:half]), s.bisect(passed[half:])
		if !firstWorks || !secondWorks {
			return false
		}
	}
	s.t.Errorf("the set breaks with SUPD_SWEEP=%s: %v", strings.Join(passed, ","), err)
	return false
}
