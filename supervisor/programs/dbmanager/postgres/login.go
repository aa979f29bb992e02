package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/unixsock"
)

const (
	// primaryLimit bounds a query to the primary, so that an unreachable one does not delay an election.
	primaryLimit = 2 * time.Second
	// oldestReplicatedVersion is the first that can have failover.
	oldestReplicatedVersion = 15
	// maxMessage bounds a message of the server.
	maxMessage = 16 << 20

	// useLocalAccount is a file that exists while localAccount is the role whose login has worked last.
	useLocalAccount = "use-local-account"
)

// hideClientVariables keeps the driver from reading the variables of the user's own clients. Other programs still get all
// variables from the call.
func hideClientVariables() (err error) {
	inherited := inheritedParameters(os.Environ())
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if parameter, isOfLibpq := strings.CutPrefix(name, "PG"); isOfLibpq && !slices.Contains(inherited, strings.ToLower(parameter)) {
			err = errors.Join(err, os.Unsetenv(name))
		}
	}
	return err
}

// newConfig returns the settings that all sessions share.
func newConfig(conninfo string) (*pgconn.Config, error) {
	if err := hideClientVariables(); err != nil {
		return nil, err
	}
	config, err := pgconn.ParseConfig(conninfo + " dbname=postgres")
	if err != nil {
		return nil, err
	}

	config.RuntimeParams = map[string]string{"application_name": "supd"}
	config.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		frontend := pgproto3.NewFrontend(r, w)
		frontend.SetMaxBodyLen(maxMessage)
		return frontend
	}
	return config, nil
}

// localConfig returns the settings that all sessions with this member's server share. The driver reads several files for them.
var localConfig = sync.OnceValues(func() (*pgconn.Config, error) {
	return newConfig("host=/ port=1 user=supd password=none sslmode=disable sslcertmode=disable")
})

// connectIn opens a session with a value for the parameter replication.
func connectIn(ctx context.Context, config *pgconn.Config, replication string) (*Session, error) {
	config = config.Copy()
	config.RuntimeParams["replication"] = replication
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	return &Session{conn: conn, prepared: map[string]string{}}, nil
}

// connect opens a session. If the server rejects it, connect tries a WAL sender, which can run SQL but does not count toward
// max_connections.
func connect(ctx context.Context, config *pgconn.Config) (*Session, error) {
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

// Login says how to reach a server through its Unix socket.
type Login struct {
	SocketDir, User string
	Port, Version   int
	password        string
	purpose         purpose
}

// Open opens a session. The further settings may be nil.
func (l Login) Open(ctx context.Context, database string, further Settings) (*Session, error) {
	shared, err := localConfig()
	if err != nil {
		return nil, err
	}

	socket := l.SocketDir + "/.s.PGSQL." + strconv.Itoa(l.Port)
	config := shared.Copy()
	config.User, config.Password, config.Database, config.ConnectTimeout = l.User, l.password, database, l.purpose.loginLimit
	config.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) { return unixsock.Dial(ctx, socket) }
	config.RuntimeParams["options"] = l.purpose.options(l.Version)
	maps.Copy(config.RuntimeParams, further)

	s, err := connect(ctx, config)
	switch {
	case err == nil:
		s.Login = l
	case serverError(err) == nil && ctx.Err() == nil:
		err = cmp.Or(readEarlyError(ctx, socket), asRefusal(err))
	}
	return s, err
}

// Env returns the variables with which libpq's clients use the login.
func (l Login) Env() []string {
	return []string{
		"PGHOST=" + l.SocketDir, "PGPORT=" + strconv.Itoa(l.Port), "PGUSER=" + l.User, "PGPASSWORD=" + l.password, "PGDATABASE=postgres",
		"PGOPTIONS=" + l.purpose.options(l.Version), "PGCONNECT_TIMEOUT=" + fmt.Sprint(l.purpose.loginLimit.Seconds()),
	}
}

// OpenForArchive opens a session with the server that runs in a data directory.
func OpenForArchive(ctx context.Context, call *manager.Call, data string) (*Session, error) {
	m := &member{Call: call, driver: &driver{}, data: data, purpose: forArchives}
	s, err := m.login(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot query the server: %w", describe(err))
	}
	return s, nil
}

// connectAs connects to this member's server.
func (m *member) connectAs(ctx context.Context, user, database string) (*Session, error) {
	lock, err := m.readLock()
	if err != nil {
		return nil, err
	}
	version, versionErr := ReadVersion(m.data)
	password, passwordErr := m.Env.Secret("POSTGRES_PASSWORD")
	if err := errors.Join(versionErr, passwordErr); err != nil {
		return nil, err
	}

	login := Login{SocketDir: lock.SocketDir, Port: lock.Port, User: user, Version: version, password: password, purpose: m.purpose}
	s, err := login.Open(ctx, database, nil)
	if err == nil && s.refusal.Word == "" && database == "postgres" {
		m.kept.noteLogin()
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
func (m *member) connectAsUsual(ctx context.Context) (*Session, error) {
	user, err := m.superuser()
	if err != nil {
		return nil, err
	}
	if manager.Exists(m.Path(useLocalAccount)) {
		user = localAccount
	}
	return m.connectAs(ctx, user, "postgres")
}

// login opens a new session. Whatever the reason for a refusal, it tries the other role and template1.
func (m *member) login(ctx context.Context) (*Session, error) {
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
func (m *member) chooseUser(ctx context.Context, database string) *Session {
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
	var s *Session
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
	if lock, lockErr := m.readLock(); lockErr != nil || lock.Status == "stopping" {
		return down
	}
	return availabilityOf(err)
}

// isListening is false in any doubt, as on a kernel that does not show where a process sleeps.
func (m *member) isListening() bool {
	lock, err := m.readLock()
	if err != nil || lock.Status != "ready" {
		return false
	}
	function, err := os.ReadFile(fmt.Sprintf("/proc/%d/wchan", lock.PID))
	return err == nil && awaitsConnections(string(function))
}

// ready opens a new session, because a kept session would hide a server that accepts no new ones. A login costs more than all
// other checks, so a server without any sign of trouble gets only one in each loginPeriod.
func (m *member) ready(ctx context.Context) error {
	if m.kept.vouches() && m.isListening() {
		return m.disk.Probe(ctx, m.data)
	}

	// DROP DATABASE blocks new logins while it waits for the kept session.
	const slowLogin = 500 * time.Millisecond
	stop := time.AfterFunc(slowLogin, m.kept.drop).Stop
	s, err := m.connectAsUsual(ctx)
	stop()

	if err != nil || s.refusal.Word != "" {
		m.kept.drop()
	}
	if err == nil {
		_, err = s.Run(ctx, "SELECT 1")
		s.Close()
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
	config, err := newConfig(conninfo)
	if err != nil && !call.RequiresTLS() { // like libpq, this ignores variables that name a missing certificate
		config, err = newConfig(conninfo + " sslcertmode=disable sslrootcert=''")
	}
	if err != nil {
		return nil, err
	}

	if call.RequiresTLS() {
		config.TLSConfig.ServerName = primaryName(call.Env)
	}
	config.RuntimeParams["options"] = baseSettings.options(primaryVersion(call))
	config.Password, err = call.Password()
	return config, err
}

// primaryVersion returns the version that all members have. A stopped member gets it from its rejoin.
func primaryVersion(call *manager.Call) int {
	version, _ := strconv.Atoi(call.Env.Get("PROGRAM_PRIMARY_VERSION")) // an unknown version is 0
	if data, err := call.DataDir(); err == nil {
		version, _ = ReadVersion(data)
	}
	return cmp.Or(version, oldestReplicatedVersion)
}

func quoteConninfo(value string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(value) + "'"
}

func primaryName(env manager.Env) string { return "primary." + env.Get("SUP_SERVICE_FQDN") }

func connectToPrimary(ctx context.Context, call *manager.Call) (*Session, error) {
	config, err := primaryConfig(call)
	if err != nil {
		return nil, err
	}
	return connect(ctx, config)
}

// queryPrimary runs statements on the primary, for at most that long.
func queryPrimary(ctx context.Context, call *manager.Call, limit time.Duration, statements string) (Row, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	s, err := connectToPrimary(ctx, call)
	if err != nil {
		return nil, describe(err)
	}
	defer s.Close()
	return s.Run(ctx, statements)
}
