package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/configs"
)

// unit returns the values of a setting in one of the shipped units.
func unit(t *testing.T, name, key string) []string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("../../configs/systemd", name+".service"))
	if err != nil {
		t.Fatal(err)
	}
	var values []string
	for line := range strings.Lines(string(b)) {
		if v, ok := strings.CutPrefix(line, key+"="); ok {
			values = append(values, strings.Fields(v)...)
		}
	}
	return values
}

// systemd stops units in the reverse of the order in which it starts them.
func TestUnitsStopMembersBeforeWhatTheyNeed(t *testing.T) {
	after := unit(t, "supd-members", "After")
	for _, needed := range []string{"network.target", "remote-fs.target", "supd-keeper.service", "supd-cgroup.service"} {
		if !slices.Contains(after, needed) {
			t.Errorf("supd-members is ordered after %q, want also %s, which must still run while members stop", after, needed)
		}
	}
}

// supd serves DNS, but stops before the members, whose preStop hooks may still need to resolve names.
func TestNamesAreAnsweredWhileMembersStop(t *testing.T) {
	stop := unit(t, "supd-members", "ExecStop")
	names, halt := slices.Index(stop, "names"), slices.Index(stop, "halt")
	if names < 0 || halt < names {
		t.Errorf("the ExecStop of supd-members is %q, want names before halt", stop)
	}
	if !slices.Contains(unit(t, "supd", "Wants"), "supd-names.service") || !slices.Contains(unit(t, "supd-members", "After"), "supd-names.service") {
		t.Error("supd-names must start with supd and stop after the members")
	}
}

// systemd retries a keeper that cannot start indefinitely, which would keep a CPU busy without a pause. A keeper that
// hangs must be replaced before fenced members begin to stop.
func TestKeeperIsRestartedAfterAShortPause(t *testing.T) {
	seconds := func(key string) time.Duration {
		v := unit(t, "supd-keeper", key)
		if len(v) != 1 {
			t.Fatalf("%s is %q, want one value", key, v)
		}
		if _, err := time.ParseDuration(v[0]); err != nil {
			v[0] += "s" // systemd's default unit of time
		}
		d, err := time.ParseDuration(v[0])
		if err != nil {
			t.Fatalf("%s=%q: %v", key, v, err)
		}
		return d
	}
	pause := seconds("RestartSec")
	if pause < 100*time.Millisecond {
		t.Errorf("the keeper is restarted after %s, want at least 100ms", pause)
	}
	if hung, most := seconds("WatchdogSec")+seconds("TimeoutAbortSec")+pause, configs.DefaultDaemon().Lease.D()*2/3; hung >= most {
		t.Errorf("a hung keeper is replaced after %s, want less than %s, when fenced members stop", hung, most)
	}
}

// A command before the start runs while the node's lease expires, and a reload of systemd can take a minute.
func TestSupdStartsWithoutPreparation(t *testing.T) {
	for _, key := range []string{"ExecStartPre", "ProtectSystem", "ProtectHome"} {
		if values := unit(t, "supd", key); len(values) > 0 {
			t.Errorf("the unit has %s=%q, want data disks to be writable without a step before the start", key, values)
		}
	}
}
