package redis

import (
	"strings"
	"testing"

	declared "supd/supervisor/programs/dbmanager/settings"
)

func TestSettingsBecomeDirectives(t *testing.T) {
	t.Parallel()
	lines := directivesFor(normalizeSettings(declared.Values{"Active_Defrag": "true", "json.a_b": "x\"\ndir /", "save": "60 1"}))
	expect(t, "directives", strings.Join(lines, "|"), `active-defrag "yes"|json.a_b "x\x22\x0adir /"|save ""|save "60" "1"`)
}

func TestTrialGetsOnlyTheDirectivesOfItsSettings(t *testing.T) {
	t.Parallel()
	lines := directivesNamed("dir /data\nslave-priority 5\nsave 1 1\nreplicaof a 1\nsave 2 2\n", "replica-priority", "save")
	expect(t, "directives", strings.Join(lines, "|"), "slave-priority 5|save 1 1|save 2 2")
}

func TestReasonOfAFailedTrial(t *testing.T) {
	t.Parallel()
	for output, want := range map[string]string{
		"\n*** FATAL CONFIG FILE ERROR ***\nReading the configuration file, at line 1\n>>> 'a \"1\"'\nBad directive\n": `'a "1"': Bad directive`,
		"1:M 02 Jan * started\n1:M 02 Jan #  >>> 'a 1'\n1:M 02 Jan # Unresolved, aborting\n":                           ">>> 'a 1' Unresolved, aborting",
		"permission denied\n": "permission denied",
	} {
		expect(t, output, reasonIn(output), want)
	}
}

func TestListeningHostFollowsBind(t *testing.T) {
	t.Parallel()
	for bind, want := range map[string]string{"": "10.0.0.1", "* -::*": "10.0.0.1", "::1 10.0.0.1": "10.0.0.1", "-127.0.0.1 ::1": "127.0.0.1"} {
		expect(t, bind, listeningHost(bind, "10.0.0.1"), want)
	}
}

func TestNoMemoryLimitAppliesBetweenSingleChanges(t *testing.T) {
	t.Parallel()
	var got string
	for _, change := range singleChanges(map[string]string{"maxmemory": "10", "maxmemory-policy": "noeviction"}) {
		got += change.name + "=" + change.value + " "
	}
	if want := "maxmemory=0 maxmemory-policy=noeviction maxmemory=10 "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
