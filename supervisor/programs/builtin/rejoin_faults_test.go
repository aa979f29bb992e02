package builtin_test

import (
	"slices"
	"testing"
	"time"

	"supd/supervisor/test/waittest"
)

// TestSoakRejoinFaults makes each program that a rejoin runs fail once, and hang once.
func TestSoakRejoinFaults(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	programDir := buildPrograms(t)

	for _, c := range []struct{ image, situation, landmark string }{
		{"postgres", "copy", "pg_basebackup"},
		{"postgres", "rewind", "pg_rewind"},
		{"postgres", "replica", "pg_controldata"},
		{"mariadb", "physical-copy", "mbstream"},
		{"mariadb", "logical-copy", "mariadb-dump"},
		{"redis", "copy", "touch"},
	} {
		for _, fault := range []string{"fail", "hang"} {
			t.Run(c.image+"/"+c.situation+"/"+fault, func(t *testing.T) {
				t.Parallel()
				if !slices.ContainsFunc(serverPrograms[c.image], isInstalled) {
					t.Skipf("%s is not installed", c.image)
				}
				env := []string{"situation=" + c.situation, "fault=" + fault, "landmark=" + c.landmark}
				scenario{image: c.image, file: "rejoin-faults.sh", env: env, extraTime: 30 * time.Minute}.run(t, programDir)
			})
		}
	}
}

func TestUnreadableControlFileIsNoTimeline(t *testing.T) {
	t.Parallel()
	const code = `prepare() { dir=$run; }; rejoin() { timeline=$(control_timeline); }; REPLICATION_PASSWORD=x; replication rejoin`
	if got, err := callReplication(t, "postgres", code); err == nil || err.Error() != "exit status 1" {
		t.Errorf("got %q and error %v, want exit status 1", got, err)
	}
}
