package engine_test

import (
	"strings"
	"testing"

	"supd/supervisor/keeper"
)

// reportsFilter works even if the tests themselves run under a container's filter, which would allow this personality.
const reportsFilter = "LC_ALL=C linux32 true 2>&1; grep Seccomp: /proc/self/status"

func isFiltered(output string) bool {
	return strings.Contains(output, "Operation not permitted") && strings.Contains(output, "Seccomp:\t2")
}

func TestFilterCoversRunsAndSessions(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	filter := func(e *keeper.Exec) { e.Seccomp, e.NoNewPrivs = true, true }
	if got := r.run(reportsFilter, filter); !isFiltered(got) {
		t.Errorf("a run printed %q, want it filtered", got)
	}
	if got := r.run(reportsFilter, nil); isFiltered(got) {
		t.Errorf("the next run printed %q, want it unfiltered", got)
	}

	q := session("/bin/sh", "-c", reportsFilter)
	start := r.shell(q.Member, "exec sleep 1000")
	filter(&start.Exec)
	r.mustStart(start)
	if got := r.mustExec(q, "").out; !isFiltered(got) {
		t.Errorf("a session printed %q, want it filtered", got)
	}
}

func TestRootFiltersAUserWhoMayGainPrivileges(t *testing.T) {
	t.Parallel()
	needRoot(t)
	got := newFixture(t, "").run(reportsFilter, func(e *keeper.Exec) { e.Seccomp, e.SetUser, e.UID, e.GID = true, true, 65534, 65534 })
	if !isFiltered(got) {
		t.Errorf("the run printed %q, want it filtered", got)
	}
}

func TestProcessDoesNotStartWithoutItsFilter(t *testing.T) {
	t.Parallel()
	r := contained(t)
	start := r.shell("default/web-0", "exec sleep 1000")
	start.Seccomp, start.NoNewPrivs = true, false
	if err := r.Start(t.Context(), start); err == nil || !strings.Contains(err.Error(), "cannot install the system call filter") {
		t.Errorf("got %v, want an error about the filter", err)
	}
}
