package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"supd/supervisor/programs/dbmanager/wire"
)

// quietSession keeps the verifiers out of the log and the statistics.
const quietSession = secretStatements + `; SET pg_stat_statements.track_utility = off;
  SELECT set_config(name, boot_val, false) FROM pg_settings
  WHERE name IN ('log_min_duration_sample', 'log_transaction_sample_rate')`

func loginQuery(login wire.Login) string {
	return "SELECT rolcanlogin, rolpassword FROM pg_authid WHERE rolname = " + literal(login.Name) + "::name"
}

func databaseQuery(database wire.Database) string {
	return "SELECT pg_get_userbyid(datdba) = " + literal(database.Owner) + "::name AS has_owner FROM pg_database" +
		" WHERE datname = " + literal(database.Name) + "::name"
}

// noticeDamaged lists declaration.damaged.
const noticeDamaged = "databases-incomplete"

// recordDatabases updates history and its file.
func (d *declaration) recordDatabases() error {
	return editFile(d.Path(databasesFile), func(text string) string {
		if text != "" {
			d.Tolerate(json.Unmarshal([]byte(text), &d.history), "ignoring the earlier databases")
		}
		d.history = d.history.after(d.Configuration)
		encoded, _ := json.Marshal(d.history) // it consists of strings
		return string(encoded)
	})
}

// checkExtensions fails if this member lacks the files of an extension. A replica needs them too.
func (d *declaration) checkExtensions(ctx context.Context, s *Session) error {
	for _, database := range d.Databases {
		for _, name := range database.Extensions {
			found, err := s.Run(ctx, "SELECT true FROM pg_available_extensions WHERE name = "+literal(name)+"::name")
			if err != nil {
				return describe(err)
			}
			if len(found) == 0 {
				return fmt.Errorf("extension %q is not available on node %s. Correct its name, or install it for all members", name, d.Env.Get("SUP_NODE"))
			}
		}
	}
	return nil
}

// createObjects creates and alters the logins, databases and extensions on a primary. Its commits do not wait for a replica, because
// the next primary repeats what it lacks.
func (d *declaration) createObjects(ctx context.Context, s *Session, pending []string) error {
	if _, err := s.Run(ctx, quietSession); err != nil {
		return describe(err)
	}

	for _, login := range d.Logins {
		if err := s.converge(ctx, loginQuery(login), func(existing Row) string { return loginStatement(login, existing) }); err != nil {
			return fmt.Errorf("cannot set up the login %q: %w", login.Name, describe(err))
		}
	}

	for _, database := range d.Databases {
		err := s.converge(ctx, databaseQuery(database), func(existing Row) string { return databaseStatement(database, existing) })
		if err == nil {
			err = d.createExtensions(ctx, s.Login, database, pending)
		}

		// A database's owner can break it, which must not block changes to anything else.
		if serverError(err) != nil && d.history.isUnchanged(database) {
			d.damaged = append(d.damaged, fmt.Sprintf("%s (%v)", database.Name, describe(err)))
		} else if err != nil {
			return fmt.Errorf("cannot set up the database %q: %w", database.Name, describe(err))
		}
	}
	return nil
}

// converge runs the statement that a function chooses for the result of a query, unless that is empty.
func (s *Session) converge(ctx context.Context, query string, decide func(existing Row) string) error {
	existing, err := s.Run(ctx, query)
	if err != nil {
		return err
	}
	if statement := decide(existing); statement != "" {
		_, err = s.Run(ctx, statement)
	}
	return err
}

// createExtensions postpones an extension that fails while the libraries wait for a restart, because it may need one of them.
func (d *declaration) createExtensions(ctx context.Context, login Login, database wire.Database, pending []string) error {
	if len(database.Extensions) == 0 {
		return nil
	}
	s, err := login.Open(ctx, database.Name, nil)
	if err != nil {
		return err
	}
	defer s.Close()

	if _, err := s.Run(ctx, quietSession+"; SET search_path = public"); err != nil { // for an extension that names no schema
		return err
	}
	for _, name := range database.Extensions {
		_, err := s.Run(ctx, "CREATE EXTENSION IF NOT EXISTS "+identifier(name)+" CASCADE")
		if err != nil && !slices.Contains(pending, "shared_preload_libraries") {
			return err
		}
		d.Tolerate(describe(err), "the extension "+name+" waits for the restart that loads the new libraries")
	}
	return nil
}
