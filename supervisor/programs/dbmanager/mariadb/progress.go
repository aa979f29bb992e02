package mariadb

import (
	"context"
	"time"

	"supd/supervisor/sys/boottime"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
)

// testWrite writes and syncs the redo log, and then waits for a commit that is stuck in the binary log. It adds nothing to that log,
// because a former primary must be rebuilt if it has an event that it cannot roll back. The row sorts after the database's ID.
const testWrite = `SET lock_wait_timeout = 1, innodb_lock_wait_timeout = 1; START TRANSACTION READ WRITE;
  INSERT INTO mysql.supd_database VALUES (CONCAT('test-', CONNECTION_ID())); ROLLBACK; FLUSH LOCAL ENGINE LOGS; SHOW BINARY LOGS`

// testPatience leaves the limit of a test to the manager.
const testPatience = time.Hour

// receives reports whether a streaming link has had a change or a heartbeat recently. Only a thread that hangs, or one that keeps
// reconnecting to a primary that does, is silent for longer than slave_net_timeout. A full relay log makes it wait for the other thread.
func (m *member) receives(ctx context.Context, l link) (bool, error) {
	const silenceLimit = 7 * time.Second
	var activity string
	if l.isStreaming() {
		columns, err := m.query(ctx, "SHOW ALL SLAVES STATUS")
		if err != nil {
			return false, err
		}
		activity = columns["Slave_received_heartbeats"] + " " + l["Read_Master_Log_Pos"] + " " + l["Exec_Master_Log_Pos"]
	}
	return !m.silence.Lasted(activity, boottime.Now(), silenceLimit) && l.isStreaming(), nil
}

// testSilentPrimary runs on a streaming replica. A server that refuses the write, for example because a backup holds a lock, may
// still be healthy. One whose disk hangs makes it wait.
func (m *member) testSilentPrimary(ctx context.Context, l link) {
	for _, peer := range m.SilentPeers() {
		m.TestPeer(ctx, peer, l.readPosition().Offset, func(ctx context.Context) bool {
			_, err := m.queryMember(ctx, testPatience, l["Master_Host"], l["Master_Port"], testWrite)
			return err == nil || errorNumber(err) != 0
		})
	}
}

// testSilentReplicas runs on the primary, whose server knows only that a replica's connection is open.
func (m *member) testSilentReplicas(ctx context.Context, own int64) error {
	for _, peer := range m.SilentPeers() {
		hosts, err := m.rows(ctx, "SHOW SLAVE HOSTS")
		if err != nil {
			return err
		}

		if host, found := xslices.Find(hosts, func(host row) bool { return host["Host"] == peer.IP }); found {
			m.TestPeer(ctx, peer, 0, func(ctx context.Context) bool { return m.awaitProgress(ctx, host, own) })
		} else {
			m.ReportPeer(peer, false)
		}
	}
	return nil
}

// awaitProgress reports whether a replica has reached a position, or gets closer to it.
func (m *member) awaitProgress(ctx context.Context, host row, target int64) bool {
	for {
		rows, err := m.queryMember(ctx, testPatience, host["Host"], host["Port"], "SELECT @@gtid_slave_pos AS gtids")
		if err != nil || len(rows) != 1 {
			return false
		}
		applied := position(rows[0]["gtids"])
		if applied >= target {
			return true
		}

		target = applied + 1
		if !retry.Pause(ctx, time.Second) {
			return false
		}
	}
}
