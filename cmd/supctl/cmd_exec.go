package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// Exit statuses for a command that did not run or was killed, following the shell convention.
const (
	exitNotExecuted = 126
	exitNoCommand   = 127
	exitSignalled   = 128 // plus the signal number
	exitInterrupted = exitSignalled + int(syscall.SIGINT)
)

// commandEnd makes supctl exit with a status that no error code maps to, such as that of a remote command or a signal.
type commandEnd struct {
	status int
	text   string
}

func (e *commandEnd) Error() string { return e.text }

func (a *app) execCommand() *cobra.Command {
	var o client.ExecOptions
	cmd := &cobra.Command{
		Use:   "exec MEMBER [-c PROCESS] [-i] [-t] [--] COMMAND [ARG...]",
		Short: "Run a command in a member",
		Long: `Run a command in a member on any node. The command has the same user, file system view, host
name, environment and limits as the member's main process, or the process named by -c.

When the command exits, any processes that it left behind are killed. The command itself is
killed if you interrupt supctl or if the member's process exits.

If the member was stopped with supctl stop, the command runs on its volumes, for example to
restore a backup. A stopped member allows one exec or cp session at a time, and does not start
until that session has ended.

Exit status: the exit status of the command, or 128 plus the signal number if it was killed by
a signal. If the command could not run: 126 not executable, 127 command not found, 1 failure,
2 usage error, 3 member or process not found, 4 member neither running nor stopped, refused or
access revoked, 5 daemon or node unreachable.`,
		Example: `  supctl exec web-0 ls -l
  supctl exec -it web-0 -- sh
  supctl exec -i db-0 -c main -- psql < dump.sql`,
	}
	cmd.Flags().StringVarP(&o.Process, "process", "c", "", "name of the process in whose context the command runs (default: the main process)")
	cmd.Flags().BoolVarP(&o.Stdin, "stdin", "i", false, "pass standard input to the command")
	cmd.Flags().BoolVarP(&o.TTY, "tty", "t", false, "allocate a terminal for the command")
	// Flags may come before and after the member. Everything from the command name on belongs to the command.
	cmd.Flags().SetInterspersed(false)
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) < 2 {
			return nil
		}
		if err := cmd.Flags().Parse(args[1:]); err != nil {
			return cmd.FlagErrorFunc()(cmd, err)
		}
		o.Command = cmd.Flags().Args()
		return cmd.Flags().Parse([]string{"--", args[0]})
	}
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		switch {
		case cmd.Flags().Changed("help"):
			return cmd.Help()
		case len(o.Command) == 0:
			return usagef("a member and a command are required: supctl exec MEMBER [--] COMMAND [ARG...]")
		}
		return a.onNamed(memberKind, args[0], func(c *client.Client, member string) error { return a.exec(cmd.Context(), c, member, o) })
	})
	return cmd
}

func (a *app) exec(ctx context.Context, c *client.Client, member string, o client.ExecOptions) error {
	t, err := a.terminal(&o)
	if err != nil {
		return err
	}
	defer t.restore()

	s, err := c.Exec(ctx, a.namespace, member, o)
	if err != nil {
		return notExecuted(err)
	}
	defer s.Close()

	if err := t.raw(); err != nil {
		return err
	}
	defer t.follow(s)()
	if o.Stdin {
		go func() { // runs until standard input closes. A terminal read cannot be canceled, so this may outlive the command
			defer t.restore()
			sendInput(s, a.stdin)
		}()
	}

	res, err := s.Copy(a.stdout, a.stderr)
	t.restore()
	if ctx.Err() != nil {
		return &commandEnd{exitInterrupted, "interrupted: the remote command is being terminated"}
	}
	if err != nil {
		return err
	}
	return exitError(res)
}

// sendInput forwards input until EOF or until the command exits.
func sendInput(s *client.Session, in io.Reader) {
	buf := make([]byte, 32<<10)
	for {
		n, err := in.Read(buf)
		if s.Stdin(buf[:n]) != nil {
			return // the session has ended
		}
		if err != nil {
			_ = s.CloseStdin() // it fails when the session has ended
			return
		}
	}
}

// notExecuted maps the error of a command that did not run to the exit status that a shell would use.
func notExecuted(err error) error {
	if e, ok := errors.AsType[*spec.Error](err); ok {
		switch e.Reason {
		case client.ReasonNoCommand:
			return &commandEnd{exitNoCommand, "supctl: " + e.Message}
		case client.ReasonNotExecuted:
			return &commandEnd{exitNotExecuted, "supctl: " + e.Message}
		}
	}
	return err
}

// exitError returns nil if the command succeeded.
func exitError(res client.ExecResult) error {
	status := res.Code
	if res.Signal != "" {
		status = exitSignalled + int(signalNumber(res.Signal))
	}
	if status == 0 {
		return nil
	}
	text := fmt.Sprintf("command terminated with exit code %d", status)
	if res.Signal != "" {
		text += " (" + res.Signal + ")"
	}
	if res.Message != "" {
		text += ": " + res.Message
	}
	return &commandEnd{status, text}
}

// terminal is the terminal that supctl runs on. Its methods do nothing if the command in the member gets none.
type terminal struct {
	file *os.File

	mu    sync.Mutex  // guards state
	state *term.State // the state to restore, or nil
}

// terminal decides whether the command in the member gets a terminal.
func (a *app) terminal(o *client.ExecOptions) (*terminal, error) {
	if !o.TTY {
		return &terminal{}, nil
	}

	f, ok := a.stdin.(*os.File)
	if o.Stdin && (!ok || !term.IsTerminal(int(f.Fd()))) {
		a.notef("Unable to use a TTY - input is not a terminal")
		o.TTY = false
		return &terminal{}, nil
	}
	if !ok || !term.IsTerminal(int(f.Fd())) {
		if f, ok = a.stdout.(*os.File); !ok || !term.IsTerminal(int(f.Fd())) {
			o.Rows, o.Cols = 24, 80
			o.Term = "dumb"
			return &terminal{}, nil
		}
	}

	cols, rows, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return nil, fmt.Errorf("cannot read the terminal's size: %w", err)
	}
	o.Rows, o.Cols = uint16(rows), uint16(cols)
	o.Term = os.Getenv("TERM")
	if !o.Stdin {
		return &terminal{}, nil // without -i, Ctrl-C interrupts supctl
	}
	return &terminal{file: f}, nil
}

// raw puts the terminal in raw mode, so that all keys are forwarded unchanged.
func (t *terminal) raw() error {
	if t.file == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var err error
	t.state, err = term.MakeRaw(int(t.file.Fd()))
	if err != nil {
		return fmt.Errorf("cannot set up the terminal: %w", err)
	}
	return nil
}

// restore undoes raw. It is safe to call more than once.
func (t *terminal) restore() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.state != nil {
		_ = term.Restore(int(t.file.Fd()), t.state) // it fails when the terminal is gone
		t.state = nil
	}
}

// follow sends every new size of the terminal to the session, until done is called.
func (t *terminal) follow(s *client.Session) (done func()) {
	if t.file == nil {
		return func() {}
	}

	ch := make(chan os.Signal, 1)
	signal.Notify(ch, syscall.SIGWINCH)
	ch <- syscall.SIGWINCH // it may have changed since it was read
	var wg sync.WaitGroup
	wg.Go(func() {
		for range ch {
			if cols, rows, err := term.GetSize(int(t.file.Fd())); err == nil {
				_ = s.Resize(uint16(rows), uint16(cols)) // it fails when the session has ended
			}
		}
	})

	return func() {
		signal.Stop(ch)
		close(ch)
		wg.Wait()
	}
}
