package mariadb

import (
	"cmp"
	"context"
	"errors"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/programs/dbmanager/settings"
)

// limitsQuery needs no privileges.
func limitsQuery() []string {
	return []string{"SELECT @@max_connections AS allowed", counters("threads_connected")}
}

func (m *member) watchLimits(ctx context.Context) error {
	results, err := m.askForLimits(ctx)
	if hasAnswered := err == nil || errorNumber(err) != 0; hasAnswered {
		settings.ConfirmEmptyStart(m.Call)
	}

	switch word := refusalOf(err).Word; {
	case word == manager.RefusedWhenFull:
		return m.UpdateNotices(ctx, manager.Notices.NoteFull)
	case err != nil:
		return describe(err)
	}

	seen, err := results.columns()
	if err != nil {
		return describe(err)
	}
	connections := manager.Usage{Used: seen.number("threads_connected"), Limit: seen.number("allowed")}
	err = m.UpdateNotices(ctx, func(notices manager.Notices) { notices.NoteUsage(manager.NoticeConnections, connections) })
	return errors.Join(err, m.checkLibraries(ctx))
}

// askForLimits uses the session in a set with failover. Other servers have the account healthcheck, unless their data comes from elsewhere.
func (m *member) askForLimits(ctx context.Context) (reply, error) {
	if manager.Exists(m.Path(accountsFile)) {
		return m.ask(ctx, limitsQuery()...)
	}

	askAs := func(l login) (reply, error) {
		dial := func(ctx context.Context) (manager.Conn[[]string, reply], error) { return m.connect(ctx, l) }
		return manager.AskOnce(ctx, dial, m.patience, limitsQuery())
	}
	results, err := askAs(login{user: "healthcheck"})
	if refusalOf(err).Word != manager.RefusedLogin {
		return results, err
	}

	password, err := m.rootPassword()
	if err != nil {
		return nil, err
	}
	return askAs(login{user: "root", password: password})
}

func (m *member) rootPassword() (string, error) {
	password, passwordErr := m.Env.Secret("MARIADB_ROOT_PASSWORD")
	olderPassword, olderErr := m.Env.Secret("MYSQL_ROOT_PASSWORD")
	return cmp.Or(password, olderPassword), errors.Join(passwordErr, olderErr)
}
