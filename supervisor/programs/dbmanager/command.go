// Package dbmanager is the program supd-db, which the scripts of the built-in Programs call inside a member.
package dbmanager

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/fullarchive"
	"supd/supervisor/programs/dbmanager/listing"
	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/programs/dbmanager/mariadb"
	"supd/supervisor/programs/dbmanager/pgarchive"
	"supd/supervisor/programs/dbmanager/postgres"
	"supd/supervisor/programs/dbmanager/redis"
	"supd/supervisor/programs/dbmanager/series"
	"supd/supervisor/programs/dbmanager/settings"
	"supd/supervisor/programs/dbmanager/space"
	"supd/supervisor/sys/build"
)

// Name is the name of the program.
const Name = "supd-db"

const usage = `supd-db works for the built-in Programs inside a member. It is started by their scripts.

Usage:
  supd-db GROUP COMMAND [ARG...]
  supd-db version
`

// commands returns the commands by their group and name. Users can save a copy of the scripts that call them, so a
// command keeps its arguments and output in later versions. The group rclone is named after the tool that it ran up to 0.6.0.
func commands() map[string]archive.Command {
	return map[string]archive.Command{
		"archive list":     listing.List,
		"postgres base":    pgarchive.Base,
		"postgres check":   pgarchive.Check,
		"postgres choose":  pgarchive.Choose,
		"postgres find":    pgarchive.Find,
		"postgres restore": pgarchive.Restore,
		"postgres search":  pgarchive.Search,
		"postgres store":   pgarchive.Store,
		"postgres test":    pgarchive.Test,
		"rclone base":      fullarchive.Base,
		"rclone check":     fullarchive.Check,
		"rclone restore":   fullarchive.Restore,
		"rclone search":    fullarchive.Search,
		"rclone test":      fullarchive.Test,
		"redis files":      redis.ChooseFiles,
		"redis snapshot":   redis.Snapshot,
		"series check":     series.Check,
		"space copy":       space.Copy,
		"space rewind":     space.Rewind,
	}
}

// settingsCommands returns further commands, whose first argument is the Program's run directory.
func settingsCommands() map[string]manager.Command {
	return map[string]manager.Command{
		"postgres configure":      postgres.Configure,
		"postgres prepare":        postgres.Prepare,
		"mariadb choose-settings": settings.Open(mariadb.OpenSettings).Choose,
		"mariadb configure":       settings.Open(mariadb.OpenSettings).Configure,
		"mariadb watch-errors":    mariadb.WatchErrors,
		"redis choose-settings":   settings.Open(redis.OpenSettings).Choose,
		"redis configure":         settings.Open(redis.OpenSettings).Configure,
	}
}

// databases returns the groups whose other commands control a running server. Each takes the Program's run directory.
func databases() map[string]func() manager.Database {
	return map[string]func() manager.Database{"mariadb": mariadb.New, "postgres": postgres.New, "redis": redis.New}
}

// Main runs the supd-db command and returns its exit status. args does not include the program name.
func Main(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	if len(args) == 1 && args[0] == "version" {
		fmt.Fprintln(stdout, Name, build.Words())
		return 0
	}
	if len(args) == 1 && (args[0] == "--help" || args[0] == "-h") {
		fmt.Fprint(stdout, usage)
		return 0
	}

	log.SetOutput(io.Discard) // Amazon's uploader logs an error that it also returns
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()

	words := args[:min(2, len(args))]
	name := strings.Join(words, " ")
	call := &manager.Call{Args: args[len(words):], Env: os.Environ(), Stdin: stdin, Stdout: stdout, Stderr: stderr, RunDir: archive.RunDir}
	reporting := &archive.Call{Call: call}
	if command := commands()[name]; command != nil {
		return reporting.Finish(command(ctx, reporting))
	}

	if len(call.Args) > 0 {
		call.RunDir = call.Args[0]
	}
	if command := settingsCommands()[name]; command != nil {
		return reporting.Finish(command(ctx, call))
	}
	if len(args) == 3 && databases()[args[0]] != nil {
		if database := databases()[args[0]](); database.Has(args[1]) {
			return manager.Main(ctx, database, args[1], call)
		}
	}

	fmt.Fprintf(stderr, "%s: unknown command %q\n%s", Name, strings.Join(args, " "), usage)
	return 2
}
