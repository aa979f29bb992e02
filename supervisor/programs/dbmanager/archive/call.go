// Package archive has what the archive commands of all databases share: their variables, their reports to supd, and the
// lineages in a repository. programs/builtin/ARCHIVES.md describes the protocol.
package archive

import (
	"context"
	"errors"
	"fmt"
	"os/user"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/phrase"
)

// RunDir is the scratch directory that a process shares with its backups.
const RunDir = "/opt/supd-program/run"

// Command is one command of supd-db.
type Command func(context.Context, *Call) error

// Call is one run of a command. Its RunDir is for small temporary files.
type Call struct{ *manager.Call }

// Node returns the name of the member's node.
func (c *Call) Node() string { return c.Env.Get("SUP_NODE") }

// User returns the name of the user that runs the command.
func (c *Call) User() string {
	if current, err := user.Current(); err == nil && current.Username != "" {
		return current.Username
	}
	return c.Env.Get("USER")
}

// Run is what supd passes to a base backup, a check or a restore test.
type Run struct {
	Lineage string
	Keep    time.Duration
	// Expired lists the lineages that a base backup deletes.
	Expired []string
	// Ended lists the earlier lineages that a check examines.
	Ended []string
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
	seconds, err := strconv.ParseInt(c.Env.Get("SUP_ARCHIVE_KEEP"), 10, 64)
	if err != nil || seconds < 0 {
		return Run{}, errors.New("supd must start this command, because SUP_ARCHIVE_KEEP is not a number of seconds")
	}

	return Run{
		Lineage:   c.Env.Get("SUP_ARCHIVE_LINEAGE"),
		Keep:      time.Duration(seconds) * time.Second,
		Expired:   strings.Fields(c.Env.Get("SUP_ARCHIVE_EXPIRED")),
		Ended:     strings.Fields(c.Env.Get("SUP_ARCHIVE_ENDED")),
		Suspect:   c.Env.Get("SUP_ARCHIVE_SUSPECT") == "true",
		Full:      c.Env.Get("SUP_ARCHIVE_FULL") == "true",
		Requested: c.Env.Get("SUP_ARCHIVE_REQUESTED") == "true",
		Damaged:   c.Env.Get("SUP_ARCHIVE_DAMAGED"),
	}, nil
}

// Missing returns the error for a program that is not installed. packages are Debian's names.
func (c *Call) Missing(what, packages string) error {
	if c.Env.Get("PROGRAM_IN_IMAGE") != "" {
		return fmt.Errorf("%s is not in the image %s. Build an image that adds the Debian package %s", what, c.Env.Get("PROGRAM_IMAGE"), packages)
	}

	usesDNF := !manager.Exists("/usr/bin/apt-get") && manager.Exists("/usr/bin/dnf")
	return errors.New(phrase.NotInstalled(what, c.Node(), packages, usesDNF))
}
