package postgres

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
)

// A trial has the server's own program judge settings or rules, before any file that a server reads has changed.

const (
	trialLimit = time.Minute
	// trialSettings is the file with the settings under trial.
	trialSettings = "supd-trial-settings.conf"
)

// serverSetup is how the member's server is started.
type serverSetup struct {
	args       []string
	configFile string
}

// execute runs a program of the server, and returns its output and its log.
func (d *declaration) execute(ctx context.Context, program string, args []string) (output, log string, err error) {
	ctx, cancel := context.WithTimeout(ctx, trialLimit)
	defer cancel()

	var stdout, stderr bytes.Buffer
	command := exec.CommandContext(ctx, program, args...)
	command.Env = append(slices.Clone(d.Env), "LANGUAGE=C")
	command.Stdout, command.Stderr = &stdout, &stderr
	command.WaitDelay = time.Second
	err = command.Run()
	return strings.TrimSuffix(stdout.String(), "\n"), stderr.String(), err
}

// runServer runs postgres with arguments that make it print a setting. The error has the server's messages.
func (d *declaration) runServer(ctx context.Context, args []string) (string, error) {
	output, log, err := d.execute(ctx, filepath.Join(d.toolsDir, "postgres"), args)
	if err != nil {
		return "", errors.New(cmp.Or(trialMessages(log), err.Error()))
	}
	return output, nil
}

// inTrialDirectory calls a function with a data directory that has a copy of the control file, but no database. Settings and rules
// can name files by relative paths, so the directory has links to the user's own entries.
func (d *declaration) inTrialDirectory(use func(dir string) error) (err error) {
	dir, err := os.MkdirTemp(d.RunDir, "trial")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	entries, err := os.ReadDir(d.data)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if !belongsToDatabase(entry.Name()) {
			err = errors.Join(err, os.Symlink(d.dataPath(entry.Name()), filepath.Join(dir, entry.Name())))
		}
	}

	control, controlErr := os.ReadFile(d.dataPath("global/pg_control"))
	err = errors.Join(err, controlErr, os.Mkdir(dir+"/global", 0o700), os.WriteFile(dir+"/global/pg_control", control, 0o600))
	if err != nil {
		return fmt.Errorf("cannot prepare a trial of the configuration: %w", err)
	}
	return use(dir)
}

// belongsToDatabase reports whether a server could write to an entry of the data directory.
func belongsToDatabase(name string) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	return slices.Contains([]string{"base", "global", autoConf}, name) || slices.ContainsFunc([]string{"pg_", "postmaster.", "supd-", "."}, hasPrefix)
}

// settingUnder returns the value of a setting in a server that starts with these settings in place of the current ones.
func (d *declaration) settingUnder(ctx context.Context, setup serverSetup, settings, name string) (value string, err error) {
	text, textErr := manager.ReadFile(setup.configFile)
	system, systemErr := manager.ReadFile(d.dataPath(autoConf))
	if err := errors.Join(textErr, systemErr); err != nil {
		return "", err
	}

	// The copy is beside the original, because the file can include others by relative paths.
	base := setup.configFile
	if own := withoutLine(withoutLine(text, d.includeLine()), "include "+quoteSetting(d.Path(argumentsConf))); own != text {
		base += ".supd-trial"
		defer func() { err = errors.Join(err, manager.Remove(base)) }()
		if err := os.WriteFile(base, []byte(own), 0o600); err != nil {
			return "", err
		}
	}

	err = d.inTrialDirectory(func(dir string) error {
		configFile := filepath.Join(dir, trialSettings)
		err := errors.Join(
			os.WriteFile(configFile, []byte("include "+quoteSetting(base)+"\n"+settings), 0o600),
			os.WriteFile(filepath.Join(dir, autoConf), []byte(withoutSettings(system, settings)), 0o600))
		if err != nil {
			return err
		}

		overrides := []string{"-D", dir, "-c", "data_directory=" + dir, "-c", "config_file=" + configFile, "-c", "lc_messages=C", "-c", "log_destination=stderr"}
		value, err = d.runServer(ctx, slices.Concat([]string{"-C", name}, setup.args, overrides))
		return err
	})
	return value, err
}

// trySettings returns the reason why a server cannot start with these settings, or nil.
func (d *declaration) trySettings(ctx context.Context, setup serverSetup, settings string) error {
	major, err := ReadVersion(d.data)
	if err != nil {
		return err
	}
	if major < 15 {
		_, err := d.settingUnder(ctx, setup, settings, "max_connections")
		return err
	}

	// To compute this value, the server also compares the settings with each other, and loads its libraries and its certificate.
	size, err := d.settingUnder(ctx, setup, settings, "shared_memory_size")
	if err != nil {
		return err
	}
	needed, _ := strconv.ParseInt(size, 10, 64) // the server prints a number of megabytes
	if available := readFields("/proc/meminfo", "MemTotal:", "SwapTotal:") >> 10; available > 0 && needed > available {
		return fmt.Errorf("the server would need %d MB of shared memory, but node %s has only %d MB. Lower shared_buffers",
			needed, d.Env.Get("SUP_NODE"), available)
	}
	return nil
}

// tryRules returns the reason why a server cannot load the declared rules, or nil. Only a postmaster reads rules, so this starts
// one. It exits right after that, because it finds no WAL.
func (d *declaration) tryRules(ctx context.Context) error {
	if err := checkRuleLines(d.Access); err != nil || len(d.Access) == 0 {
		return err
	}

	return d.inTrialDirectory(func(dir string) error {
		program, rules := dir+"/supd-trial", dir+"/supd-trial.hba" // the data guard looks for a process named postgres
		err := errors.Join(
			os.Symlink(filepath.Join(d.toolsDir, "postgres"), program),
			os.WriteFile(rules, []byte(strings.Join(d.Access, "\n")+"\nlocal all all reject\n"), 0o600))
		for _, name := range []string{"base", "pg_notify", "pg_tblspc"} {
			err = errors.Join(err, os.Mkdir(filepath.Join(dir, name), 0o700))
		}
		if err != nil {
			return err
		}

		args := []string{"-D", dir}
		for _, setting := range []string{
			"config_file=/dev/null", "hba_file=" + rules, "ident_file=/dev/null", "listen_addresses=", "unix_socket_directories=.",
			"lc_messages=C", "shared_buffers=1MB", "huge_pages=off", "max_connections=20",
		} {
			args = append(args, "-c", setting)
		}

		_, log, err := d.execute(ctx, program, args)
		if hasLoadedRules := strings.Contains(log, `WAL directory "pg_wal"`); hasLoadedRules {
			return nil
		}
		return errors.New(cmp.Or(trialMessages(log), fmt.Sprint("cannot try the access rules: ", err)))
	})
}
