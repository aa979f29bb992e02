package pgarchive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"supd/supervisor/node/dbmanager/archive"
	"supd/supervisor/node/dbmanager/postgres"
)

const connectTimeout = 10 * time.Second

// login says how to reach a server through its Unix socket.
type login struct {
	socketDir      string
	port           int
	user, password string
	version        int
}

func readVersion(data string) (int, error) {
	text, err := os.ReadFile(filepath.Join(data, "PG_VERSION"))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(text)))
}

func superuser(call *archive.Call) string { return cmp.Or(call.Getenv("POSTGRES_USER"), "postgres") }

// findLogin returns the login of the member's server.
func findLogin(call *archive.Call, data string) (login, error) {
	lock, err := postgres.ReadLockFile(data)
	if err != nil {
		return login{}, errors.New("the server is not running")
	}
	if lock.SocketDir == "" {
		return login{}, errors.New("an archive requires a Unix socket. Remove the setting unix_socket_directories")
	}

	user := postgres.UsualRole(call.RunDir, superuser(call))
	l := login{socketDir: lock.SocketDir, port: lock.Port, user: user, password: call.Getenv("POSTGRES_PASSWORD")}
	l.version, err = readVersion(data)
	return l, err
}

// options returns the settings that override those of the role and the database, in the form of PGOPTIONS.
func (l login) options() string {
	settings := map[string]string{
		"statement_timeout": "0", "lock_timeout": "0", "idle_in_transaction_session_timeout": "0", "role": "none",
		"search_path": "pg_catalog", "default_transaction_read_only": "off", "synchronous_commit": "local",
	}
	if l.version >= 14 {
		settings["idle_session_timeout"] = "0"
	}
	if l.version >= 17 {
		settings["transaction_timeout"] = "0"
		settings["event_triggers"] = "off"
	}

	var words []string
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		words = append(words, "-c", name+"="+settings[name])
	}
	return strings.Join(words, " ")
}

// env returns the variables with which libpq's clients use the login.
func (l login) env() []string {
	return []string{
		"PGHOST=" + l.socketDir, "PGPORT=" + strconv.Itoa(l.port), "PGUSER=" + l.user, "PGPASSWORD=" + l.password, "PGDATABASE=postgres",
		"PGOPTIONS=" + l.options(), "PGCONNECT_TIMEOUT=" + fmt.Sprint(connectTimeout.Seconds()),
	}
}

// session is a connection to a server.
type session struct{ conn *pgconn.PgConn }

func (l login) connect(ctx context.Context, database string) (*session, error) {
	config, err := pgconn.ParseConfig("host=/ sslmode=disable target_session_attrs=any")
	if err != nil {
		return nil, fmt.Errorf("cannot query the server: %w", err)
	}
	config.Host, config.Port, config.Fallbacks = l.socketDir, uint16(l.port), nil
	config.User, config.Password, config.Database = l.user, l.password, database
	config.ConnectTimeout = connectTimeout
	config.RuntimeParams = map[string]string{"options": l.options(), "application_name": "supd-db"}

	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, queryError(err)
	}
	return &session{conn: conn}, nil
}

func queryError(err error) error {
	if refusal, fromServer := errors.AsType[*pgconn.PgError](err); fromServer {
		err = refusal
	}
	return fmt.Errorf("cannot query the server: %w", err)
}

func (s *session) close(ctx context.Context) {
	_ = s.conn.Close(ctx) // the session has no open transaction, so a failure loses nothing
}

// rows runs a statement in a transaction of its own.
func (s *session) rows(ctx context.Context, statement string) (rows [][]string, err error) {
	results, err := s.conn.Exec(ctx, statement).ReadAll()
	if err != nil {
		return nil, queryError(err)
	}
	for _, result := range results {
		for _, values := range result.Rows {
			row := make([]string, len(values))
			for i, value := range values {
				row[i] = string(value)
			}
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// row runs a query that returns one row with that many columns.
func (s *session) row(ctx context.Context, columns int, query string) ([]string, error) {
	rows, err := s.rows(ctx, query)
	if err != nil {
		return nil, err
	}
	if len(rows) != 1 || len(rows[0]) != columns {
		return nil, fmt.Errorf("the server has returned %d rows instead of one with %d columns", len(rows), columns)
	}
	return rows[0], nil
}
