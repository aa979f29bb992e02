package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
)

// startLimit is how long Configure waits for a server that accepts no sessions yet. The node retries it afterward.
const startLimit = 15 * time.Second

// awaitSession is login for a server that may still be starting.
func (d *declaration) awaitSession(ctx context.Context) (s *Session, err error) {
	_, waitErr := manager.Retry(ctx, startLimit, func(ctx context.Context) (bool, error) {
		s, err = d.login(ctx)
		state := d.availability(err)
		return state == available || state == refused, nil
	})
	return s, cmp.Or(err, waitErr)
}

// regainSession is awaitSession for a server that may have started with a value that locks supd out. If it gets no session, it
// withdraws the values that these settings no longer have, and tries again.
func (d *declaration) regainSession(ctx context.Context, settings string) (*Session, error) {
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
		s, refusal = d.login(ctx)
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
			s.Close()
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
