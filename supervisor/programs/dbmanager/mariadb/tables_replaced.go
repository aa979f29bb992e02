package mariadb

import (
	"fmt"
	"path/filepath"
	"slices"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/xslices"
)

// An import after a rehearsal, as with myloader -o, drops each table and creates it again. Without the binary log, the replicas keep
// the rehearsal's rows under the same names. A replica applies a logged statement after the primary, so its table is never the older one.
// If it is, the primary's table has bypassed the log.

// newestTablesQuery lists the InnoDB tables that were created last, and opens none. InnoDB has the names of the files, and lists
// partitions and full-text indexes separately.
var newestTablesQuery = fmt.Sprintf(`SELECT db, name FROM (SELECT table_id,
    CONVERT(CONVERT(BINARY SUBSTRING_INDEX(name, '/', 1) USING filename) USING utf8mb4) AS db,
    CONVERT(CONVERT(BINARY SUBSTRING_INDEX(SUBSTRING_INDEX(name, '/', -1), '#', 1) USING filename) USING utf8mb4) AS name
  FROM information_schema.INNODB_SYS_TABLES WHERE name LIKE '%%/%%' AND name NOT RLIKE BINARY '/(FTS_|#)') tables
  WHERE db NOT RLIKE %s GROUP BY db, name ORDER BY MAX(table_id) DESC LIMIT %d`, foreignDatabases, mostSuspects)

// predates reports whether a replica's table is older than the primary's. Each server measures the age by its own clock, so the clocks
// need not agree. The margin covers the time between the two queries.
func (s stamp) predates(primary stamp) bool {
	const marginSeconds = 10
	return primary.created != 0 && s.age > primary.age+marginSeconds
}

// findReplaced returns those of the primary's newest tables of which the replica has an older one.
func (m *member) findReplaced(primary, replica *connection) ([]object, error) {
	var newest []object
	err := primary.each(newestTablesQuery, func(r row) { newest = append(newest, objectOf(r)) })
	if errorNumber(err) == lacksPrivilege { // an earlier version of supd has started the primary
		return nil, nil
	} else if err != nil {
		return nil, err
	}

	own, err := readStamps(replica, newest)
	if err != nil {
		return nil, err
	}
	theirs, err := readStamps(primary, newest)
	if err != nil {
		return nil, err
	}
	var server row
	if err := primary.each("SELECT @@server_id AS id, UNIX_TIMESTAMP() AS now", func(r row) { server = r }); err != nil {
		return nil, err
	}

	var replaced []object
	err = m.updateTableHistory(func(history *tableHistory) {
		history.follow(server["id"], server.number("now"))
		replaced = xslices.Filter(newest, func(o object) bool { return own[o].predates(theirs[o]) && history.admit(theirs[o].created) })
	})
	return replaced, err
}

// tableHistory tells which of the primary's tables it has created as the primary. Any other table proves nothing, because that member may
// have copied or applied it as a replica, later than this one. All times are Unix times of the primary's clock.
type tableHistory struct {
	// ServerID identifies the primary, and changes at each start by supd. Since is the time of the first comparison with it.
	ServerID string `json:"serverId"`
	Since    int64  `json:"since"`
	// Suspects has the creation times of the latest suspects, so that they count again when their member gets the role back.
	Suspects []int64 `json:"suspects"`
}

func (h *tableHistory) follow(serverID string, now int64) {
	if h.ServerID != serverID {
		h.ServerID, h.Since = serverID, now
	}
}

// admit reports whether a table with that creation time can be a suspect, and remembers it if so.
func (h *tableHistory) admit(created int64) bool {
	if created >= h.Since {
		h.Suspects = xslices.AppendNew(h.Suspects, created)
		h.Suspects = h.Suspects[max(0, len(h.Suspects)-mostSuspects):]
	}
	return slices.Contains(h.Suspects, created)
}

// updateTableHistory keeps the history in the data directory, so that a warning survives a restart of the replica.
func (m *member) updateTableHistory(update func(*tableHistory)) error {
	data, err := m.DataDir()
	if err != nil {
		return err
	}
	file := filepath.Join(data, ".supd-table-history")
	var history tableHistory
	if err := manager.ReadJSON(file, &history); err != nil {
		return err
	}
	update(&history)
	return manager.WriteJSON(file, history)
}
