package mariadb

import (
	"context"
	"errors"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/boottime"
)

// The server accepts an acknowledgement from any client, so the gate refuses the connections of other replicas. read_only is only a
// last resort, because it makes commits fail instead of wait, and cannot be set behind a waiting commit.

// closedGate precedes the user's init_connect. The server skips it for accounts with CONNECTION ADMIN or SUPER, which include the
// members' accounts.
const closedGate = "IF EXISTS (SELECT 1 FROM information_schema.USER_PRIVILEGES WHERE privilege_type = 'REPLICATION SLAVE'" +
	" AND REPLACE(grantee, CHAR(39), '') = CURRENT_USER()) THEN SIGNAL SQLSTATE '08004'" +
	" SET MESSAGE_TEXT = 'supd admits no other replica until a member acknowledges the commits'; END IF;"

// ownInitConnect returns the SQL expression for the user's part of that setting.
func ownInitConnect() string {
	return "REPLACE(IFNULL(@@global.init_connect, ''), " + literal(closedGate) + ", '')"
}

// writeGateState records what supd has changed in the server.
type writeGateState struct {
	// Closing precedes the statement, whose result may stay unknown. Closed follows it.
	Closing  bool `json:"closing"`
	Closed   bool `json:"closed"`
	ReadOnly bool `json:"readOnly"`
}

// tend keeps the session connected, and checks the gate while the status command does not. A closed gate must open without supd,
// and a parked link must start.
func (m *member) tend(ctx context.Context) error {
	if _, err := m.ask(ctx, "DO 0"); err != nil {
		return nil // the server is starting or refuses sessions, which the probes report
	}
	role, err := m.Role()
	if role == manager.Replica && m.server.ParkedAt != 0 {
		l, err := m.readLink(ctx)
		if err == nil {
			_, err = m.unparkLink(ctx, l)
		}
		return err
	}
	if err != nil || role != manager.Primary {
		return err
	}
	_, _, err = m.checkGate(ctx)
	return errors.Join(err, m.retireClosedLog(ctx))
}

// checkGate also returns what it has observed.
func (m *member) checkGate(ctx context.Context) (active sessions, members replicaCount, err error) {
	if active, err = m.readSessions(ctx); err != nil {
		return active, members, err
	}
	if members, err = m.countReplicas(ctx, &active); err != nil {
		return active, members, err
	}
	return active, members, m.adjustGate(ctx, active, members)
}

func (m *member) adjustGate(ctx context.Context, active sessions, members replicaCount) error {
	m.adoptReadOnlyStart()
	waits, err := m.waitsForReplicas()
	if err != nil {
		return err
	}
	if !waits {
		return m.openGate(ctx)
	}
	outsiders, err := m.findOutsiders(ctx, active, members)
	if err != nil {
		return err
	}
	m.NameOutsiders(outsiders...)

	isStalled := m.server.WaitingCommit.Lasted(active.waitingCommit, boottime.Now(), stalledAfter)
	keepUp := members.answer() && !isStalled
	if keepUp && m.server.Gate.Closing && len(outsiders) > 0 { // the other replica may have ended the stall
		if keepUp, err = m.memberHasEverything(ctx); err != nil {
			return err
		}
	}

	if m.GateMayOpen(keepUp) {
		return m.openGate(ctx)
	}
	if err := m.closeGate(ctx); err != nil || len(outsiders) == 0 || isStalled {
		return err
	}
	return m.refuseWrites(ctx)
}

// findOutsiders returns the hosts of the clients outside the set that may be acknowledging commits. MariaDB shows only the number of
// semi-synchronous clients.
func (m *member) findOutsiders(ctx context.Context, active sessions, members replicaCount) ([]string, error) {
	ids, hosts := suspects(active.dumps, members, m.Replicas)
	if ids == "" {
		return nil, nil
	}

	// A member can connect or disconnect between two statements.
	own := " FROM information_schema.PROCESSLIST WHERE " + isOneOf(m.Admission.All(manager.Account)) + " AND command IN ('" + dumpCommand + "', 'Killed')"
	counts, err := m.query(ctx, "SELECT COUNT(*) AS earlier"+own, counters("rpl_semi_sync_master_clients"), "SELECT COUNT(*) AS later"+own)
	if err != nil {
		return nil, err
	}

	now, sighting := boottime.Now(), &m.server.Outsiders
	if counts.number("rpl_semi_sync_master_clients") > members.mayAcknowledge(max(counts.number("earlier"), counts.number("later"))) {
		*sighting = manager.Timer{Since: now, Value: ids}
	}

	// A member that rejoins acknowledges nothing, so its connection briefly hides one of the others.
	if sighting.Value != ids || now-sighting.Since >= time.Minute {
		return nil, nil
	}
	return hosts, nil
}

func (m *member) closeGate(ctx context.Context) error {
	gate := &m.server.Gate
	if gate.Closed {
		return nil
	}

	gate.Closing = true
	m.TrySave()
	err := m.run(ctx, "SET GLOBAL init_connect = CONCAT("+literal(closedGate)+", "+ownInitConnect()+")")
	gate.Closed = err == nil
	return err
}

// refuseWrites makes the server read-only, because another replica is connected although the gate is closed.
func (m *member) refuseWrites(ctx context.Context) error {
	variables, err := m.query(ctx, "SELECT @@global.read_only AS read_only")
	if err != nil || isOn(variables["read_only"]) {
		return err
	}

	m.Say("refusing writes, because only a replica outside the set acknowledges them")
	m.server.Gate.ReadOnly = true
	m.TrySave()
	m.Tolerate(m.run(ctx, "SET STATEMENT lock_wait_timeout = 1 FOR SET GLOBAL read_only = 1"), "the next check tries again")
	return nil
}

func (m *member) openGate(ctx context.Context) error {
	if !m.server.Gate.Closing {
		return nil
	}
	m.server.Gate.Closed = false
	m.TrySave()

	statements := []string{"SET GLOBAL init_connect = " + ownInitConnect()}
	if m.server.Gate.ReadOnly {
		statements = append(statements, "SET GLOBAL read_only = 0")
	}
	if err := m.run(ctx, statements...); err != nil {
		return err
	}
	m.server.Gate = writeGateState{}
	return manager.Remove(m.Path(deadlockedFile))
}
