package postgres

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"syscall"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/boottime"
)

// Logical replication slots survive a change of primary, on PostgreSQL 17 and later with wal_level = logical.
//
// The server's own worker copies the primary's failover slots to each replica. The primary sends a change to their
// consumers only after the streaming replicas have stored it. An election promotes the replica with the most WAL, so the
// new primary has every change that a consumer has received.

// copiesInterval is how often a replica compares its copies with the primary's slots.
const copiesInterval = 3 * time.Second

// usesSlotSync reports whether the entry point has found that the server takes part.
func (m *member) usesSlotSync() bool { return manager.Exists(m.Path("slot-sync")) }

// hasLogicalSlots reads the slots' files, because the server may not accept connections yet. Only a logical slot names a database,
// whose ID follows the header and the slot's name.
func (m *member) hasLogicalSlots() (bool, error) {
	const databaseOffset, databaseEnd = 80, 84
	files, err := m.glob("pg_replslot/*/state")
	if err != nil {
		return false, err
	}

	for _, file := range files {
		state, err := os.ReadFile(file)
		switch {
		case errors.Is(err, fs.ErrNotExist): // the server has just dropped the slot
		case err != nil:
			return false, err
		case len(state) < databaseEnd:
			return false, fmt.Errorf("cannot read the replication slot in %s, because the file is too short", file)
		case [4]byte(state[databaseOffset:databaseEnd]) != [4]byte{}:
			return true, nil
		}
	}
	return false, nil
}

// saveLogicalRole writes the settings with which a role begins. The status command adjusts them.
func (m *member) saveLogicalRole(role manager.Role, conninfo, standbys string) error {
	var settings string
	switch {
	case !m.usesSlotSync():
	case role == manager.Primary:
		m.state.SlotNotice, m.server.Slotless = "", manager.Timer{}
		settings = awaitedSetting(awaitedSlots(consumerFacts{waits: standbys != ""}, false))
	case conninfo != "":
		hasCopies, err := m.hasLogicalSlots()
		if err != nil {
			return err
		}
		if hasCopies { // without feedback, VACUUM could invalidate them
			settings = syncSettings
		}
	}
	return m.Store(logicalConf, settings)
}

// createBarrier must precede the setting. Before PostgreSQL 17.7, parallel queries fail if it names a slot that does not exist.
const createBarrier = "SELECT pg_create_physical_replication_slot('" + barrierSlot + "') WHERE " + hasFreeSlot +
	" AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '" + barrierSlot + "')"

// consumersQuery has the columns of parseConsumers.
func (m *member) consumersQuery() string {
	return `WITH replicas AS (
    SELECT slot_name, xmin FROM pg_stat_replication LEFT JOIN pg_replication_slots ON active_pid = pid AND ` + isMemberSlot + `
    WHERE ` + hasAdmittedName(m.Admission) + ` AND state = 'streaming'
  ), slots AS (SELECT * FROM pg_replication_slots WHERE NOT temporary AND NOT starts_with(slot_name, '` + slotPrefix + `'))
  SELECT (SELECT string_agg(slot_name, ',' ORDER BY slot_name) FROM replicas) AS streaming_slots,
    EXISTS (SELECT FROM replicas WHERE slot_name IS NULL) AS has_slotless,
    EXISTS (SELECT FROM replicas WHERE xmin IS NULL) AS lacks_feedback,
    (SELECT source <> 'default' AND sourcefile IS DISTINCT FROM ` + literal(m.Path(logicalConf)) + `
      FROM pg_settings WHERE name = 'synchronized_standby_slots') AS overridden,
    EXISTS (SELECT FROM slots WHERE ` + isFailoverSlot + `) AS has_failover_slots,
    (SELECT CASE
      WHEN bool_or(slot_type = 'logical' AND invalidation_reason IS NOT NULL) THEN 'slots-invalid'
      WHEN bool_or(slot_type = 'logical' AND NOT failover) THEN 'slots-no-failover'
      WHEN bool_or(slot_type = 'physical') THEN 'slots' END FROM slots) AS other_notice`
}

// holdConsumers makes a primary's consumers wait for the replicas that are streaming now, and returns the notice about its slots.
func (m *member) holdConsumers(ctx context.Context) (notice string, err error) {
	if _, _, err := m.observe(ctx, createBarrier); err != nil {
		return "", err
	}
	result, _, err := m.observe(ctx, m.consumersQuery())
	if err != nil {
		return "", err
	}

	seen := parseConsumers(result)
	seen.hasPeers = m.Env.Get("SUP_ORDINALS") != m.Env.Get("SUP_ORDINAL")
	if seen.waits, err = m.waitsForReplicas(); err != nil {
		return "", err
	}

	awaited := awaitedSlots(seen, m.server.Slotless.Held(seen.hasSlotless, boottime.Now(), slotlessPatience))
	return consumerNotice(seen, awaited), m.configure(logicalConf, awaitedSetting(awaited))
}

// checkCopies compares a replica's copies with the primary's failover slots, and saves the result as its notice.
func (m *member) checkCopies(ctx context.Context) error {
	wanted, err := queryPrimary(ctx, m.Call, primaryLimit, "SELECT coalesce(json_agg(slot_name), '[]') FROM pg_replication_slots WHERE "+isFailoverSlot)
	if err != nil {
		return err
	}
	slot, err := manager.ReadText(m.Path(slotConf))
	if err != nil {
		return err
	}

	seen := copyFacts{primaryHasSlots: wanted.sole() != "[]", hasOwnSlot: slot == slotSetting(ownSlot(m.Env))}
	var result Row
	if seen.hasOwnSlot {
		// A standby cannot create a failover slot, so one that is not a copy dates from the member's time as the primary.
		result, err = m.query(ctx, `
SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE failover AND NOT synced AND NOT active AND pg_is_in_recovery();
SELECT EXISTS (SELECT FROM pg_replication_slots WHERE synced) AS has_copies,
  EXISTS (SELECT json_array_elements_text(`+literal(wanted.sole())+`)
    EXCEPT SELECT slot_name FROM pg_replication_slots WHERE synced AND `+isFailoverSlot+`) AS lacks_copies,
  EXISTS (SELECT FROM pg_settings
    WHERE name IN ('sync_replication_slots', 'hot_standby_feedback') AND setting = 'off' AND source <> 'default') AS disabled,
  (SELECT pid FROM pg_stat_activity WHERE backend_type = 'slotsync worker') AS worker`)
		if err != nil {
			return err
		}
		seen.hasCopies, seen.lacksCopies, seen.disabled = result.is("has_copies"), result.is("lacks_copies"), result.is("disabled")
	}

	m.state.SlotNotice = copiesNotice(seen)
	if !seen.hasOwnSlot {
		return nil
	}
	return m.synchronizeCopies(ctx, seen, int(result.number("worker")))
}

func (m *member) synchronizeCopies(ctx context.Context, seen copyFacts, worker int) error {
	if !seen.needsSync() {
		return m.configure(logicalConf, "")
	}
	if err := m.configure(logicalConf, syncSettings); err != nil {
		return err
	}

	// An idle worker sleeps for up to 30 seconds, and a consumer would receive the changes of that time again.
	if worker > 0 {
		m.Tolerate(syscall.Kill(worker, syscall.SIGHUP), "the slot synchronization worker has just exited")
	}

	// A new copy is usable once the consumer has passed a later snapshot, and an idle primary logs none.
	if m.state.SlotNotice != noticePending {
		return nil
	}
	_, err := queryPrimary(ctx, m.Call, primaryLimit, "SELECT pg_log_standby_snapshot()")
	return err
}

// endSlotSync ends a worker that is waiting for an unreachable primary, because it blocks a promotion on some minor versions.
func (m *member) endSlotSync(ctx context.Context) error {
	if !m.usesSlotSync() {
		return nil
	}
	_, err := m.query(ctx, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'slotsync worker'")
	return describe(err)
}

// logicalSenderTitle matches a WAL sender that has a database, which stands between its user and its client.
var logicalSenderTitle = regexp.MustCompile(`^postgres: ([^\x00]*: )?walsender [^ \x00]+ [^\x00]+ ([^ \x00]+\([0-9]+\)|\[local\])`)

// watch reports the member's files. It also ends the sessions that would delay a shutdown, and thus a switchover. The server accepts
// no SQL by then. It would wait until each logical consumer has confirmed its last record, which some never do.
// They continue from their slots afterward.
func (m *member) watch(ctx context.Context) error {
	m.Tolerate(m.reportFiles(ctx), "cannot compare the configuration files with those of the other members")

	lock, err := m.readLock()
	isStopping := err == nil && lock.Status == "stopping"
	if acceptsSessions := err == nil && (lock.Status == "ready" || lock.Status == "standby"); acceptsSessions {
		m.Tolerate(m.checkLibraries(ctx), "cannot check the libraries of the databases")
	}
	m.kept.update(func(facts *keepingFacts) {
		if isStopping {
			facts.loginAt = 0
		}
	})

	const patience = 900 * time.Millisecond // until the next call
	if !m.stopping.Held(isStopping, boottime.Now(), patience) || !m.usesSlotSync() {
		return nil
	}
	for _, sender := range childrenTitled(lock.PID, logicalSenderTitle) {
		m.Say("disconnecting a consumer of logical replication, because it delays the shutdown")
		m.Tolerate(syscall.Kill(sender, syscall.SIGTERM), "the consumer has already disconnected")
	}
	return nil
}
