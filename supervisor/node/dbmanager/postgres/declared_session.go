package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"strings"
	"time"

	"supd/supervisor/node/dbmanager/manager"
	"supd/supervisor/sys/unixsock"
)

// startLimit is how long Configure waits for a server that accepts no sessions yet. The node retries it afterward.
const startLimit = 15 * time.Second

// declaredOptions work in versions before 15 too. The session loads no library, so that it can withdraw one that does not exist.
const declaredOptions = `-c statement_timeout=0 -c lock_timeout=10s -c idle_in_transaction_session_timeout=0 -c search_path=pg_catalog` +
	` -c role=none -c default_transaction_isolation=read\ committed -c default_transaction_read_only=off -c synchronous_commit=local` +
	` -c lc_messages=C -c client_encoding=UTF8 -c session_preload_libraries= -c local_preload_libraries=`

// newerTimeouts has the other limits that would end the session, with the version that has introduced each.
var newerTimeouts = map[string]int{"idle_session_timeout": 14, "transaction_timeout": 17}

// dial opens a session of the role whose login has worked last, with further settings.
func (d *declaration) dial(ctx context.Context, database string, settings map[string]string) (*session, error) {
	lock, err := d.readLock()
	if err != nil {
		return nil, err
	}
	shared, err := localConfig()
	if err != nil {
		return nil, err
	}

	major, err := d.majorVersion()
	if err != nil {
		return nil, err
	}

	config := shared.Copy()
	config.RuntimeParams["options"] = declaredOptions
	for name, since := range newerTimeouts {
		if major >= since {
			config.RuntimeParams[name] = "0"
		}
	}
	maps.Copy(config.RuntimeParams, settings)
	config.Database, config.ConnectTimeout = database, startLimit
	config.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) { return unixsock.Dial(ctx, lock.socket) }
	if config.User, err = d.superuser(); err != nil {
		return nil, err
	}
	if manager.Exists(d.Path(useLocalAccount)) {
		config.User = localAccount
	}
	if config.Password, err = d.Env.Secret("POSTGRES_PASSWORD"); err != nil {
		return nil, err
	}
	return connect(ctx, config)
}

// open opens a session in a database. If the server refuses it, open tries the other role.
func (d *declaration) open(ctx context.Context, database string) (*session, error) {
	s, err := d.dial(ctx, database, nil)
	if availabilityOf(err) != refused {
		return s, err
	}

	other := d.chooseUser(ctx, database)
	if other == nil {
		return nil, err
	}
	other.close()
	return d.dial(ctx, database, nil)
}

// openAny opens a session in the database postgres, or else in template1.
func (d *declaration) openAny(ctx context.Context) (*session, error) {
	s, err := d.open(ctx, "postgres")
	if availabilityOf(err) != refused {
		return s, err
	}
	if s, templateErr := d.open(ctx, "template1"); templateErr == nil {
		return s, nil
	}
	return nil, err
}

// awaitSession is openAny for a server that may still be starting.
func (d *declaration) awaitSession(ctx context.Context) (s *session, err error) {
	_, waitErr := manager.Retry(ctx, startLimit, func(ctx context.Context) (bool, error) {
		s, err = d.openAny(ctx)
		state := availabilityOf(err)
		return state == available || state == refused, nil
	})
	return s, cmp.Or(err, waitErr)
}

// regainSession is awaitSession for a server that may have started with a value that locks supd out. If it gets no session, it
// withdraws the values that these settings no longer have, and tries again.
func (d *declaration) regainSession(ctx context.Context, settings string) (*session, error) {
	s, refusal := d.awaitSession(ctx)
	if refusal == nil {
		return s, nil
	}

	isOutdated := func(line string) bool { return !strings.Contains("\n"+settings, "\n"+line) }
	withdrawal, err := planEdit(d.Path(settingsConf), func(text string) string { return cmp.Or(withoutLines(text, isOutdated), noSettings) })
	if err != nil || len(namesIn(withdrawal.after)) == len(namesIn(withdrawal.before)) {
		return nil, errors.Join(refusal, err)
	}
	if err := errors.Join(withdrawal.apply(), d.reload()); err != nil {
		return nil, errors.Join(describe(refusal), err, withdrawal.undo())
	}

	admitted, err := manager.Retry(ctx, startLimit, func(ctx context.Context) (bool, error) {
		s, refusal = d.openAny(ctx)
		return refusal == nil, nil
	})
	if !admitted {
		return nil, errors.Join(describe(refusal), err, d.revert([]edit{withdrawal}))
	}
	return s, manager.Remove(d.Path(unconfirmedConf)) // the settings of that start must not become the fallback
}

// logInAsReplica is a manager.ReplicaLogin. A replica streams through a WAL sender, and rejoins through an ordinary session.
func (d *declaration) logInAsReplica(ctx context.Context) (manager.Refusal, error) {
	config, err := memberConfig(d.Call, d.Env.Get("SUP_IP"), d.Env.Get("SUP_PORT_POSTGRES"))
	if err != nil {
		return manager.Refusal{}, err
	}
	config.ConnectTimeout = manager.ReplicaLoginLimit

	for _, replication := range []string{"true", "false"} {
		s, err := connectIn(ctx, config, replication)
		switch {
		case err == nil:
			s.close()
		case errors.Is(err, context.DeadlineExceeded):
			return manager.Refusal{}, fmt.Errorf("a login takes longer than %v", config.ConnectTimeout)
		case availabilityOf(err) != refused:
			return manager.Refusal{}, describe(err)
		case refusalOf(err).Word != manager.RefusedWhenFull: // no reload changes those limits
			return refusalOf(err), describe(err)
		}
	}
	return manager.Refusal{}, nil
}
