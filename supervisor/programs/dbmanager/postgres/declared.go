package postgres

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/programs/dbmanager/wire"
	"supd/supervisor/sys/durable"
)

// A set declares settings, access rules, logins and databases, with or without failover. Prepare gives them to a server that is
// about to start, and Configure to a running one. This file has what both share.

// The files in the run directory. The settings are there, so that no copy of the database carries them into another set.
const (
	// settingsConf has the declared settings.
	settingsConf = "settings.conf"
	// declaredConf is the configuration file of a server that starts with declared settings. It includes the user's, and then those.
	declaredConf = "declared.conf"
	// failoverConf takes its place in a set with failover, and argumentsConf is the last file that it includes.
	failoverConf  = "postgresql.conf"
	argumentsConf = "arguments.conf"
	// unconfirmedConf has the settings of the last start, until Configure has seen the server running.
	unconfirmedConf = "unconfirmed.conf"
	// failedConf has the settings that the last start has given up for earlier ones.
	failedConf = "failed.conf"
	// databasesFile holds a databaseHistory.
	databasesFile = "databases.json"
	// accessCopy replaces a pg_hba.conf that is read-only.
	accessCopy = "access.hba"
)

// The files in the data directory.
const (
	mainConf = "postgresql.conf"
	autoConf = "postgresql.auto.conf"
	// lastGoodConf has the settings of the last start that has succeeded. No server includes it.
	lastGoodConf = "supd-settings.conf"
)

// declaration is one command's view of what the set declares for this member.
type declaration struct {
	*member
	wire.Configuration
	// history and damaged belong to Configure. damaged describes the unchanged databases that it could not set up.
	history databaseHistory
	damaged []string
}

func readDeclaration(call *manager.Call, tools string) (*declaration, error) {
	declared, err := wire.ReadConfiguration(call.Path("../lib/" + wire.ConfigurationFile))
	if err != nil {
		return nil, err
	}

	data, err := manager.ReadText(call.Path("data-directory")) // the data guard has recorded it
	if data == "" {
		data = call.Env.Get("PGDATA")
	}
	return &declaration{member: &member{Call: call, driver: &driver{}, data: data, toolsDir: tools, purpose: forDeclarations}, Configuration: declared}, err
}

// includeLine makes a configuration file include the declared settings.
func (d *declaration) includeLine() string {
	return "include_if_exists " + quoteSetting(d.Path(settingsConf))
}

// block returns the lines of pg_hba.conf for the declared rules, or "" if there are none.
func (d *declaration) block() string {
	if len(d.Access) == 0 {
		return ""
	}
	return accessBlock(d.Access, d.HasFailover())
}

// edit is the replacement of a file's text.
type edit struct{ path, before, after string }

// planEdit returns the edit that a function describes. It fails with errReadOnly if that would change a file that cannot be replaced.
func planEdit(path string, change func(text string) string) (e edit, err error) {
	if e.before, err = manager.ReadFile(path); err != nil {
		return e, err
	}
	e.path, e.after = path, change(e.before)

	if e.after != e.before && manager.Exists(path) {
		e.path, err = resolveReplaceable(path)
	}
	return e, err
}

func (e edit) apply() error {
	if e.after == e.before {
		return nil
	}
	mode := fs.FileMode(0o600)
	if info, err := os.Stat(e.path); err == nil {
		mode = info.Mode().Perm()
	}
	if err := durable.WriteFile(e.path, []byte(e.after), mode); err != nil {
		return fmt.Errorf("cannot write %s: %w", e.path, err)
	}
	return nil
}

func (e edit) undo() error { return edit{path: e.path, before: e.after, after: e.before}.apply() }

// editFile plans and applies an edit.
func editFile(path string, change func(text string) string) error {
	e, err := planEdit(path, change)
	if err != nil {
		return err
	}
	return e.apply()
}

// replaceWith is the change that gives a file this text.
func replaceWith(text string) func(string) string { return func(string) string { return text } }

// planSystemReset returns the edit that undoes ALTER SYSTEM for these settings, because it would override them.
func (d *declaration) planSystemReset(settings string) (edit, error) {
	e, err := planEdit(filepath.Join(d.data, autoConf), func(text string) string { return withoutSettings(text, settings) })
	if names := namesIn(withoutSettings(e.before, e.after)); err == nil && len(names) > 0 {
		d.Say("removing the values of ALTER SYSTEM for settings that the set declares: %s", strings.Join(slices.Compact(names), ", "))
	}
	return e, err
}
