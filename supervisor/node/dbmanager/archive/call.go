// Package archive has what the archive commands of all databases share: their variables, their reports to supd, and the
// lineages in a repository. core/programs/ARCHIVES.md describes the protocol.
package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/user"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/node/dbmanager/manager"
)

// RunDir is the scratch directory that a process shares with its backups.
const RunDir = "/opt/supd-program/run"

// Command is one command of supd-db.
type Command func(context.Context, *Call) error

// Call is one run of a command.
type Call struct {
	Args []string
	// Env holds the variables of the process, as NAME=VALUE.
	Env            []string
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// RunDir is the directory for small temporary files.
	RunDir string
}

// NewCall describes a command that runs inside a member.
func NewCall(args, env []string, stdin io.Reader, stdout, stderr io.Writer) *Call {
	return &Call{Args: args, Env: env, Stdin: stdin, Stdout: stdout, Stderr: stderr, RunDir: RunDir}
}

// Getenv returns the last value of a variable, or "".
func (c *Call) Getenv(name string) string { return manager.Env(c.Env).Get(name) }

// Node returns the name of the member's node.
func (c *Call) Node() string { return c.Getenv("SUP_NODE") }

// User returns the name of the user that runs the command.
func (c *Call) User() string {
	if current, err := user.Current(); err == nil && current.Username != "" {
		return current.Username
	}
	return c.Getenv("USER")
}

// NeedArgs fails unless the command has one argument for each name.
func (c *Call) NeedArgs(names ...string) error {
	if len(c.Args) != len(names) {
		return fmt.Errorf("the command takes the arguments %q, but got %q", names, c.Args)
	}
	return nil
}

// Run is what supd passes to a base backup, a check or a restore test.
type Run struct {
	Lineage string
	Keep    time.Duration
	// Expired lists the lineages that a base backup deletes.
	Expired []string
	// Ended lists the earlier lineages that a check examines.
	Ended []string
	// New is true on the first day of a set that was not restored.
	New bool
	// Suspect is true while the restore test fails, and with Full.
	Suspect bool
	// Full is true if a user has requested a full backup.
	Full bool
	// Requested is true if the run does not follow from the schedule. A check then examines as much as it can.
	Requested bool
	// Damaged is the backup or log file that the last restore test could not read, or "".
	Damaged string
}

// Run reads the variables of a backup.
func (c *Call) Run() (Run, error) {
	seconds, err := strconv.ParseInt(c.Getenv("SUP_ARCHIVE_KEEP"), 10, 64)
	if err != nil || seconds < 0 {
		return Run{}, errors.New("supd must start this command, because SUP_ARCHIVE_KEEP is not a number of seconds")
	}

	return Run{
		Lineage:   c.Getenv("SUP_ARCHIVE_LINEAGE"),
		Keep:      time.Duration(seconds) * time.Second,
		Expired:   strings.Fields(c.Getenv("SUP_ARCHIVE_EXPIRED")),
		Ended:     strings.Fields(c.Getenv("SUP_ARCHIVE_ENDED")),
		New:       c.Getenv("SUP_ARCHIVE_NEW") == "true",
		Suspect:   c.Getenv("SUP_ARCHIVE_SUSPECT") == "true",
		Full:      c.Getenv("SUP_ARCHIVE_FULL") == "true",
		Requested: c.Getenv("SUP_ARCHIVE_REQUESTED") == "true",
		Damaged:   c.Getenv("SUP_ARCHIVE_DAMAGED"),
	}, nil
}

// Missing returns the error for a program that is not installed. packages are Debian's names.
func (c *Call) Missing(what, packages string) error {
	if c.Getenv("PROGRAM_IN_IMAGE") != "" {
		return fmt.Errorf("%s is not in the image %s. Build an image that adds the Debian package %s", what, c.Getenv("PROGRAM_IMAGE"), packages)
	}

	advice := "run: apt-get install " + packages
	if !Exists("/usr/bin/apt-get") && Exists("/usr/bin/dnf") {
		advice = "install it with dnf. Its Debian package is " + packages
	}
	return fmt.Errorf("%s is not installed on node %s; there, %s", what, c.Node(), advice)
}

// Exists reports whether a path exists.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
