package postgres

import (
	"context"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/xslices"
)

// A replica is known by its application_name. An excluded one keeps streaming, so that its rejoin is short, but its name is not in
// synchronous_standby_names.

// fixedStandbys is a file in the run directory. It exists if an argument of the server sets synchronous_standby_names to quorum.
const fixedStandbys = "fixed-standbys"

// quorumOf returns the value of synchronous_standby_names that needs one acknowledgement.
func quorumOf(admitted manager.Admission) string { return anyOne + standbyList(admitted) }

// closedGateOf requires more acknowledgements than the server can get. It has the same names as quorumOf, because the WAL senders
// do not all reload at the same moment.
func closedGateOf(admitted manager.Admission) string {
	return "synchronous_standby_names = 'ANY 1000000 " + standbyList(admitted) + "'"
}

func standbyList(admitted manager.Admission) string {
	return "(" + strings.Join(admitted.All(standbyName), ", ") + ")"
}

// hasAdmittedName is true for a row of pg_stat_replication whose name lets it acknowledge commits. The server ignores the case.
func hasAdmittedName(admitted manager.Admission) string {
	return "lower(application_name) = ANY (ARRAY[" + strings.Join(xslices.Map(admitted.All(standbyName), literal), ", ") + "]::text[])"
}

// admitNewMembers adds the names of the members that a scale-up has created.
func (m *member) admitNewMembers() error {
	if waits, err := m.waitsForReplicas(); err != nil || !waits {
		return err
	}
	return m.configure(roleConf, strings.Join(roleSettings(manager.Primary, "", quorumOf(m.Admission)), "\n"))
}

// awaitExclusions waits until the WAL senders of the excluded members have read the new names.
func (m *member) awaitExclusions(ctx context.Context) error {
	if m.Admission.AdmitsShared() {
		return nil
	}
	query := "SELECT count(*) FROM pg_stat_replication WHERE sync_priority > 0 AND NOT " + hasAdmittedName(m.Admission)
	return manager.Await(ctx, 10*time.Second, "the excluded replicas to become asynchronous", m.answers("0", query))
}
