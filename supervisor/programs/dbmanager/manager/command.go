package manager

import (
	"context"
	"fmt"
	"io"
	"os/signal"
	"path/filepath"
	"runtime"
	"syscall"

	"supd/supervisor/programs/dbmanager/wire"
	"supd/supervisor/sys/unixsock"
)

const (
	// serveCommand starts the resident process.
	serveCommand = "serve"
	// QueryCommand is the only command that reads its standard input.
	QueryCommand = "query"
	// maxInput bounds that input.
	maxInput = 1 << 20
)

// Has reports whether Main can run a command.
func (d Database) Has(command string) bool {
	return command == serveCommand || d.Serial[command] != nil || d.Concurrent[command] != nil
}

// Main runs the command that this process was called with, and returns the exit status. It forwards the command
// to the resident manager. If that one is absent or fails, it runs the command itself, which is safe because each can be repeated.
func Main(ctx context.Context, database Database, command string, process *Call) int {
	defer database.Close()
	m := newManager(database, process.RunDir)
	if command == serveCommand {
		runtime.GOMAXPROCS(1)          // more threads would only add wakeups
		signal.Ignore(syscall.SIGPIPE) // the manager also works without the shell that reads its pulse
		return m.serve(ctx, process)
	}

	request := wire.Request{Command: command, Env: process.Env}
	if command == QueryCommand {
		var err error
		if request.Input, err = io.ReadAll(io.LimitReader(process.Stdin, maxInput)); err != nil {
			fmt.Fprintln(process.Stderr, "supd-db: cannot read the statements:", err)
			return 1
		}
	}

	from := caller{stdout: process.Stdout, stderr: process.Stderr}
	if conn, err := unixsock.Dial(ctx, filepath.Join(process.RunDir, wire.Socket)); err == nil {
		exit, err := wire.Ask(ctx, conn, request, process.Stdout, process.Stderr)
		if err == nil {
			return exit
		}
		if ctx.Err() != nil {
			return 1
		}
		process.Say("running %s without the database manager: %v", command, err)
	}
	return m.run(ctx, request, from)
}
