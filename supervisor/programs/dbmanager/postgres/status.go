package postgres

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/boottime"
)

func (m *member) status(ctx context.Context) error {
	role, err := m.Role()
	if err != nil {
		return err
	}

	query, report := replayQuery, m.reportDetached
	switch {
	case role == manager.Primary:
		query, report = m.primaryQuery(), m.reportPrimary
	case m.has(promotedMark):
		return m.Publish(manager.Report{"streaming=false", "broken=promoted"})
	case role == manager.Replica:
		query, report = m.replicaQuery(), m.reportReplica
	}

	result, refusal, err := m.observe(ctx, query)
	switch state := m.availability(err); {
	case state == available:
		return report(ctx, result, refusal)
	case state == refused:
		if err := m.openUnobserved(ctx); err != nil {
			return err
		}
		return m.PublishRefusal(ctx, refusalOf(err), m.disk)
	case state == starting && role != manager.Primary:
		return m.Publish(decideRecovering(recoveryWork(m.data, &m.server.Work), &m.server.Recovering, boottime.Now()))
	}
	return describe(err)
}

func (m *member) reportPrimary(ctx context.Context, result Row, refusal manager.Refusal) error {
	seen := parsePrimary(result, refusal)
	m.kept.noteFree(seen.free)
	if err := m.adjustGate(ctx, seen.gate); err != nil {
		return err
	}
	if err := m.Explain(ctx, seen.refusal, m.disk); err != nil {
		return err
	}
	m.NameOutsiders(seen.gate.outsiders...)

	m.state.Accounts = upgradeDigest(m.state.Accounts, seen.accounts)
	plan := decidePrimary(seen, m.state.Accounts, &m.server, boottime.Now())
	for _, peer := range m.SilentPeers() {
		m.ReportPeer(peer, slices.Contains(plan.answering, manager.OwnIdentity(standbyName, peer.Ordinal)))
	}
	if err := m.repairPrimary(ctx, seen, plan); err != nil {
		return err
	}

	if m.usesSlotSync() {
		notice, err := m.holdConsumers(ctx)
		m.Tolerate(describe(err), "cannot update synchronized_standby_slots")
		if err == nil && seen.notice == noticeSlots {
			seen.notice = notice
		}
	}
	if seen.hasObsoleteSlot {
		_, err := m.query(ctx, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE "+m.isObsoleteSlot())
		m.Tolerate(describe(err), "cannot drop an obsolete replication slot")
	}

	plan.report.Add("notice", seen.notice)
	return m.Publish(plan.report)
}

func (m *member) repairPrimary(ctx context.Context, seen primaryFacts, plan primaryPlan) error {
	if err := m.restoreSettings(ctx, manager.Primary, seen.weakened); err != nil {
		return err
	}
	m.Tolerate(m.admitNewMembers(), "cannot add a new member to synchronous_standby_names")
	if plan.restoreDatabase {
		m.restoreDatabase(ctx, seen.databaseRepair)
	}
	if plan.restoreAccounts {
		m.restoreAccounts(ctx)
	}

	if plan.restoreRule {
		if err := m.restoreRule(); err != nil {
			return err
		}
	}
	if !seen.recovering && m.Replicas.Known {
		return m.raiseRule(ctx)
	}
	return nil
}

func (m *member) reportReplica(ctx context.Context, result Row, refusal manager.Refusal) error {
	seen := parseReplica(result, refusal)
	m.kept.noteFree(seen.free)
	if err := m.Explain(ctx, seen.refusal, m.disk); err != nil {
		return err
	}
	if err := m.restoreSettings(ctx, manager.Replica, seen.weakened); err != nil {
		return err
	}
	if !seen.recovering {
		return m.Publish(promotedManually())
	}

	if err := m.markReplica(ctx); err != nil {
		return err
	}
	if err := m.configure(patienceConf, patienceSetting(m.Env.Get("SUP_FAILOVER_AFTER"))); err != nil {
		return err
	}

	report := describeReplica(seen, m.state.Receipts)
	if seen.paused {
		if raised, err := m.limitsWereRaised(ctx); err != nil {
			return err
		} else if raised {
			return m.Publish(append(report, "streaming=false", "broken=limits-raised"))
		}
	}

	if part := m.server.replay.hungPart(seen, boottime.Now()); part != "" {
		m.ReportHang(part)
	}

	var finding string
	if seen.streaming {
		m.state.Stall = stall{}
		m.testSilentPrimary(ctx, seen.flushed)
		m.maintainStreaming(ctx)
	} else {
		finding = m.diagnose(ctx, seen.position)
	}
	if finding == replaying {
		report.Add("progress", recoveryWork(m.data, &m.server.Work))
	}
	report.Add("streaming", seen.streaming)
	if finding != "" {
		report = append(report, finding)
	}
	return m.publishStandby(report)
}

func (m *member) maintainStreaming(ctx context.Context) {
	if !m.followsPrimary() {
		return
	}
	if m.server.SlotsChecked.Due(boottime.Now(), slotsInterval) {
		m.Tolerate(m.maintainSlots(ctx), "cannot update the replication slots")
	}
	if m.usesSlotSync() && m.server.CopiesChecked.Due(boottime.Now(), copiesInterval) {
		m.Tolerate(describe(m.checkCopies(ctx)), "cannot check the copies of the logical replication slots")
	}
}

// publishStandby adds the last notice of checkCopies, which an election needs too. Only the replica knows whether a copy is
// persistent. The planner holds a planned stop for that notice, and breaks ties with it.
func (m *member) publishStandby(report manager.Report) error {
	if m.usesSlotSync() {
		report.Add("notice", m.state.SlotNotice)
	}
	return m.Publish(report)
}

// sharedLimits lists the settings that must be at least as high on a standby as on its primary, and sharedLimitFields their
// names in the control file.
var (
	sharedLimits      = []string{"max_connections", "max_worker_processes", "max_wal_senders", "max_prepared_transactions", "max_locks_per_transaction"}
	sharedLimitFields = []string{
		"max_connections setting", "max_worker_processes setting", "max_wal_senders setting", "max_prepared_xacts setting",
		"max_locks_per_xact setting",
	}
)

// limitsWereRaised reports whether the primary has restarted with a higher limit than this standby has. Replay then pauses
// until the standby restarts.
func (m *member) limitsWereRaised(ctx context.Context) (bool, error) {
	needed, err := m.tools().Control(ctx, sharedLimitFields...)
	if err != nil {
		return false, err
	}

	conditions := make([]string, len(sharedLimits))
	for i, setting := range sharedLimits {
		conditions[i] = fmt.Sprintf("current_setting('%s')::int < %s::int", setting, literal(needed[i]))
	}
	return m.answers("t", "SELECT "+strings.Join(conditions, " OR "))(ctx)
}

// primaryWAL is a query for the primary's timeline and its oldest segment.
const primaryWAL = `SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8) AS timeline,
  pg_size_bytes(current_setting('wal_segment_size')) AS segment_size,
  (SELECT min(substr(f, 9)) FROM pg_ls_dir('pg_wal', false, false) f WHERE f ~ '^[0-9A-F]{24}$') AS oldest`

// diagnose returns a word of the report for a replica that is not streaming, or "".
func (m *member) diagnose(ctx context.Context, position int64) string {
	stalled := &m.state.Stall
	if !stalled.needsPrimary(position, boottime.Now()) {
		return stalled.Finding
	}

	wal, err := queryPrimary(ctx, m.Call, primaryLimit, primaryWAL)
	var start int64
	if err == nil {
		start, err = segmentStart(wal["oldest"], wal.number("segment_size"))
	}
	if err != nil {
		m.Say("cannot ask the primary why this replica is not streaming: %v", err)
		return ""
	}

	archive, err := manager.ReadText(m.Path("restore_command"))
	m.Tolerate(err, "cannot use the archive")
	switch decideStalled(position, start, archive != "" && !manager.Exists(m.Path(timelineFile))) {
	case renewSlot:
		if m.followsPrimary() {
			m.Tolerate(m.maintainSlots(ctx), "cannot update the replication slots")
		}
	case tryArchive:
		m.Tolerate(m.Store(timelineFile, wal["timeline"]), "cannot use the archive")
	case reportBroken:
		stalled.Finding = walRemoved
	}
	return stalled.Finding
}

// segmentStart returns the position of a WAL segment, given its name without the timeline.
func segmentStart(name string, size int64) (int64, error) {
	number, err := strconv.ParseInt(name, 16, 64)
	const lowHalf = 1<<32 - 1
	return number&^lowHalf + number&lowHalf*size, err
}

func (m *member) reportDetached(ctx context.Context, result Row, _ manager.Refusal) error {
	seen := parseReplay(result)
	if !seen.recovering {
		return m.Publish(promotedManually())
	}

	report, applied := m.state.Election.decide(seen, m.state.Receipts, boottime.Now())
	if !applied {
		if _, err := m.query(ctx, releaseReplay); err != nil {
			return describe(err)
		}
	}
	if err := m.Save(); err != nil { // a reported position must never decrease
		return err
	}
	return m.publishStandby(report)
}
