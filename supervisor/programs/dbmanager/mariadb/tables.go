package mariadb

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/boottime"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
)

// A session with sql_log_bin = 0 changes the primary without advancing its position, and myloader does that by default. Each replica
// therefore compares the names of its databases and tables with the primary's. tables_replaced.go finds tables that such a session has
// dropped and created again.

const (
	noticeTables = "tables-missing"

	// The pause between two comparisons is tablesInterval, or tablesRest times the duration of the listings if that is longer.
	tablesInterval = 10 * time.Second
	tablesRest     = 100
	tablesLimit    = 5 * time.Minute
	// mostSuspects bounds the tables that one comparison opens.
	mostSuspects = 32
)

// namesQuery only reads directories, because it needs no table's definition. A database has an empty name. The system databases
// depend on the server's version, and the prefix #mysql50# marks a directory that the server has not created.
const namesQuery = `SELECT schema_name AS db, '' AS name FROM information_schema.SCHEMATA WHERE schema_name NOT RLIKE ` + foreignDatabases + `;
  SELECT table_schema AS db, table_name AS name FROM information_schema.TABLES WHERE table_schema NOT RLIKE ` + foreignDatabases

const foreignDatabases = `BINARY '^(mysql|sys|information_schema|performance_schema|#mysql50#.*)$'`

// object is a table, view or sequence, or a database if its name is empty.
type object struct{ db, name string }

func objectOf(r row) object { return object{db: r["db"], name: r["name"]} }

func (o object) String() string { return strings.TrimSuffix(o.db+"."+o.name, ".") }

// comparison is the result of compareTables.
type comparison struct {
	missing []string
	// cost is the duration of the listings.
	cost time.Duration
	err  error
}

// tableCheck runs the comparisons in the background, because a listing of many tables can take longer than a status command may.
type tableCheck struct {
	task manager.Background[comparison]
	due  time.Duration
}

// checkTables keeps the last result while a replica cannot compare. With a replication filter, tables are missing on purpose.
func (m *member) checkTables(ctx context.Context, role manager.Role, l link) error {
	check, now := &m.tables, boottime.Now()
	result, finished := check.task.Result()

	switch {
	case role == manager.Primary:
		return nil
	case finished && result.err != nil && !l.isStreaming(): // the loss of the primary has interrupted the comparison
		return nil
	case finished:
		check.due = now + max(tablesInterval, tablesRest*result.cost)
		if result.err != nil {
			return result.err
		}
		return m.publishTables(ctx, result.missing)
	case now >= check.due && l.isStreaming() && m.IsResident() && !manager.Exists(m.Path(filteredFile)):
		check.task.Start(ctx, tablesLimit, func(ctx context.Context) comparison { return m.compareTables(ctx, l) })
	}
	return nil
}

func (m *member) publishTables(ctx context.Context, missing []string) error {
	return m.UpdateNotices(ctx, func(n manager.Notices) { n.SetList(noticeTables, missing) })
}

// forgetTables drops the comparisons with the previous primary. The new one may lack the same tables, so the warning would be false.
func (m *member) forgetTables(ctx context.Context) {
	m.tables = tableCheck{}
	m.Tolerate(m.publishTables(ctx, nil), "cannot withdraw the warning about missing tables")
}

// compareTables uses sessions of its own, and neither the saved state nor the call's output.
func (m *member) compareTables(ctx context.Context, l link) (result comparison) {
	remote, err := m.memberLogin(l["Master_Host"], l["Master_Port"])
	if err != nil {
		return comparison{err: err}
	}
	remote.settings = plainSettings + ", lock_wait_timeout = 0"

	var servers []*connection
	for _, login := range []login{remote, adminLogin} {
		loginCtx, cancel := context.WithTimeout(ctx, loginLimit)
		c, err := m.connectAsSupd(loginCtx, login)
		cancel()
		if err != nil {
			return comparison{err: describe(err)}
		}
		defer c.Close()
		defer context.AfterFunc(ctx, func() { c.socket.Close() })()
		servers = append(servers, c)
	}
	primary, replica := servers[0], servers[1]

	began := boottime.Now()
	absent, absentErr := findAbsent(primary, replica)
	replaced, replacedErr := m.findReplaced(primary, replica)
	result.cost = boottime.Now() - began

	suspects, err := slices.Concat(absent, replaced), errors.Join(absentErr, replacedErr)
	if err == nil && len(suspects) > 0 {
		result.missing, err = confirmMissing(ctx, primary, replica, suspects)
	}
	result.err = describe(err)
	return result
}

// findAbsent returns some objects that only the primary lists. It keeps hashes of the names, because the manager shares the
// member's memory.
func findAbsent(primary, replica *connection) (suspects []object, err error) {
	seed, own := maphash.MakeSeed(), map[uint64]bool{}
	if err := replica.each(namesQuery, func(r row) { own[maphash.Comparable(seed, objectOf(r))] = true }); err != nil {
		return nil, err
	}
	err = primary.each(namesQuery, func(r row) {
		if o := objectOf(r); !own[maphash.Comparable(seed, o)] && len(suspects) < mostSuspects {
			suspects = append(suspects, o)
		}
	})
	return suspects, err
}

// confirmMissing rules out lag and DDL. An object is missing if the primary has had it, unchanged, from before one of its positions
// until after the replica has applied that position and still lacks the object, or has only its predecessor.
func confirmMissing(ctx context.Context, primary, replica *connection, suspects []object) (missing []string, err error) {
	before, err := readStamps(primary, suspects)
	if err != nil {
		return nil, err
	}
	if !retry.Pause(ctx, 2*time.Second) { // a stamp has whole seconds, and a new database exists just before its event is logged
		return nil, ctx.Err()
	}

	var logged, waited row
	if err := primary.each("SELECT @@gtid_binlog_pos AS gtids", func(r row) { logged = r }); err != nil {
		return nil, err
	}
	if err := replica.each("SELECT MASTER_GTID_WAIT("+literal(logged["gtids"])+", 10) AS result", func(r row) { waited = r }); err != nil {
		return nil, err
	}
	if waited["result"] != "0" {
		return nil, errors.New("this replica is more than ten seconds behind")
	}

	own, ownErr := readStamps(replica, suspects)
	after, afterErr := readStamps(primary, suspects)
	for _, o := range suspects {
		ours, has := own[o]
		isUnchanged := before[o].version != "" && before[o].version == after[o].version
		if isUnchanged && (!has || ours.predates(after[o])) {
			missing = append(missing, o.String())
		}
	}
	return missing, errors.Join(ownErr, afterErr)
}

// stamp describes an object on one server.
type stamp struct {
	// version changes if the object is created again. It is "" while a statement such as CREATE TABLE ... SELECT has the table to itself,
	// and may not have been logged yet.
	version string
	// created is the Unix time at which a table was created or last altered, and age is the number of seconds since then. Both are 0 if
	// that time is unknown.
	created, age int64
}

// readStamps returns a stamp for each object that exists.
func readStamps(server *connection, objects []object) (map[object]stamp, error) {
	// Only InnoDB renews create_time in a rename, and databases and views have none, so the server's counters stand in.
	// Local time would be ambiguous at the end of daylight saving time.
	const prepare = `SET time_zone = '+00:00'; SELECT SUM(variable_value) INTO @removals FROM information_schema.GLOBAL_STATUS
  WHERE variable_name IN ('COM_DROP_DB', 'COM_DROP_VIEW', 'COM_RENAME_TABLE')`

	queries := xslices.Map(objects, func(o object) string {
		if o.name == "" {
			return "SELECT schema_name AS db, '' AS name, @removals AS version FROM information_schema.SCHEMATA WHERE schema_name = " + literal(o.db)
		}
		return fmt.Sprintf(`SELECT table_schema AS db, table_name AS name,
  CASE WHEN engine = 'InnoDB' THEN create_time WHEN table_type = 'VIEW' THEN @removals ELSE CONCAT(create_time, @removals) END AS version,
  UNIX_TIMESTAMP(create_time) AS created, TIMESTAMPDIFF(SECOND, create_time, NOW()) AS age
  FROM information_schema.TABLES WHERE table_schema = %s AND table_name = %s`, literal(o.db), literal(o.name))
	})

	stamps := map[object]stamp{}
	err := server.each(strings.Join(append([]string{prepare}, queries...), "; "), func(r row) {
		stamps[objectOf(r)] = stamp{version: r["version"], created: r.number("created"), age: r.number("age")}
	})
	return stamps, err
}
