package mariadb

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/boottime"
	"supd/supervisor/sys/durable"
)

// The functions of this file recover a primary whose binary log has failed.

const (
	// failedLogMark is in the data directory of a primary whose binary log no replica may read again.
	failedLogMark = ".supd-log-failed"
	// yieldingFile has the time on the boot clock until which a restart in place leaves the role to a replica.
	yieldingFile = "yielding"
	// If no replica has taken over after yieldTime, the set probably cannot fail over.
	yieldTime = 2 * time.Minute
)

// mayStart fails while a replica should take over.
func (m *member) mayStart(context.Context) error {
	until, err := manager.ReadText(m.Path(yieldingFile))
	if err != nil || boottime.Now() >= time.Duration(number(until)) {
		return err
	}
	return errors.New("the server has failed to write or sync its binary log, so a replica should take over. Check the disks of this node")
}

// retireClosedLog stops a primary that commits without its log. It shuts the server down only when supd has recorded that no replica
// may take over.
func (m *member) retireClosedLog(ctx context.Context) error {
	const setting = "log_bin"
	if hasFailed, err := m.hasMark(failedLogMark); err != nil || !hasFailed {
		return err
	}

	m.NoteWeakened(setting)
	if m.Env.Get("SUP_RECORDED_WEAKENED") == setting {
		return m.run(ctx, "SHUTDOWN")
	}
	m.Tolerate(m.run(ctx, "SET STATEMENT lock_wait_timeout = 1 FOR SET GLOBAL read_only = 1"), "the next check tries again")
	return nil
}

// replaceLog gives a temporary server an empty log, so that all replicas are rebuilt. The mark keeps the new position, in case
// this is interrupted.
func (m *member) replaceLog(ctx context.Context) error {
	data, err := m.DataDir()
	if err != nil {
		return err
	}
	mark := filepath.Join(data, failedLogMark)
	gtids, err := manager.ReadText(mark)
	if err != nil {
		return err
	}

	if gtids == "" {
		logged, err := m.loggedGTIDs(ctx)
		if err != nil {
			return err
		}
		gtids = beyond(logged, m.serverID())
		if err := manager.WriteText(mark, gtids); err != nil {
			return err
		}
	}

	if err := m.run(ctx, "RESET MASTER", "SET GLOBAL gtid_binlog_state = "+literal(gtids)); err != nil {
		return err
	}
	return errors.Join(manager.Remove(mark, m.Path(yieldingFile)), durable.SyncDir(data))
}
