package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"supd/configs"
	"supd/supervisor"
	"supd/supervisor/node/identity"
	"supd/supervisor/node/images"
	"supd/supervisor/sys/build"
	"supd/supervisor/sys/logqueue"
	"supd/supervisor/sys/sdnotify"
	"supd/supervisor/sys/timerslack"
)

// configFlags adds --config and one flag for each key of the configuration.
func configFlags(f *pflag.FlagSet) {
	f.String("config", "", "configuration file in YAML, JSON, TOML or HCL format (default "+configs.DefaultDaemonFile+", if it exists)")
	for _, k := range configs.DaemonKeys() {
		if k == "bootstrap_secret" {
			continue // all users on the host can see a process's flags
		}
		f.String(strings.ReplaceAll(k, "_", "-"), "", "override the "+k+" configuration key")
	}
}

// loadConfig loads the configuration from the flags, the environment and the files.
func loadConfig(f *pflag.FlagSet) (configs.Daemon, error) {
	file, err := f.GetString("config")
	if err != nil {
		return configs.Daemon{}, err
	}
	given := map[string]string{}
	for _, k := range configs.DaemonKeys() {
		if fl := f.Lookup(strings.ReplaceAll(k, "_", "-")); fl != nil && fl.Changed {
			given[k] = fl.Value.String()
		}
	}
	c, err := configs.LoadDaemon(configs.DaemonSources{File: file, Env: os.Environ(), Flags: given, StoredName: identity.StoredName})
	if err != nil {
		return c, usageError{err}
	}
	return c, nil
}

// warnOfConfig reports the parts of the configuration files that are ignored.
func warnOfConfig(f *pflag.FlagSet, warn func(text string)) error {
	warnings, err := configs.DaemonSources{File: f.Lookup("config").Value.String()}.Warnings()
	for _, text := range warnings {
		warn(text)
	}
	return err
}

func (a *app) runCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run the daemon on this host",
		Long: `Run the daemon in the foreground until it receives SIGTERM or SIGINT. Stopping the daemon does
not itself stop any members. The keeper is a separate process that continues to supervise them,
and the daemon reconnects to it on the next start. Fenced members stop if the daemon stays down
until the node's lease expires.

Flags take precedence over environment variables (SUPD_*), which take precedence over the
drop-in files, the configuration file and the defaults. The drop-in files are in
` + configs.DefaultDropInDir + `, or in NAME.d for --config NAME.yaml. To see the effective
configuration, run: supd config

Under systemd, the daemon exits with status 78 instead of 1 or 2 if an error needs an operator
to fix it, and systemd does not restart the unit. Examples are an invalid configuration, a
damaged Raft store, and a node that has left its cluster.`,
		Example: "  supd run --config /etc/supd/supd.yaml\n  supd run --data-dir /srv/supd --bootstrap-expect 1",
		Args:    noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := loadConfig(c.Flags())
			if err == nil {
				err = warnOfConfig(c.Flags(), func(text string) { a.logger(cfg).Warn("ignored part of the configuration", "reason", text) })
			}
			if err == nil {
				err = a.runDaemon(c.Context(), cfg)
			}
			return forSystemd(err)
		},
	}
	configFlags(cmd.Flags())
	return cmd
}

// forSystemd keeps systemd from restarting the unit after a permanent error, and gives it the reason to show.
func forSystemd(err error) error {
	if !isPermanent(err) || os.Getenv("NOTIFY_SOCKET") == "" {
		return err
	}
	status, _, _ := strings.Cut(err.Error(), "\n")
	return errors.Join(noRestartError{err}, sdnotify.FromEnv().Send("STATUS="+status))
}

// isPermanent reports whether the next start would fail with the same error. A configuration file that cannot be read
// may be on a disk that is mounted later.
func isPermanent(err error) bool {
	_, usage := errors.AsType[usageError](err)
	_, failedCall := errors.AsType[syscall.Errno](err)
	return (usage && !failedCall) || supervisor.IsRefusal(err)
}

// runDaemon runs the daemon until it receives a signal.
func (a *app) runDaemon(ctx context.Context, cfg configs.Daemon) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer stop()

	log := a.logger(cfg)
	notify := func(what string) {
		if err := sdnotify.FromEnv().Send(what); err != nil {
			log.Warn("failed to notify systemd", "err", err)
		}
	}
	if err := timerslack.Relax(); err != nil {
		log.Debug("failed to raise the timer slack, so the idle daemon uses more CPU time", "err", err)
	}

	d, err := supervisor.New(supervisor.Options{
		Config: cfg, Version: build.Version(), Logger: log, Ready: func() { notify("READY=1") },
		UnpackCommand: []string{fmt.Sprintf("/proc/%d/exe", os.Getpid()), images.UnpackCommand}, // this version, even if the file was replaced
	})
	if err != nil {
		return err
	}

	defer context.AfterFunc(ctx, func() {
		notify("STOPPING=1")
		stop() // a second signal kills the process immediately
	})()
	return d.Run(ctx)
}

func (a *app) logger(cfg configs.Daemon) *slog.Logger {
	var level slog.Level
	if err := level.UnmarshalText([]byte(cfg.LogLevel)); err != nil {
		level = slog.LevelInfo // unreachable, because Check rejects invalid levels
	}
	out := logqueue.New(a.stderr)
	o := &slog.HandlerOptions{Level: level}
	if cfg.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(out, o))
	}
	return slog.New(slog.NewTextHandler(out, o))
}

func (a *app) configCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "config",
		Short:   "Validate and print the effective configuration",
		Example: "  supd config\n  supd config --config /tmp/new-supd.yaml",
		Args:    noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := loadConfig(c.Flags())
			if err != nil {
				return err
			}
			text, err := cfg.YAML()
			if err != nil {
				return err
			}
			if _, err := fmt.Fprint(a.stdout, text); err != nil {
				return err
			}

			if err := warnOfConfig(c.Flags(), func(text string) { fmt.Fprintln(a.stderr, "warning:", text) }); err != nil {
				return err
			}
			overrides, err := configs.DaemonSources{File: c.Flag("config").Value.String()}.Overrides()
			for _, o := range overrides {
				fmt.Fprintf(a.stderr, "note: %s in %s is overridden by %s\n", o.Key, o.File, o.By)
			}
			return err
		},
	}
	configFlags(cmd.Flags())
	return cmd
}
