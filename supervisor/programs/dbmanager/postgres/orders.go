package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/durable"
)

// assume gives the running server a role.
func (m *member) assume(role manager.Role, conninfo, standbys string) error {
	earlier, err := m.Role()
	if err != nil {
		return err
	}
	if role != earlier {
		m.state.Election = replayWatch{}
	}
	m.state.Stall, m.server.Recovering = stall{}, manager.Timer{}
	m.server.CopiesChecked = manager.Timer{}
	if err := errors.Join(m.Save(), manager.Remove(m.Path(timelineFile))); err != nil {
		return err
	}

	if err := m.Store(roleConf, roleSettings(role, conninfo, standbys)...); err != nil {
		return err
	}
	if err := os.WriteFile(m.Path(gateConf), nil, 0o600); err != nil {
		return err
	}
	if err := m.saveLogicalRole(role, conninfo, standbys); err != nil {
		return err
	}
	if err := m.SetRole(role); err != nil {
		return err
	}
	return m.reload()
}

// expect waits until the server uses a value that assume has written.
func (m *member) expect(ctx context.Context, role manager.Role, setting, value string) error {
	if err := m.AwaitProgress(ctx, 40*time.Second, "the server to accept connections", m.measureRecovery, m.answers("t", "SELECT true")); err != nil {
		return err
	}

	weakened, err := m.query(ctx, m.weakenedSettings())
	if err != nil {
		return describe(err)
	}
	if err := m.restoreSettings(ctx, role, weakened.sole()); err != nil {
		return err
	}

	what := setting + " to change. If ALTER SYSTEM or an argument sets it, remove that setting"
	return manager.Await(ctx, 10*time.Second, what, m.answers(value, "SHOW "+setting))
}

// markReplica creates replicaMark.
func (m *member) markReplica(ctx context.Context) error {
	if m.has(replicaMark) || m.has(promotedMark) {
		return nil
	}

	if !m.has("backup_label") {
		state, err := m.tools().Control(ctx, "Database cluster state")
		if err != nil || !isStandbyState(state[0]) { // the recovery of a former primary has only just begun
			return err
		}
	}
	return manager.Mark(m.dataPath(replicaMark))
}

// removeMarks removes files from the data directory, and waits for the disk.
func (m *member) removeMarks(names ...string) error {
	for _, name := range names {
		if !m.has(name) {
			continue
		}
		if err := errors.Join(manager.Remove(m.dataPath(name)), durable.SyncDir(m.data)); err != nil {
			return err
		}
	}
	return nil
}

func (m *member) forgetBackup() error { return m.removeMarks("recovery.signal", restoringMark) }

// discardUnlogged removes the links with which the entry point has preserved a former primary's unlogged tables.
func (m *member) discardUnlogged() error {
	err := m.removeMarks("supd-unlogged")
	for _, databases := range []string{"base/[0-9]*", "pg_tblspc/*/PG_*/[0-9]*"} {
		if err != nil {
			break
		}
		var links []string
		links, err = m.glob(databases + "/pgsql_tmp.supd")
		for _, dir := range links {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	return err
}

// glob returns the paths in the data directory that match a pattern.
func (m *member) glob(pattern string) ([]string, error) { return globIn(m.data, pattern) }

func globIn(dir, pattern string) ([]string, error) {
	quoted := strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(dir)
	return filepath.Glob(quoted + "/" + pattern)
}

// conninfo returns the value of primary_conninfo.
func (m *member) conninfo() string {
	ip, port := m.Primary()
	version := primaryVersion(m.Call)
	text := fmt.Sprintf("host=%s port=%s user=%s passfile=%s connect_timeout=3 hostaddr=%[1]s ", ip, port, manager.Account, m.Path("pgpass"))
	text += strings.Join(receiverParameters(m.Env).assignments(version), " ")

	// Without these options, libpq uses TLS if the primary offers it. It would fail on a home directory that it cannot search
	// for a client certificate, so sslcert names a file that does not exist.
	if m.RequiresTLS() {
		certificates := strings.ReplaceAll(m.Env.Get("SUP_TLS_DIR"), " ", `\ `)
		text += fmt.Sprintf(" host=%s sslmode=verify-full sslrootcert=%s/ca.crt sslcert=%s", primaryName(m.Env), certificates, m.Path("no-certificate"))
	}
	return text + " dbname=postgres application_name=" + m.Identity(standbyName) + " options=" + quoteConninfo(receiverSettings.options(version))
}

// followsPrimary is false if the variables name a primary that the replica does not follow yet.
func (m *member) followsPrimary() bool {
	ip, port := m.Primary()
	settings, err := manager.ReadText(m.Path(roleConf))
	m.Tolerate(err, "cannot read the address of the primary")
	return strings.Contains(settings, "'host="+ip+" port="+port+" ")
}

func (m *member) follow(ctx context.Context) error {
	if role, err := m.Role(); err != nil {
		return err
	} else if role == manager.Primary {
		return errors.New("cannot follow the primary: this server has been promoted")
	}
	if m.has(promotedMark) { // the primary's WAL would overwrite that of another timeline
		return m.assume(manager.Replica, "", quorum)
	}

	if err := m.markReplica(ctx); err != nil {
		return err
	}
	if err := errors.Join(m.forgetBackup(), m.discardUnlogged()); err != nil {
		return err
	}
	m.state.Receipts.changePrimary()

	if err := m.connectWithCopiedSlot(); err != nil {
		return err
	}
	claimed, err := claimSlot(ctx, m.Call, primaryLimit)
	m.Tolerate(err, "cannot create a replication slot yet, so the replica connects without one")
	if err := m.Store(slotConf, slotSetting(claimed.own)); err != nil {
		return err
	}
	m.server.SlotsChecked = manager.Timer{}

	if err := m.assume(manager.Replica, m.conninfo(), quorum); err != nil {
		return err
	}
	if _, err := m.query(ctx, "SELECT true"); m.availability(err) == starting {
		return nil // status reports the progress of a recovery
	}
	return m.expect(ctx, manager.Replica, "primary_conninfo", m.conninfo())
}

// connectWithCopiedSlot lets a replica that had a slot connect before it claims one, because commits are waiting. A promoted replica
// usually has a copy of that slot. Otherwise the reload after the claim makes the server try again.
func (m *member) connectWithCopiedSlot() error {
	if setting, err := manager.ReadText(m.Path(slotConf)); err != nil || setting != slotSetting(ownSlot(m.Env)) {
		return err
	}
	return m.assume(manager.Replica, m.conninfo(), quorum)
}

func (m *member) detach(ctx context.Context) error {
	if !m.has(standbySignal) {
		return errors.New("cannot detach: this server has been promoted")
	}
	if err := m.assume(manager.Detached, "", quorum); err != nil {
		return err
	}
	if err := m.expect(ctx, manager.Detached, "primary_conninfo", ""); err != nil {
		return err
	}
	if err := m.endSlotSync(ctx); err != nil {
		return err
	}

	// The startup process is the one that stops the receiver, so it must not wait for a query.
	var seen replayFacts
	receiverExited := func(ctx context.Context) (bool, error) {
		_, releaseErr := m.query(ctx, releaseReplay)
		result, err := m.query(ctx, replayQuery)
		seen = parseReplay(result)
		return releaseErr == nil && err == nil && !seen.receiving, nil
	}
	if err := m.AwaitProgress(ctx, 10*time.Second, "the WAL receiver to exit", m.measureRecovery, receiverExited); err != nil {
		return err
	}

	m.state.Receipts.AtDetach = &seen.flushed
	return m.Save()
}

func (m *member) promote(ctx context.Context) error {
	if err := m.SaveExclusions(); err != nil {
		return err
	}
	standbys := quorumOf(m.Admission)
	if !m.Synchronous() {
		standbys, m.state.Asynchronous = "", true
	}
	if err := m.endRecovery(ctx, standbys); err != nil {
		return err
	}
	if err := m.expect(ctx, manager.Primary, "synchronous_standby_names", standbys); err != nil {
		return err
	}
	if err := m.awaitExclusions(ctx); err != nil {
		return err
	}

	// Commits wait only after the checkpointer has read the setting. Nothing else checks the gate during a long checkpoint.
	if m.Synchronous() && m.state.Asynchronous {
		if err := m.writeCheckpoint(ctx, func() { m.Tolerate(m.tend(ctx), "cannot check the replicas") }); err != nil {
			return err
		}
		m.state.Asynchronous = false
	}

	if m.state.Accounts == nil {
		if err := m.createAccounts(ctx); err != nil {
			return err
		}
	}
	if !m.usesSlotSync() {
		return nil
	}
	_, err := m.holdConsumers(ctx)
	return describe(err)
}

// endRecovery gives the server the role of the primary, and waits until it accepts writes.
func (m *member) endRecovery(ctx context.Context, standbys string) error {
	role, err := m.Role()
	if err != nil {
		return err
	}
	if err := m.removeMarks(replicaMark, promotedMark); err != nil {
		return err
	}
	if m.has(standbySignal) && !m.has("promote") {
		if err := m.reserveTimelines(ctx); err != nil {
			return err
		}
	}

	if role != manager.Primary {
		m.BeginGrace()
	}
	if err := m.assume(manager.Primary, "", standbys); err != nil {
		return err
	}

	// A former primary may accept no connections until it is promoted. An earlier attempt may finish at any moment.
	if m.has(standbySignal) {
		if _, err := m.tools().output(ctx, "pg_ctl", "-s", "-W", "promote"); err != nil && m.has(standbySignal) {
			return err
		}
	}
	promoted := m.answers("f", "SELECT pg_is_in_recovery()")
	if err := m.AwaitProgress(ctx, 50*time.Second, "the promotion to finish", m.measureRecovery, promoted); err != nil {
		return err
	}
	return errors.Join(m.completeTimelines(), m.forgetBackup())
}

// checkpoint shortens the shutdown that follows. The agent runs it, because a hook would change the revision, and would count
// toward the stop timeout.
func (m *member) checkpoint(ctx context.Context) error { return m.writeCheckpoint(ctx, func() {}) }

// writeCheckpoint shows the progress of a checkpoint, and calls meanwhile between two figures.
func (m *member) writeCheckpoint(ctx context.Context, meanwhile func()) error {
	s, err := m.login(ctx)
	if err != nil {
		return describe(err)
	}

	done := make(chan error, 1)
	go func() {
		defer s.Close()
		_, err := s.Run(ctx, "CHECKPOINT")
		done <- err
	}()

	var meter workMeter
	for {
		select {
		case err := <-done:
			return describe(err)
		case <-time.After(workInterval):
			m.ShowProgress(recoveryWork(m.data, &meter))
			meanwhile()
		}
	}
}
