package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"supd/supervisor/programs/dbmanager/manager"
)

// Prepare writes the declared settings and access rules for a server that is about to start with these arguments. It prints the
// user's configuration file on the first line, and then one line for each setting that the arguments need in addition.
//
// A value that the server rejects only causes a warning. The member then gets the last good settings, or keeps its rules.
func Prepare(ctx context.Context, call *manager.Call) error {
	if len(call.Args) < 2 { // the server's arguments follow
		return call.NeedArgs("RUN", "TOOLS")
	}
	tools, args := call.Args[1], call.Args[2:]
	d, err := readDeclaration(call, tools)
	if err != nil || d.isRunning() { // the files belong to that server
		return err
	}

	var configFile, rulesFile string
	for name, value := range map[string]*string{"data_directory": &d.data, "config_file": &configFile, "hba_file": &rulesFile} {
		if *value, err = d.runServer(ctx, append([]string{"-C", name}, args...)); err != nil {
			return fmt.Errorf("cannot read the configuration: %w", err)
		}
	}
	if err := errors.Join(d.ForgetFallback(), manager.Remove(d.Path(failedConf))); err != nil {
		return err
	}

	forSettings, err := d.prepareSettings(ctx, serverSetup{args: args, configFile: configFile})
	if err != nil {
		return err
	}
	forRules, err := d.prepareRules(ctx, rulesFile)
	if err != nil {
		return err
	}

	_, err = fmt.Fprint(d.Stdout, configFile+"\n"+forSettings+forRules)
	return err
}

// isRunning reports whether a server works in the data directory.
func (d *declaration) isRunning() bool {
	lock, err := d.readLock()
	if err != nil {
		return false
	}
	program, programErr := os.Readlink(fmt.Sprintf("/proc/%d/exe", lock.PID)) // after a crash, the entry point itself can have that ID
	working, workingErr := os.Stat(fmt.Sprintf("/proc/%d/cwd", lock.PID))
	data, dataErr := os.Stat(d.data)
	return errors.Join(programErr, workingErr, dataErr) == nil && strings.HasPrefix(filepath.Base(program), "postgres") && os.SameFile(working, data)
}

// prepareSettings returns the line that Prepare prints for the settings, or "".
func (d *declaration) prepareSettings(ctx context.Context, setup serverSetup) (string, error) {
	err := editFile(setup.configFile, func(text string) string { return withoutLine(text, d.includeLine()) }) // Configure has added it
	if err != nil && !errors.Is(err, errReadOnly) {
		return "", err
	}

	settings, err := d.chooseSettings(ctx, setup)
	if err != nil {
		return "", err
	}
	if len(d.Settings) == 0 && len(namesIn(settings)) == 0 {
		return "", errors.Join(editFile(d.Path(settingsConf), replaceWith("")), editFile(d.Path(unconfirmedConf), replaceWith(noSettings)))
	}
	reset, err := d.planSystemReset(settings)
	if err != nil {
		return "", err
	}

	return "config_file=" + d.Path(declaredConf) + "\n", errors.Join(
		reset.apply(),
		os.WriteFile(d.Path(unconfirmedConf), []byte(settings), 0o600),
		os.WriteFile(d.Path(settingsConf), []byte(settings), 0o600),
		manager.WriteText(d.Path(declaredConf), "include "+quoteSetting(setup.configFile), d.includeLine()))
}

// acceptingStatus matches the lock file of a server that accepts connections.
var acceptingStatus = regexp.MustCompile(`(?m)^(ready|standby) *$`)

func (m *member) readStartHistory() (startHistory, error) {
	lastGood, lastGoodErr := manager.ReadFile(m.dataPath(lastGoodConf))
	unconfirmed, unconfirmedErr := manager.ReadFile(m.Path(unconfirmedConf))
	lock, lockErr := manager.ReadFile(m.dataPath("postmaster.pid"))

	history := startHistory{lastGood: lastGood, unconfirmed: unconfirmed, hasAccepted: acceptingStatus.MatchString(lock)}
	return history, errors.Join(lastGoodErr, unconfirmedErr, lockErr)
}

// confirmEmptyStart forgets the last good settings once a server runs without any. supd may never call Configure for that server.
func (m *member) confirmEmptyStart() error {
	history, err := m.readStartHistory()
	if err != nil || history.unconfirmed != noSettings || !history.hasAccepted {
		return err
	}
	return manager.Remove(m.dataPath(lastGoodConf), m.Path(unconfirmedConf))
}

// chooseSettings returns the declared settings if the server can start with them, else the last good ones, else none.
func (d *declaration) chooseSettings(ctx context.Context, setup serverSetup) (string, error) {
	history, err := d.readStartHistory()
	if err != nil {
		return "", err
	}

	settings, refusal := renderSettings(d.Settings)
	settings = cmp.Or(settings, noSettings)
	switch {
	case refusal != nil:
	case settings == noSettings && history.lastGood == "": // there is nothing to fall back on
	case history.failedWith(settings):
		refusal = d.FailedStart()
	default:
		refusal = d.trySettings(ctx, setup, settings)
	}
	if refusal == nil || ctx.Err() != nil {
		return settings, ctx.Err()
	}

	d.WarnOfFallback("settings", refusal)
	if err := editFile(d.Path(failedConf), replaceWith(settings)); err != nil {
		return "", err
	}
	if d.trySettings(ctx, setup, history.lastGood) != nil {
		return "", ctx.Err()
	}
	return history.lastGood, nil
}

// prepareRules returns the line that Prepare prints for the rules, or "".
func (d *declaration) prepareRules(ctx context.Context, file string) (string, error) {
	change := func(text string) string { return withAccess(text, d.block(), d.HasFailover()) }

	if refusal := d.tryRules(ctx); ctx.Err() != nil {
		return "", ctx.Err()
	} else if refusal != nil {
		d.WarnOfFallback("access rules", refusal)
		change = func(text string) string {
			if strings.Contains(text, accessMark) {
				return text
			}
			return withAccess(text, accessBlock(nil, d.HasFailover()), d.HasFailover()) // the user's file may admit every client
		}
	}

	e, err := planEdit(file, change)
	switch {
	case errors.Is(err, errReadOnly):
		return "hba_file=" + d.Path(accessCopy) + "\n", os.WriteFile(d.Path(accessCopy), []byte(e.after), 0o600)
	case err != nil:
		return "", err
	}
	return "", e.apply()
}
