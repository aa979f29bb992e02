package mariadb

import (
	"cmp"
	"context"
	"crypto/tls"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/unixsock"
	"supd/supervisor/sys/xslices"
)

// adminAccount is the local account with which the commands log in, so they do not depend on root's password.
const adminAccount = "supd_admin"

// archiveAccount takes the backups of a set with an archive.
const archiveAccount = "supd_archive"

// sessionSettings override the user's defaults, and keep supd's statements out of the binary log.
const sessionSettings = `SET NAMES utf8mb4, sql_mode = '', sql_log_bin = 0, autocommit = 1, tx_read_only = 0, sql_safe_updates = 0, sql_big_selects = 1, old_passwords = 0,
  sql_select_limit = 18446744073709551615, max_statement_time = 0, lock_wait_timeout = 2, wait_timeout = 86400, group_concat_max_len = 1048576`

// plainSettings override the user's defaults in a session on another member.
const plainSettings = "SET NAMES utf8mb4, sql_mode = '', sql_select_limit = ~0, sql_big_selects = 1"

// result is the outcome of one statement. err is the server's error.
type result struct {
	rows []row
	err  error
}

// reply has a result for each statement of a request.
type reply []result

// columns returns the columns of all results by name, and the first error. Each row of counters counts as a column.
func (r reply) columns() (all row, err error) {
	all = row{}
	for _, result := range r {
		for _, columns := range result.rows {
			if counter, isCounter := columns["Variable_name"]; isCounter {
				all[strings.ToLower(counter)] = columns["Value"]
			} else {
				maps.Copy(all, columns)
			}
		}
		err = cmp.Or(err, result.err)
	}
	return all, err
}

// connection adapts the driver to manager.Conn.
type connection struct {
	conn   sqldriver.Conn
	socket net.Conn
	// busy holds a token while conn is in use.
	busy chan struct{}
}

// Ask runs each statement, even if an earlier one has failed.
func (c *connection) Ask(statements []string) (results reply, _ error) {
	for _, statement := range statements {
		var rows []row
		err := c.each(statement, func(columns row) { rows = append(rows, columns) })
		if err != nil && !leavesSessionOpen(err) {
			return nil, err
		}
		results = append(results, result{rows: rows, err: err})
	}
	return results, nil
}

// each runs one or more statements until one fails, and passes their rows to use.
func (c *connection) each(statements string, use func(row)) error {
	c.busy <- struct{}{}
	defer func() { <-c.busy }()

	rows, err := c.conn.(sqldriver.QueryerContext).QueryContext(context.Background(), statements, nil)
	if err != nil {
		return err
	}
	for more := rows.(sqldriver.RowsNextResultSet); err == nil; {
		if err = readRows(rows, use); err == nil {
			err = more.NextResultSet()
		}
	}

	if errors.Is(err, io.EOF) {
		err = nil
	}
	return cmp.Or(err, rows.Close())
}

func readRows(rows sqldriver.Rows, use func(row)) error {
	names := rows.Columns()
	values := make([]sqldriver.Value, len(names))
	for len(names) > 0 {
		if err := rows.Next(values); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}

		columns := make(row, len(names))
		for i, value := range values {
			switch value := value.(type) {
			case nil:
				columns[names[i]] = ""
			case []byte:
				columns[names[i]] = string(value)
			default:
				columns[names[i]] = fmt.Sprint(value)
			}
		}
		use(columns)
	}
	return nil
}

// Close says goodbye if it can, because the server logs an aborted connection otherwise.
func (c *connection) Close() error {
	select {
	case c.busy <- struct{}{}:
		defer func() { <-c.busy }()
		return c.conn.Close()
	default:
		return c.socket.Close()
	}
}

// login describes a connection. It uses the member's own socket if address is empty.
type login struct {
	user, password string
	address        string
	tls            *tls.Config
	// settings is the first statement, or "".
	settings string
}

func (m *member) connect(ctx context.Context, l login) (*connection, error) {
	c := &connection{busy: make(chan struct{}, 1)}
	config := mysql.NewConfig()
	config.User, config.Passwd = l.user, l.password
	config.TLS, config.AllowFallbackToPlaintext = l.tls, l.tls != nil && l.tls.InsecureSkipVerify
	config.MultiStatements = true
	config.Logger = &mysql.NopLogger{}
	config.DialFunc = func(ctx context.Context, _, _ string) (_ net.Conn, err error) {
		if l.address == "" {
			c.socket, err = unixsock.Dial(ctx, m.Env.Get("MYSQL_UNIX_PORT"))
		} else {
			c.socket, err = new(net.Dialer).DialContext(ctx, "tcp", l.address)
		}
		return c.socket, err
	}

	connector, err := mysql.NewConnector(config)
	if err != nil {
		return nil, err
	}
	if c.conn, err = connector.Connect(ctx); err != nil {
		return nil, err
	}
	if l.settings == "" {
		return c, nil
	}

	defer context.AfterFunc(ctx, func() { c.socket.Close() })()
	if err := c.each(l.settings, func(row) {}); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// dial returns a function that logs in as one of supd's accounts, which share the replication password.
func (m *member) dial(l login) manager.Dial[[]string, reply] {
	return func(ctx context.Context) (manager.Conn[[]string, reply], error) { return m.connectAsSupd(ctx, l) }
}

func (m *member) connectAsSupd(ctx context.Context, l login) (_ *connection, err error) {
	if l.password, err = m.Password(); err != nil {
		return nil, err
	}
	return m.connect(ctx, l)
}

var adminLogin = login{user: adminAccount, settings: sessionSettings}

// ask runs statements in the session. It fails only if the server is silent, or has ended the session and refuses a new one.
func (m *member) ask(ctx context.Context, statements ...string) (reply, error) {
	results, err := m.session.Ask(ctx, m.dial(adminLogin), m.patience, statements)
	if err != nil {
		return nil, fmt.Errorf("cannot query the server: %w", describe(err))
	}
	return results, nil
}

// query is ask for statements that must succeed. It returns the columns of all results.
func (m *member) query(ctx context.Context, statements ...string) (row, error) {
	results, err := m.ask(ctx, statements...)
	if err != nil {
		return nil, err
	}
	columns, err := results.columns()
	return columns, describe(err)
}

func (m *member) run(ctx context.Context, statements ...string) error {
	_, err := m.query(ctx, statements...)
	return err
}

// rows returns the result of one query.
func (m *member) rows(ctx context.Context, query string) ([]row, error) {
	results, err := m.ask(ctx, query)
	if err != nil {
		return nil, err
	}
	return results[0].rows, describe(results[0].err)
}

// runOnce runs statements on a connection of their own.
func runOnce(ctx context.Context, dial manager.Dial[[]string, reply], limit time.Duration, statements ...string) error {
	results, err := manager.AskOnce(ctx, dial, limit, statements)
	if err == nil {
		_, err = results.columns()
	}
	return describe(err)
}

// memberLogin describes a connection to a member over the network.
func (m *member) memberLogin(host, port string) (l login, err error) {
	// Like a replica, a member that does not verify the other one uses TLS if that is offered.
	l = login{user: manager.Account, address: net.JoinHostPort(host, port), tls: &tls.Config{InsecureSkipVerify: true}}
	if m.RequiresTLS() {
		l.tls, err = m.VerifyingTLS(host)
	}
	return l, err
}

// queryMember returns the result of a query on another member, and waits for at most that long.
func (m *member) queryMember(ctx context.Context, limit time.Duration, host, port, query string) ([]row, error) {
	l, err := m.memberLogin(host, port)
	if err != nil {
		return nil, err
	}

	results, err := manager.AskOnce(ctx, m.dial(l), limit, []string{query})
	if err != nil {
		return nil, describe(err)
	}
	return results[0].rows, describe(results[0].err)
}

// queryPrimary is queryMember for a list that a replica copies. The user's defaults do not affect the result.
func (m *member) queryPrimary(ctx context.Context, host, port, query string) ([]row, error) {
	return m.queryMember(ctx, time.Second, host, port, plainSettings+"; "+query)
}

// printColumns is the command with which the scripts query the server. It runs the statements on standard input until one fails,
// and prints the name and the value of each column, each followed by a zero byte.
func (m *member) printColumns(ctx context.Context) error {
	columns, err := m.query(ctx, string(m.Input))
	if err != nil {
		return err
	}

	var output strings.Builder
	for _, name := range slices.Sorted(maps.Keys(columns)) {
		fmt.Fprintf(&output, "%s\x00%s\x00", name, strings.ReplaceAll(columns[name], "\x00", ""))
	}
	_, err = io.WriteString(m.Stdout, output.String())
	return err
}

// counters returns a query for the status variables that match the patterns. reply.columns has their names in lowercase.
//
// A GRANT that waits for a replica keeps the lock on the privileges, which the variable Acl_column_grants needs. Only LIKE lets the
// server skip that variable. A query of information_schema.GLOBAL_STATUS would wait too, and supd could not repair the replica.
func counters(patterns ...string) string {
	return strings.Join(xslices.Map(patterns, func(pattern string) string { return "SHOW GLOBAL STATUS LIKE " + literal(pattern) }), "; ")
}
