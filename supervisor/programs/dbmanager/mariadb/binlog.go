package mariadb

import (
	"context"
	"fmt"
	"strconv"
)

// serverID returns the value of server_id, as the entry point computes it.
func (m *member) serverID() string {
	const maxMembers, maxID = 32, 1<<32 - 1
	epoch, ordinal := number(m.Env.Get("SUP_EPOCH")), number(m.Env.Get("SUP_ORDINAL"))
	return strconv.FormatInt((epoch*maxMembers+ordinal%maxMembers)%maxID+1, 10)
}

// readEvents passes the events of the binary log to use, from a position in one file to the end of another.
func (m *member) readEvents(ctx context.Context, from logPosition, lastFile string, use func(event)) error {
	conn, err := m.connectAsSupd(ctx, adminLogin) // the log can be too long for the session
	if err != nil {
		return describe(err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	for _, statement := range eventQueries(from, lastFile) {
		err := conn.each(statement, func(columns row) {
			use(event{kind: columns["Event_type"], serverID: columns["Server_id"], info: columns["Info"]})
		})
		if err != nil {
			return describe(err)
		}
	}
	return nil
}

// checkBinlog repairs a replica's binary log after a maintenance statement or RESET MASTER. It reports whether a local statement has
// changed data. It must follow readReceived.
func (m *member) checkBinlog(ctx context.Context, l link) (written bool, err error) {
	if !l.exists() && m.server.Received == 0 {
		return false, nil
	}

	// The order matters, because replication and users continue between these statements.
	results, err := m.ask(ctx,
		counters("binlog_snapshot_%"), // one statement, so that the file and the position match
		"SELECT @@gtid_slave_pos AS applied",
		"SELECT @@gtid_binlog_state AS logged",
		counters("slaves_running", "binlog_snapshot_file"),
		counters("com_start_slave", "com_start_all_slaves"))
	if err != nil {
		return false, err
	}
	seen, err := parseBinlog(results)
	if err != nil {
		return false, err
	}

	if err := m.checkGaps(ctx, l, seen); err != nil || !l.exists() {
		return false, err
	}

	switch decideBinlog(seen, m.serverID(), m.state.RestartingBinlog) {
	case inspectOwnEvents:
		if harmless, err := m.hasOnlyMaintenance(ctx, seen.end.File); err != nil || !harmless {
			return true, err
		}
		return false, m.restartBinlog(ctx)
	case restartLog:
		return false, m.restartBinlog(ctx)
	case finishRestart:
		return false, m.finishRestart(ctx)
	default:
		m.state.Clean = seen.end
		return false, nil
	}
}

// checkGaps records in the data directory that the replica has skipped transactions.
func (m *member) checkGaps(ctx context.Context, l link, seen binlogFacts) error {
	userStarts := seen.starts - m.server.OwnStarts
	since := m.server.Verified
	if since.From.File == "" {
		since = verifiedLog{From: seen.end, Known: seen.logged}
	}

	gaps := newGapCounter(since.Known, seen.applied, m.serverID())
	if gaps.missing != 0 && mayHaveSkipped(l, seen, userStarts != since.UserStarts) {
		// If a user has purged the log, its transactions count as missing.
		if err := m.readEvents(ctx, since.From, seen.lastFile, gaps.add); err != nil && errorNumber(err) != cannotReadLog {
			return fmt.Errorf("cannot read the binary log: %w", err)
		}
		if gaps.missing > 0 {
			if err := setMark(m.Call, skippedMark); err != nil {
				return err
			}
		}
	}

	m.server.Verified = verifiedLog{UserStarts: userStarts, From: seen.end, Known: seen.logged + "," + seen.applied}
	return nil
}

// hasOnlyMaintenance reports whether this server's own events, from the last clean position to the end of a file, change no data.
func (m *member) hasOnlyMaintenance(ctx context.Context, lastFile string) (bool, error) {
	from := m.state.Clean
	if from.File == "" {
		from = logPosition{File: lastFile, Offset: firstEvent}
	}

	own := ownEvents{serverID: m.serverID()}
	err := m.readEvents(ctx, from, lastFile, own.add)
	if errorNumber(err) != 0 {
		m.Say("cannot inspect a local statement, so it counts as a write: %v", err)
		return false, nil
	}
	return own.areMaintenance(), err
}

// restartBinlog empties the binary log of a replica, and makes it continue from the applied position. That takes a few
// seconds, so the next command may have to finish the work.
func (m *member) restartBinlog(ctx context.Context) error {
	m.Say("restarting the binary log, because a local statement has changed it")
	m.state.RestartingBinlog = true
	if err := m.Save(); err != nil {
		return err
	}

	patient := *m
	patient.patience = orderPatience
	columns, err := patient.query(ctx, "STOP SLAVE SQL_THREAD", "SELECT @@gtid_slave_pos AS applied")
	if err != nil {
		return err
	}

	// The server finishes both statements even if the command is cancelled, and the old log is then gone.
	applied := columns["applied"]
	m.server.Verified.From, m.server.Verified.Known = logPosition{File: firstLog, Offset: firstEvent}, applied
	if err := m.Save(); err != nil {
		return err
	}
	if err := patient.run(ctx, "RESET MASTER; SET GLOBAL gtid_binlog_state = "+literal(applied)); err != nil { // a variable would deadlock the server
		return err
	}
	return patient.finishRestart(ctx)
}

func (m *member) finishRestart(ctx context.Context) error {
	l, err := m.applyBacklog(ctx)
	if err == nil && !l.ioStopped() {
		err = m.startThreads(ctx, sqlThread)
	}
	if err == nil {
		m.state.Clean, m.state.RestartingBinlog = logPosition{}, false
	}
	return err
}
