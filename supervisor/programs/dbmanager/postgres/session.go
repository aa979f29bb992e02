package postgres

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/boottime"
)

// Row holds the columns of a result by name. NULL is the empty string.
type Row map[string]string

func (r Row) is(column string) bool { return r[column] == "t" }

// number returns 0 for NULL.
func (r Row) number(column string) int64 {
	n, _ := strconv.ParseInt(r[column], 10, 64) // the server prints every other value of these columns as an integer
	return n
}

// sole returns the value of a result with one column.
func (r Row) sole() string {
	for _, value := range r {
		return value
	}
	return ""
}

// Session is a connection to a server.
type Session struct {
	// Login is zero for a session with another member.
	Login Login
	conn  *pgconn.PgConn
	// refusal is set if the server has refused an ordinary session in the database postgres. This one is a substitute.
	refusal manager.Refusal
	// prepared has the names of the prepared statements by their text.
	prepared map[string]string
	// defaults is the result of defaultsDigest when the session was first kept, and keptAt is when that was.
	defaults string
	keptAt   time.Duration
}

// Rows runs statements in one transaction, and returns the rows of the last one. It uses the simple protocol, which WAL
// senders require.
func (s *Session) Rows(ctx context.Context, statements string) (rows []Row, err error) {
	results := s.conn.Exec(ctx, statements)
	for results.NextResult() {
		rows, _ = readRows(results.ResultReader()) // Close returns the same error
	}
	return rows, results.Close()
}

// Run is Rows for the last row, which is empty if there is none.
func (s *Session) Run(ctx context.Context, statements string) (Row, error) {
	return lastRow(s.Rows(ctx, statements))
}

// runPrepared is Run for one statement that the session repeats. Planning would take longer than the execution.
func (s *Session) runPrepared(ctx context.Context, statement string) (Row, error) {
	if s.refusal.Word != "" {
		return s.Run(ctx, statement)
	}

	name := s.prepared[statement]
	if name == "" {
		name = "supd" + strconv.Itoa(len(s.prepared))
		if _, err := s.conn.Prepare(ctx, name, statement, nil); err != nil {
			return nil, err
		}
		s.prepared[statement] = name
	}
	return lastRow(readRows(s.conn.ExecPrepared(ctx, name, nil, nil, nil)))
}

func readRows(result *pgconn.ResultReader) (rows []Row, err error) {
	for result.NextRow() {
		next := Row{}
		for i, value := range result.Values() {
			next[result.FieldDescriptions()[i].Name] = string(value)
		}
		rows = append(rows, next)
	}
	_, err = result.Close()
	return rows, err
}

func lastRow(rows []Row, err error) (Row, error) {
	if len(rows) == 0 {
		return Row{}, err
	}
	return rows[len(rows)-1], err
}

// defaultsDigest is a query for a value that changes with the settings of roles and databases, which a session reads only at its login.
var defaultsDigest = "SELECT " + digestOf("string_agg(setting::text, ',' ORDER BY setdatabase, setrole)") + " FROM pg_db_role_setting setting"

// isCurrent reports whether the session works, and has the settings that a new one would have. Its first call records them.
func (s *Session) isCurrent(ctx context.Context) bool {
	const maxAge = time.Minute
	digest, err := s.runPrepared(ctx, defaultsDigest)
	if s.keptAt == 0 {
		s.defaults, s.keptAt = digest.sole(), boottime.Now()
	}
	return err == nil && digest.sole() == s.defaults && boottime.Now()-s.keptAt < maxAge
}

// Close ends the session.
func (s *Session) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = s.conn.Close(ctx) // the session has no open transaction, so a failure loses nothing
}

// keptSession holds a session between two commands, because a new one takes much longer for the same query. mayKeep says for how
// long. It is safe for concurrent use.
type keptSession struct {
	mu      sync.Mutex // guards all fields
	session *Session
	facts   keepingFacts
}

// take returns the session for the caller alone, or nil.
func (k *keptSession) take() *Session {
	k.update(func(*keepingFacts) {})
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.session
	k.session = nil
	return s
}

// put keeps or closes a session.
func (k *keptSession) put(s *Session) {
	k.mu.Lock()
	if k.session == nil && k.facts.mayKeep(boottime.Now()) {
		k.session, s = s, nil
	}
	k.mu.Unlock()

	if s != nil {
		s.Close()
	}
}

// update changes the facts, and closes the session if they no longer allow it.
func (k *keptSession) update(change func(*keepingFacts)) {
	var expired *Session
	k.mu.Lock()
	change(&k.facts)
	if !k.facts.mayKeep(boottime.Now()) {
		expired, k.session = k.session, nil
	}
	k.mu.Unlock()

	if expired != nil {
		expired.Close()
	}
}

// vouches reports whether a login has succeeded recently, and the session has completed every query since.
func (k *keptSession) vouches() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.session != nil && boottime.Now()-k.facts.loginAt < loginPeriod
}

func (k *keptSession) noteLogin() { k.update(func(f *keepingFacts) { f.loginAt = boottime.Now() }) }

func (k *keptSession) noteFree(connections int64) {
	k.update(func(f *keepingFacts) { f.hasRoom = connections > spareConnections })
}

// drop makes the next query log in again.
func (k *keptSession) drop() { k.update(func(f *keepingFacts) { f.loginAt = 0 }) }

// query runs statements that change nothing in their session, and are safe to repeat.
func (m *member) query(ctx context.Context, statements string) (Row, error) {
	result, _, err := m.useSession(ctx, func(s *Session) (Row, error) { return s.Run(ctx, statements) })
	return result, err
}

// observe runs the query of a periodic check. It also returns the refusal that a substitute for the session has bypassed.
func (m *member) observe(ctx context.Context, query string) (Row, manager.Refusal, error) {
	return m.useSession(ctx, func(s *Session) (Row, error) { return s.runPrepared(ctx, query) })
}

func (m *member) useSession(ctx context.Context, use func(*Session) (Row, error)) (Row, manager.Refusal, error) {
	if s := m.kept.take(); s != nil {
		if s.isCurrent(ctx) {
			if result, err := use(s); err == nil {
				m.kept.put(s)
				return result, manager.Refusal{}, nil
			}
		}
		s.Close() // a new session decides whether the server has failed
	}

	s, err := m.login(ctx)
	if err != nil {
		return nil, manager.Refusal{}, err
	}
	isReusable := s.refusal.Word == "" && s.isCurrent(ctx)
	result, err := use(s)
	if err != nil || !isReusable {
		s.Close()
		return result, s.refusal, err
	}
	defer m.kept.put(s)
	return result, s.refusal, nil
}

// runAlone runs each of the statements in a transaction of its own, in a new session.
func (m *member) runAlone(ctx context.Context, statements ...string) error {
	s, err := m.login(ctx)
	if err != nil {
		return err
	}
	defer s.Close()

	for _, statement := range statements {
		if _, err := s.Run(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// answers returns a condition that holds if a query has that result. A failure counts as another result.
func (m *member) answers(want, query string) manager.Condition {
	return func(ctx context.Context) (bool, error) {
		result, err := m.query(ctx, query)
		return err == nil && result.sole() == want, nil
	}
}

// serverError returns the server's own part of an error, or nil.
func serverError(err error) *pgconn.PgError {
	answer, _ := errors.AsType[*pgconn.PgError](err)
	return answer
}
