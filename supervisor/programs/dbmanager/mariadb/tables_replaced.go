package mariadb

import (
	"fmt"
	"path/filepath"
	"strings"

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

	since, err := m.comparedSince(primary)
	if err != nil {
		return nil, err
	}
	own, err := readStamps(replica, newest)
	if err != nil {
		return nil, err
	}
	theirs, err := readStamps(primary, newest)
	return xslices.Filter(newest, func(o object) bool { return theirs[o].created >= since && own[o].predates(theirs[o]) }), err
}

// comparedSince returns the time, by the primary's clock, at which this replica has first compared itself with that primary. Older
// tables prove nothing, because the primary may have copied or applied them as a replica, later than this member. The time is in the
// data directory, so that a warning survives a restart of the replica. A member has a new server ID at each start by supd.
func (m *member) comparedSince(primary *connection) (int64, error) {
	var server row
	if err := primary.each("SELECT @@server_id AS id, UNIX_TIMESTAMP() AS now", func(r row) { server = r }); err != nil {
		return 0, err
	}
	data, err := m.DataDir()
	if err != nil {
		return 0, err
	}

	file := filepath.Join(data, ".supd-compared-since")
	saved, err := manager.ReadText(file)
	if since, isSame := strings.CutPrefix(saved, server["id"]+" "); err != nil || isSame {
		return number(since), err
	}
	return server.number("now"), manager.WriteText(file, server["id"]+" "+server["now"])
}
