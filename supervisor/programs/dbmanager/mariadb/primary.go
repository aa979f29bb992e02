package mariadb

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/boottime"
	"supd/supervisor/sys/xslices"
)

// sessionsQuery has the columns of parseSessions.
const sessionsQuery = `SELECT id, user, host, command, state, time, query_id, IFNULL(info, '') LIKE 'SELECT%' AS is_select
  FROM information_schema.PROCESSLIST WHERE command = '` + dumpCommand + `' OR state LIKE 'Waiting for %' OR user = '` + manager.Account + `'`

func (m *member) readSessions(ctx context.Context) (sessions, error) {
	rows, err := m.rows(ctx, sessionsQuery)
	return parseSessions(rows, m.Admission.All(manager.Account)), err
}

func (m *member) loggedGTIDs(ctx context.Context) (string, error) {
	columns, err := m.query(ctx, "SELECT @@gtid_binlog_pos AS logged")
	return columns["logged"], err
}

// describePrimary takes the variables from before the repairs of this command.
func (m *member) describePrimary(ctx context.Context, variables row) (manager.Report, error) {
	if hasTimedOut(variables) { // commits have stopped waiting, and a longer timeout alone does not change that
		m.NoteWeakened("rpl_semi_sync_master_timeout")
		if err := m.run(ctx, "SET GLOBAL rpl_semi_sync_master_enabled = 0", "SET GLOBAL rpl_semi_sync_master_enabled = 1"); err != nil {
			return nil, err
		}
	}
	gtids, err := m.loggedGTIDs(ctx)
	if err != nil {
		return nil, err
	}
	m.keepAhead(ctx, position(gtids))

	supdRefusesWrites := m.server.Gate.ReadOnly || m.followsDeadlock()
	seen := primaryFacts{position: position(gtids), readOnly: refusesWrites(variables) && !supdRefusesWrites}
	if seen.waits, err = m.waitsForReplicas(); err != nil {
		return nil, err
	}
	active, members, err := m.checkGate(ctx)
	if err != nil {
		return nil, err
	}
	if seen.replicas, err = m.helpCommits(ctx, active.waitingCommit, members.streaming); err != nil {
		return nil, err
	}
	if err := m.endDeadlock(active, members); err != nil {
		return nil, err
	}
	lacksMember := members.streaming < len(strings.Fields(m.Env.Get("SUP_MEMBER_ORDINALS")))-1
	if err := m.makeRoom(ctx, variables, lacksMember || (seen.waits && seen.replicas == 0)); err != nil {
		return nil, err
	}

	seen.gateIsReadOnly = m.server.Gate.ReadOnly
	if seen.locked, err = m.isLockedForLong(ctx, active); err != nil {
		return nil, err
	}
	seen.diskFull = active.awaitsSpace // MariaDB retries only once a minute, even if space has been freed
	return seen.report(), errors.Join(m.testSilentReplicas(ctx, seen.position), m.retireClosedLog(ctx))
}

// countReplicas also ends the connections of unreachable replicas. MariaDB keeps those until TCP times out, and their entries in
// SHOW SLAVE HOSTS would vouch for another client. A replica abandons such a connection after five seconds anyway.
func (m *member) countReplicas(ctx context.Context, active *sessions) (replicaCount, error) {
	ip, port := m.Env.Get("SUP_IP"), number(m.Env.Get("SUP_PORT_MYSQL"))
	table, err := readSockets(active.dumps, ip, port)
	if err != nil {
		return replicaCount{}, err
	}
	links := classifyDumps(active.dumps, table, ip, port)

	for _, id := range links.dead {
		if err := m.endConnections(ctx, time.Second, id); err != nil {
			m.Say("cannot end the connection %s of an unreachable replica: %v", id, err)
			continue
		}
		active.dumps = slices.DeleteFunc(active.dumps, func(d dump) bool { return d.id == id })
	}

	var hosts []row
	if m.Replicas.Known {
		hosts, err = m.rows(ctx, "SHOW SLAVE HOSTS")
	}
	return countMembers(links, hosts, m.Replicas), err
}

// readSockets returns the kernel's tables of TCP sockets that the connections need. Even an empty table takes milliseconds to read.
func readSockets(dumps []dump, ip string, port int64) (table string, _ error) {
	for _, file := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		if hasAllSockets(dumps, table, ip, port) {
			break
		}
		content, err := os.ReadFile(file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
		table += string(content)
	}
	return table, nil
}

// endConnections ends connections of replicas, and waits until they are gone. It ignores the result of each KILL, which fails if
// its connection has just ended.
func (m *member) endConnections(ctx context.Context, limit time.Duration, ids ...string) error {
	if _, err := m.ask(ctx, xslices.Map(ids, func(id string) string { return "KILL " + id })...); err != nil {
		return err
	}
	return manager.Await(ctx, limit, "replicas to disconnect", func(ctx context.Context) (bool, error) {
		rows, err := m.rows(ctx, "SELECT 1 FROM information_schema.PROCESSLIST WHERE id IN ("+strings.Join(ids, ", ")+")")
		return len(rows) == 0, err
	})
}

// memberHasEverything reports whether a member that acknowledges commits has applied exactly the primary's transactions. It asks
// all replicas at once, and does not wait for slow ones.
func (m *member) memberHasEverything(ctx context.Context) (bool, error) {
	gtids, err := m.loggedGTIDs(ctx)
	if err != nil {
		return false, err
	}
	hosts, err := m.rows(ctx, "SHOW SLAVE HOSTS")
	if err != nil {
		return false, err
	}

	var asking sync.WaitGroup
	var found atomic.Bool
	for _, host := range hosts {
		if m.Replicas.Known && !slices.Contains(m.Replicas.IPs, host["Host"]) {
			continue
		}
		asking.Go(func() {
			rows, err := m.queryMember(ctx, 2*time.Second, host["Host"], host["Port"], hasAppliedQuery(gtids))
			if err == nil && len(rows) == 1 && rows[0].is("has_all") { // a member that does not answer proves nothing
				found.Store(true)
			}
		})
	}
	asking.Wait()
	return found.Load(), nil
}

// helpCommits ends the wait of a commit whose acknowledgement was lost with a connection. With GTIDs, a replica that reconnects does
// not acknowledge what it already has, so that commit would block all later ones forever. It returns the number of replicas that count.
func (m *member) helpCommits(ctx context.Context, waitingCommit string, replicas int) (int, error) {
	waited := func(span time.Duration) bool {
		return m.server.WaitingCommit.Lasted(waitingCommit, boottime.Now(), span)
	}

	if waited(releaseAfter) && replicas != 0 {
		if applied, err := m.memberHasEverything(ctx); err != nil {
			return 0, err
		} else if applied {
			m.Say("completing a commit that a replica has applied, but whose acknowledgement was lost")
			m.Tolerate(m.run(ctx, "KILL QUERY ID "+waitingCommit), "the commit had already ended")
		}
	}
	if waited(blockedAfter) {
		return 0, nil
	}
	return replicas, nil
}

// makeRoom raises max_connections on a full primary, for a member that does not stream, and for an administrator.
func (m *member) makeRoom(ctx context.Context, variables row, needsReplica bool) error {
	c := crowding{connected: variables.number("threads_connected"), needsReplica: needsReplica}
	c.allowed, c.hasReserve = variables.number("max_connections"), variables.is("has_reserve")
	if c.allowed == m.server.RaisedConnections { // otherwise, the user has chosen a new value
		c.original = m.server.MaxConnections
	}
	if c.connected > c.allowed { // no session can follow the one that has the last place
		newest, err := m.query(ctx, "SELECT command = '"+dumpCommand+"' OR id = CONNECTION_ID() AS is_own FROM information_schema.PROCESSLIST ORDER BY id DESC LIMIT 1")
		if err != nil {
			return err
		}
		c.supdIsLast = newest.is("is_own")
	}

	limit := c.limit()
	if limit != c.connectionLimit {
		m.Say("setting max_connections to %d. It is raised only while replicas or an administrator need room", limit.allowed)
		if err := m.run(ctx, limit.statement()); err != nil {
			return err
		}
	}
	m.server.MaxConnections, m.server.RaisedConnections = limit.original, limit.allowed
	return nil
}

// keepAhead makes the primary's position jump forward after RESET MASTER. Otherwise, a replica from before the reset would look
// more recent than one that was copied afterward.
func (m *member) keepAhead(ctx context.Context, current int64) {
	const patience = 2 * time.Second
	highest := m.state.Highest
	if current < highest {
		m.NoteWeakened("gtid_binlog_state")

		// This session writes to the binary log. The statement continues in the server until a replica has acknowledged it.
		err := runOnce(ctx, m.dial(login{user: adminAccount}), patience, fmt.Sprintf("SET gtid_seq_no = %d; FLUSH QUERY CACHE", highest+positionGap))
		m.Tolerate(err, "the position will jump forward when the waiting commits have completed")
	}
	m.state.Highest = current
}

// isLockedForLong reports whether a global lock has been blocking writes for longer than a backup usually holds it.
func (m *member) isLockedForLong(ctx context.Context, active sessions) (locked bool, err error) {
	if locked = active.awaitsLock; !locked {
		locked, err = m.writesAreLocked(ctx)
	}
	return m.server.GlobalLock.Held(locked, boottime.Now(), 2*time.Second), err
}
