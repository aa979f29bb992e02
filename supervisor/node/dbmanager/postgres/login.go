package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"supd/supervisor/node/dbmanager/manager"
	"supd/supervisor/sys/unixsock"
)

const (
	loginLimit = 5 * time.Second
	// primaryLimit bounds a query to the primary, so that an unreachable one does not delay an election.
	primaryLimit = 2 * time.Second
	// maxMessage bounds a message of the server.
	maxMessage = 16 << 20

	// sessionOptions override the user's defaults. A standby, for example, refuses every serializable transaction.
	sessionOptions = `-c statement_timeout=0 -c lock_timeout=0 -c search_path=pg_catalog -c role=none -c jit=off` +
		` -c idle_session_timeout=0 -c default_transaction_isolation=read\ committed`
	// superuserOptions make the login of a role fail if it is no longer a superuser.
	superuserOptions = sessionOptions + " -c lc_messages=C"

	// useLocalAccount is a file that exists while localAccount is the role whose login has worked last.
	useLocalAccount = "use-local-account"
)

// newConfig returns the settings that all sessions share.
func newConfig(conninfo, options string) (*pgconn.Config, error) {
	config, err := pgconn.ParseConfig(conninfo + " dbname=postgres target_session_attrs=any")
	if err != nil {
		return nil, err
	}

	config.RuntimeParams = map[string]string{"application_name": "supd", "options": options}
	config.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		frontend := pgproto3.NewFrontend(r, w)
		frontend.SetMaxBodyLen(maxMessage)
		return frontend
	}
	return config, nil
}

// localConfig returns the settings that all sessions with this member's server share. The driver reads several files for them.
var localConfig = sync.OnceValues(func() (*pgconn.Config, error) {
	return newConfig("host=/ port=1 user=supd password=none sslmode=disable sslcertmode=disable channel_binding=disable require_auth=''", superuserOptions)
})

// connectIn opens a session with a value for the parameter replication.
func connectIn(ctx context.Context, config *pgconn.Config, replication string) (*session, error) {
	config = config.Copy()
	config.RuntimeParams["replication"] = replication
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	return &session{conn: conn, prepared: map[string]string{}}, nil
}

// connect opens a session. If the server rejects it, connect tries a WAL sender, which can run SQL but does not count toward
// max_connections.
func connect(ctx context.Context, config *pgconn.Config) (*session, error) {
	s, err := connectIn(ctx, config, "false")
	if availabilityOf(err) != refused {
		return s, err
	}

	s, senderErr := connectIn(ctx, config, "database")
	if senderErr != nil {
		return nil, err
	}
	s.refusal = refusalOf(err)
	return s, nil
}

// connectAs connects to this member's server.
func (m *member) connectAs(ctx context.Context, user, database string) (*session, error) {
	lock, err := m.readLock()
	if err != nil {
		return nil, err
	}
	shared, err := localConfig()
	if err != nil {
		return nil, err
	}

	config := shared.Copy()
	config.User, config.Database, config.ConnectTimeout = user, database, loginLimit
	config.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) { return unixsock.Dial(ctx, lock.socket) }
	if config.Password, err = m.Env.Secret("POSTGRES_PASSWORD"); err != nil {
		return nil, err
	}

	s, err := connect(ctx, config)
	switch {
	case err == nil && s.refusal.Word == "" && database == "postgres":
		m.kept.noteLogin()
	case err != nil && serverError(err) == nil && ctx.Err() == nil:
		err = cmp.Or(readEarlyError(ctx, lock.socket), asRefusal(err))
	}
	return s, err
}

// asRefusal counts a failed login as a refusal if the connection has not failed. The server then demands an authentication that
// the driver cannot provide.
func asRefusal(err error) error {
	_, isNetwork := errors.AsType[net.Error](err)
	if isNetwork || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, fs.ErrNotExist) || pgconn.Timeout(err) {
		return err
	}
	return &pgconn.PgError{Code: invalidAuthorization, Message: err.Error()}
}

// readEarlyError returns the error of a server that cannot start a process, or nil. That error precedes the client's first
// message, and has an old format without a code.
func readEarlyError(ctx context.Context, socket string) error {
	conn, err := unixsock.Dial(ctx, socket)
	if err != nil {
		return nil
	}
	defer conn.Close()

	conn.SetReadDeadline(time.Now().Add(time.Second))
	text, _ := io.ReadAll(io.LimitReader(conn, 1024)) // a working server stays silent until the deadline
	message, isError := strings.CutPrefix(string(text), "E")
	if !isError {
		return nil
	}
	return &pgconn.PgError{Message: strings.TrimRight(message, "\n\x00")}
}

func (m *member) superuser() (string, error) {
	user, err := m.Env.Secret("POSTGRES_USER")
	return cmp.Or(user, "postgres"), err
}

// connectAsUsual uses the role whose login has worked last, so that the server does not log a failure each second.
func (m *member) connectAsUsual(ctx context.Context) (*session, error) {
	user, err := m.superuser()
	if err != nil {
		return nil, err
	}
	return m.connectAs(ctx, UsualRole(m.RunDir, user), "postgres")
}

// LocalAccount is the superuser that a set with failover has for supd.
const LocalAccount = localAccount

// UsualRole returns LocalAccount if that is the role whose login has worked last, and otherwise the user's superuser.
func UsualRole(runDir, superuser string) string {
	if manager.Exists(filepath.Join(runDir, useLocalAccount)) {
		return LocalAccount
	}
	return superuser
}

// login opens a new session. Whatever the reason for a refusal, it tries the other role and template1.
func (m *member) login(ctx context.Context) (*session, error) {
	s, err := m.connectAsUsual(ctx)
	if m.availability(err) != refused {
		return s, err
	}

	if s := m.chooseUser(ctx, "postgres"); s != nil {
		return s, nil
	}
	if s := m.chooseUser(ctx, "template1"); s != nil {
		s.refusal = refusalOf(err)
		return s, nil
	}
	return nil, err
}

// chooseUser returns the session of a role that can log in, or nil.
func (m *member) chooseUser(ctx context.Context, database string) *session {
	user, err := m.superuser()
	if err != nil {
		return nil
	}
	if s, err := m.connectAs(ctx, user, database); err == nil {
		m.Tolerate(manager.Remove(m.Path(useLocalAccount)), "cannot record the role that can log in")
		return s
	}

	var patience time.Duration
	if m.admitLocalAccount(user) {
		patience = time.Second // for the reload
	}
	var s *session
	found, _ := manager.Retry(ctx, patience, func(ctx context.Context) (bool, error) { // the caller reports the first refusal
		s, err = m.connectAs(ctx, localAccount, database)
		return err == nil, nil
	})
	if found {
		m.Tolerate(manager.Touch(m.Path(useLocalAccount)), "cannot record the role that can log in")
	}
	return s
}

// availability is availabilityOf, except that a server that shuts down is down, whatever it answers.
func (m *member) availability(err error) availability {
	if err == nil {
		return available
	}
	if lock, lockErr := m.readLock(); lockErr != nil || lock.stopping {
		return down
	}
	return availabilityOf(err)
}

// ready opens a new session, because a kept session would hide a server that accepts no new ones.
func (m *member) ready(ctx context.Context) error {
	// DROP DATABASE blocks new logins while it waits for the kept session.
	const slowLogin = 500 * time.Millisecond
	stop := time.AfterFunc(slowLogin, m.kept.drop).Stop
	s, err := m.connectAsUsual(ctx)
	stop()

	if err != nil || s.refusal.Word != "" {
		m.kept.drop()
	}
	if err == nil {
		_, err = s.run(ctx, "SELECT 1")
		s.close()
	}

	if state := m.availability(err); state != available && state != refused {
		return describe(err)
	}
	return m.disk.Probe(ctx, m.data)
}

// describe shortens the error of a login to the server's answer, if there is one.
func describe(err error) error {
	if answer := serverError(err); answer != nil {
		return errors.New(messageOf(answer))
	}
	if networkErr, ok := errors.AsType[*net.OpError](err); ok {
		return fmt.Errorf("cannot reach the server: %w", networkErr)
	}
	return err
}

// primaryConfig returns the settings with which this member reaches the primary.
func primaryConfig(call *manager.Call) (*pgconn.Config, error) {
	ip, port := call.Primary()
	if ip == "" {
		return nil, errors.New("the set has no primary")
	}
	return memberConfig(call, ip, port)
}

// memberConfig returns the settings for a member that is or may become the primary.
func memberConfig(call *manager.Call, ip, port string) (*pgconn.Config, error) {
	conninfo := "host=" + quoteConninfo(ip) + " port=" + quoteConninfo(port) + " password=none user=" + manager.Account
	if call.RequiresTLS() {
		conninfo += " sslmode=verify-full sslcertmode=disable sslrootcert=" + quoteConninfo(call.CAFile())
	}
	config, err := newConfig(conninfo, sessionOptions)
	if err != nil && !call.RequiresTLS() { // like libpq, this ignores variables that name a missing certificate
		config, err = newConfig(conninfo+" sslcertmode=disable sslrootcert=''", sessionOptions)
	}
	if err != nil {
		return nil, err
	}

	if call.RequiresTLS() {
		config.TLSConfig.ServerName = primaryName(call.Env)
	}
	config.Password, err = call.Password()
	return config, err
}

func quoteConninfo(value string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(value) + "'"
}

func primaryName(env manager.Env) string { return "primary." + env.Get("SUP_SERVICE_FQDN") }

func connectToPrimary(ctx context.Context, call *manager.Call) (*session, error) {
	config, err := primaryConfig(call)
	if err != nil {
		return nil, err
	}
	return connect(ctx, config)
}

// queryPrimary runs statements on the primary, for at most that long.
func queryPrimary(ctx context.Context, call *manager.Call, limit time.Duration, statements string) (row, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	s, err := connectToPrimary(ctx, call)
	if err != nil {
		return nil, describe(err)
	}
	defer s.close()
	return s.run(ctx, statements)
}
