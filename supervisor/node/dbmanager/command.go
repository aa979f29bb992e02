// Package dbmanager is the program supd-db, which the scripts of the built-in Programs call inside a member.
package dbmanager

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"supd/supervisor/node/dbmanager/archive"
	"supd/supervisor/node/dbmanager/listing"
	"supd/supervisor/node/dbmanager/manager"
	"supd/supervisor/node/dbmanager/mariadb"
	"supd/supervisor/node/dbmanager/pgarchive"
	"supd/supervisor/node/dbmanager/postgres"
	"supd/supervisor/node/dbmanager/rclone"
	"supd/supervisor/node/dbmanager/redis"
	"supd/supervisor/node/dbmanager/settings"
	"supd/supervisor/node/dbmanager/space"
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
// command keeps its arguments and output in later versions.
func commands() map[string]archive.Command {
	return map[string]archive.Command{
		"archive list":       listing.List,
		"postgres configure": configurePostgres,
		"postgres prepare":   preparePostgres,
		"postgres base":      pgarchive.Base,
		"postgres check":     pgarchive.Check,
		"postgres choose":    pgarchive.Choose,
		"postgres find":      pgarchive.Find,
		"postgres restore":   pgarchive.Restore,
		"postgres store":     pgarchive.Store,
		"postgres test":      pgarchive.Test,
		"rclone base":        rclone.Base,
		"rclone check":       rclone.Check,
		"rclone restore":     rclone.Restore,
		"rclone test":        rclone.Test,
		"redis snapshot":     redis.Snapshot,
		"space copy":         space.Copy,
		"space rewind":       space.Rewind,

		"mariadb choose-settings": settings.Open(mariadb.OpenSettings).Choose,
		"mariadb configure":       settings.Open(mariadb.OpenSettings).Configure,
		"redis choose-settings":   settings.Open(redis.OpenSettings).Choose,
		"redis configure":         settings.Open(redis.OpenSettings).Configure,
	}
}

// inMember returns the call of a command whose first argument is the Program's run directory.
func inMember(call *archive.Call) *manager.Call {
	return &manager.Call{Env: call.Env, Stdout: call.Stdout, Stderr: call.Stderr, RunDir: call.Args[0]}
}

func configurePostgres(ctx context.Context, call *archive.Call) error {
	if err := call.NeedArgs("RUN", "TOOLS"); err != nil {
		return err
	}
	return postgres.Configure(ctx, inMember(call), call.Args[1])
}

func preparePostgres(ctx context.Context, call *archive.Call) error {
	if len(call.Args) < 2 { // the server's arguments follow
		return call.NeedArgs("RUN", "TOOLS")
	}
	return postgres.Prepare(ctx, inMember(call), call.Args[1], call.Args[2:])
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

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()

	if len(args) == 3 && databases()[args[0]] != nil {
		if database := databases()[args[0]](); database.Has(args[1]) {
			return manager.Main(ctx, database, args[1], args[2], manager.Process{Env: os.Environ(), Stdin: stdin, Stdout: stdout, Stderr: stderr})
		}
	}

	command := commands()[strings.Join(args[:min(2, len(args))], " ")]
	if command == nil {
		fmt.Fprintf(stderr, "%s: unknown command %q\n%s", Name, strings.Join(args, " "), usage)
		return 2
	}

	call := archive.NewCall(args[2:], os.Environ(), stdin, stdout, stderr)
	return call.Finish(command(ctx, call))
}
