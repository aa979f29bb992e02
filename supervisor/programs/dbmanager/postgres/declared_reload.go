package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/programs/dbmanager/wire"
	"supd/supervisor/sys/flock"
	"supd/supervisor/sys/xslices"
)

// reloadLimit is how long the server may take to read its files.
const reloadLimit = 20 * time.Second

// Configure makes the running server load what the set declares, and prints the settings that wait for a restart. After a failure, the
// server's files are as before. The logins and databases that precede the failing one remain.
func Configure(ctx context.Context, call *manager.Call) error {
	if err := call.NeedArgs("RUN", "TOOLS"); err != nil {
		return err
	}
	lock, err := manager.LockFile(ctx, call.Path("configure.lock"))
	if err != nil {
		return err
	}
	defer func() { call.Tolerate(flock.Release(lock), "cannot release the lock") }()

	d, err := readDeclaration(call, call.Args[1])
	if err != nil {
		return err
	}
	d.Tolerate(d.recordDatabases(), "cannot record the declared databases")
	d.Tolerate(d.confirmEmptyStart(), "cannot forget the earlier settings")

	pending, err := d.load(ctx)
	if err != nil {
		return describe(err)
	}
	return d.report(ctx, pending)
}

// report fails if the pending settings are those with which the server could not start.
func (d *declaration) report(ctx context.Context, pending []string) error {
	damaged := strings.Join(d.damaged, ", ")
	d.Tolerate(d.UpdateNotices(ctx, func(n manager.Notices) { n.SetDetail(noticeDamaged, damaged) }), "cannot report the state of the databases")

	settings, settingsErr := renderSettings(d.Settings)
	failed, err := manager.ReadFile(d.Path(failedConf))
	if err := errors.Join(settingsErr, err); err != nil {
		return err
	}
	if len(pending) > 0 && failed == cmp.Or(settings, noSettings) {
		return d.FellBack(xslices.Map(pending, func(name string) string { return strings.TrimSuffix(name, wire.LoweredMark) }))
	}

	if err := d.ForgetFallback(); err != nil || len(pending) == 0 {
		return err
	}
	_, err = fmt.Fprintln(d.Stdout, wire.PendingRestartPrefix+strings.Join(pending, " "))
	return err
}

// hasNothingToLoad reports whether the set declares nothing, and the server has nothing to withdraw.
func (d *declaration) hasNothingToLoad() (bool, error) {
	if len(d.Settings)+len(d.Access)+len(d.Logins)+len(d.Databases) > 0 {
		return false, nil
	}

	settings, settingsErr := manager.ReadFile(d.Path(settingsConf))
	rules, rulesErr := manager.ReadFile(d.dataPath("pg_hba.conf"))
	if err := errors.Join(settingsErr, rulesErr); err != nil || settings != "" || strings.Contains(rules, accessMark) || manager.Exists(d.Path(accessCopy)) {
		return false, err
	}
	_, raised, err := d.readArguments()
	return len(raised) == 0, err
}

// readArguments is splitRaisedLimits for the running server.
func (d *declaration) readArguments() (own, raised []string, err error) {
	if !d.isRunning() {
		return nil, nil, manager.ErrNotRunning
	}
	lock, err := d.readLock()
	if err != nil {
		return nil, nil, err
	}
	command, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", lock.PID))
	if err != nil {
		return nil, nil, fmt.Errorf("cannot read the server's arguments: %w", err)
	}

	words := strings.Split(strings.TrimSuffix(string(command), "\x00"), "\x00")
	own, raised = splitRaisedLimits(words[1:], d.Path(failoverConf))
	return own, raised, nil
}

// runningServer is what Configure has found out about the server.
type runningServer struct {
	serverSetup
	// raised lists the limits that are higher than configured, because the primary's were.
	raised []string
	// fromArguments lists the settings that no file can change.
	fromArguments []string
	rulesFile     string
	database      string
}

const serverQuery = `SELECT current_setting('config_file') AS config_file, current_setting('hba_file') AS hba_file,
  current_database() AS database, string_agg(lower(name), ' ') AS from_arguments FROM pg_settings WHERE source = 'command line'`

func (d *declaration) observeServer(ctx context.Context, s *Session) (server runningServer, err error) {
	result, err := s.Run(ctx, serverQuery)
	if err != nil {
		return server, err
	}

	server.configFile, server.rulesFile = result["config_file"], result["hba_file"]
	server.database, server.fromArguments = result["database"], strings.Fields(result["from_arguments"])
	server.args, server.raised, err = d.readArguments()
	return server, err
}

// load returns the settings that wait for a restart.
func (d *declaration) load(ctx context.Context) (pending []string, err error) {
	if isIdle, err := d.hasNothingToLoad(); err != nil {
		return nil, err
	} else if isIdle { // such a server need not admit supd's session
		return nil, d.reload()
	}

	settings, err := renderSettings(d.Settings)
	if err != nil {
		return nil, err
	}
	s, err := d.regainSession(ctx, settings)
	if err != nil {
		return nil, err
	}
	defer s.Close()

	if err := d.confirmStart(); err != nil {
		return nil, err
	}
	server, err := d.observeServer(ctx, s)
	if err != nil {
		return nil, err
	}

	if err := d.validate(ctx, s, server, settings); err != nil {
		return nil, err
	}
	edits, unloadable, err := d.planEdits(server, settings)
	if err != nil {
		return nil, err
	}

	test := d.BeginLoginTest(ctx, d.logInAsReplica)
	if pending, err = d.install(ctx, s, edits); err != nil {
		return nil, errors.Join(describe(err), d.revert(edits))
	}
	if err := test.Finish(ctx); err != nil && test.WorkedBefore {
		return nil, errors.Join(err, d.revert(edits))
	} else if err != nil { // the former files are no better
		return nil, err
	}

	pending, err = d.addLimits(ctx, s, server, settings, append(pending, unloadable...))
	return slices.Compact(slices.Sorted(slices.Values(pending))), err
}

// confirmStart records the settings with which the running server has started.
func (d *declaration) confirmStart() error {
	if !manager.Exists(d.Path(unconfirmedConf)) {
		return nil
	}
	settings, err := manager.ReadFile(d.Path(unconfirmedConf))
	if err != nil {
		return err
	}
	if err := editFile(d.dataPath(lastGoodConf), replaceWith(settings)); err != nil {
		return err
	}
	return manager.Remove(d.Path(unconfirmedConf))
}

// validate changes nothing.
func (d *declaration) validate(ctx context.Context, s *Session, server runningServer, settings string) error {
	for _, name := range namesIn(settings) {
		if slices.Contains(server.fromArguments, name) && !slices.Contains(server.raised, name) {
			return fmt.Errorf("the server's command line overrides the setting %s. Remove it from the arguments or from the settings", name)
		}
	}

	if err := d.trySettings(ctx, server.serverSetup, settings); err != nil {
		return err
	}
	if err := d.trySession(ctx, s, server.database); err != nil {
		return err
	}
	if err := d.tryRules(ctx); err != nil {
		return err
	}
	return d.checkExtensions(ctx, s)
}

// trySession logs in with the settings that only a session can judge. Those are its libraries, and the names that no library
// has defined so far.
func (d *declaration) trySession(ctx context.Context, s *Session, database string) error {
	defined, err := s.Run(ctx, "SELECT string_agg(lower(name), ' ') FROM pg_settings WHERE name LIKE '%.%'")
	if err != nil {
		return err
	}

	settings := map[string]string{}
	for spelling, value := range d.Settings {
		name := strings.ToLower(spelling)
		isUndefined := strings.Contains(name, ".") && !slices.Contains(strings.Fields(defined.sole()), name)
		if isUndefined || name == "session_preload_libraries" || name == "local_preload_libraries" {
			settings[name] = value
		}
	}
	if len(settings) == 0 {
		return nil
	}

	trial, err := s.Login.Open(ctx, database, settings)
	if err != nil {
		return err
	}
	trial.Close()
	if trial.refusal.Word == manager.RefusedOtherwise { // its substitute loads no libraries
		return errors.New(trial.refusal.Message)
	}
	return nil
}

// planEdits returns the changes of the server's files. unloadable lists the settings that only a start can give to the server,
// because its configuration file is read-only and does not include them.
func (d *declaration) planEdits(server runningServer, settings string) (edits []edit, unloadable []string, err error) {
	rules, err := planEdit(server.rulesFile, func(text string) string { return withAccess(text, d.block(), d.HasFailover()) })
	if errors.Is(err, errReadOnly) {
		return nil, nil, fmt.Errorf("cannot load the access rules, because the server reads the read-only file %s. Remove that file from the definition", server.rulesFile)
	} else if err != nil {
		return nil, nil, err
	}

	include, err := planEdit(server.configFile, func(text string) string {
		switch isGenerated := filepath.Dir(server.configFile) == d.RunDir; {
		case isGenerated:
			return text
		case settings == "":
			return withoutLine(text, d.includeLine())
		}
		return withLastLine(text, d.includeLine())
	})
	if errors.Is(err, errReadOnly) {
		return []edit{rules}, namesIn(settings), nil
	} else if err != nil {
		return nil, nil, err
	}

	values, valuesErr := planEdit(d.Path(settingsConf), func(text string) string {
		if settings == "" && text != "" { // a withdrawn setting may wait for a restart, so hasNothingToLoad must not find an empty file
			return noSettings
		}
		return settings
	})
	reset, resetErr := d.planSystemReset(settings)
	return []edit{rules, values, include, reset}, nil, errors.Join(valuesErr, resetErr)
}

// install applies the edits, and then creates the objects if the server is a primary. An extension may depend on a setting.
func (d *declaration) install(ctx context.Context, s *Session, edits []edit) (pending []string, err error) {
	for _, e := range edits {
		if err := e.apply(); err != nil {
			return nil, err
		}
	}

	// The server would keep all of its old rules because of one wrong line among the user's own.
	before, err := s.Run(ctx, `SELECT extract(epoch FROM clock_timestamp()) AS time, (SELECT error || ' in line ' || line_number || ' of ' ||
    current_setting('hba_file') FROM pg_hba_file_rules WHERE error IS NOT NULL AND type IS NULL LIMIT 1) AS problem`)
	if err != nil {
		return nil, err
	}
	if before["problem"] != "" {
		return nil, errors.New(before["problem"])
	}

	loaded, err := d.awaitReload(ctx, before["time"])
	pending = strings.Fields(loaded["pending"])
	switch {
	case err != nil:
		return nil, err
	case loaded["problem"] != "":
		return nil, errors.New(loaded["problem"])
	case !loaded.is("recovering"):
		err = d.createObjects(ctx, s, pending)
	}
	return pending, err
}

// loadedQuery describes the configuration of a new session, which is that of the postmaster. The server keeps pending_restart set
// after a value has left the files again, so that flag alone is not enough.
func (d *declaration) loadedQuery(since string) string {
	return `WITH files AS (SELECT lower(name) AS name, sourcefile, error FROM pg_file_settings),
    pending AS (SELECT name FROM pg_settings WHERE pending_restart)
  SELECT extract(epoch FROM pg_conf_load_time()) >= ` + literal(since) + ` AS is_current, pg_is_in_recovery() AS recovering,
    (SELECT string_agg(name, ' ') FROM pg_settings WHERE pending_restart AND source <> 'command line'
      AND (source = 'configuration file' OR name IN (SELECT name FROM files))) AS pending,
    (SELECT string_agg(name || ': ' || error, '. ') FROM files
      WHERE sourcefile = ` + literal(d.Path(settingsConf)) + ` AND name NOT IN (SELECT name FROM pending)) AS problem`
}

// awaitReload signals the server, and returns the result of loadedQuery once the server has read its files. That also proves
// that the new rules admit supd.
func (d *declaration) awaitReload(ctx context.Context, since string) (loaded Row, err error) {
	if err := d.reload(); err != nil {
		return nil, err
	}

	err = manager.Await(ctx, reloadLimit, "the server to load its configuration. Its log has the reason", func(ctx context.Context) (bool, error) {
		s, err := d.login(ctx)
		if err != nil {
			return false, fmt.Errorf("supd cannot log in with the new configuration: %w", describe(err))
		}
		defer s.Close()
		loaded, err = s.Run(ctx, d.loadedQuery(since))
		return loaded.is("is_current"), err
	})
	return loaded, err
}

// revert gives the server its former files back.
func (d *declaration) revert(edits []edit) (err error) {
	for _, e := range slices.Backward(edits) {
		err = errors.Join(err, e.undo())
	}
	return errors.Join(err, d.reload())
}

// addLimits corrects the pending settings for the limits that a standby shares with its primary. The server cannot know whether
// one that the entry point has raised differs from the configuration.
func (d *declaration) addLimits(ctx context.Context, s *Session, server runningServer, settings string, pending []string) ([]string, error) {
	for _, name := range sharedLimits {
		if !slices.Contains(pending, name) && !slices.Contains(server.raised, name) {
			continue
		}
		text, err := d.settingUnder(ctx, server.serverSetup, settings, name)
		if err != nil {
			return nil, err
		}
		result, err := s.Run(ctx, "SELECT current_setting("+literal(name)+") AS current, "+literal(text)+" AS configured")
		if err != nil {
			return nil, err
		}

		pending = slices.DeleteFunc(pending, func(other string) bool { return other == name })
		switch current, configured := result.number("current"), result.number("configured"); {
		case configured < current && d.HasFailover():
			pending = append(pending, name+wire.LoweredMark)
		case configured != current:
			pending = append(pending, name)
		}
	}
	return pending, nil
}
