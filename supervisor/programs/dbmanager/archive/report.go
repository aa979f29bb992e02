package archive

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"supd/supervisor/spec"
)

// Need is a repair that a command asks supd to make.
type Need string

// The repairs.
const (
	NeedsBase    Need = "base"
	NeedsLineage Need = "lineage"
)

// Report is the result of a check, or the repair that another backup asks for.
type Report struct {
	// Window is the latest period that can be restored, or zero.
	Window spec.RecoveryWindow
	// Gaps counts the base backups that are damaged, or that a gap separates from the window.
	Gaps  int
	Needs Need
	// Damaged names the backup or log file that a restore test could not read.
	Damaged string
}

// Tell prints the report for supd, which uses the last one.
func (c *Call) Tell(r Report) {
	words := []string{fmt.Sprintf("gaps=%d", r.Gaps)}
	if !r.Window.From.IsZero() {
		words = append(words, "from="+formatTime(r.Window.From), "until="+formatTime(r.Window.Until), fmt.Sprintf("continuous=%t", r.Window.Continuous))
	}
	if r.Needs != "" {
		words = append(words, "needs="+string(r.Needs))
	}
	if r.Damaged != "" {
		words = append(words, "damaged="+r.Damaged)
	}
	fmt.Fprintln(c.Stdout, "supd-archive:", strings.Join(words, " "))
}

// Ask tells supd about a repair, and returns the error that explains why it is needed.
func (c *Call) Ask(need Need, format string, args ...any) error {
	c.Tell(Report{Needs: need})
	return fmt.Errorf(format, args...)
}

// tellContents prints the newest of the backups and windows that a check has found.
func (c *Call) tellContents(contents spec.ArchiveContents) error {
	contents.Backups = contents.Backups[max(0, len(contents.Backups)-spec.MaxArchivedBackups):]
	contents.Windows = contents.Windows[max(0, len(contents.Windows)-spec.MaxArchiveWindows):]
	return c.tellJSON("supd-contents", contents)
}

// TellEnded prints the windows and warnings of lineages that have ended, by ID.
func (c *Call) TellEnded(found map[string]spec.ArchiveContents) error {
	return c.tellJSON("supd-ended", found)
}

func (c *Call) tellJSON(prefix string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("cannot encode the contents of the archive: %w", err)
	}
	fmt.Fprintf(c.Stdout, "%s: %s\n", prefix, text)
	return nil
}

// Progress prints what a restore is doing now. supctl restore --wait shows the latest line.
func (c *Call) Progress(format string, args ...any) {
	fmt.Fprintf(c.Stderr, "supd-progress: %s\n", fmt.Sprintf(format, args...))
}

// Restored prints where a restore has stopped. supctl restore --wait shows the line at its end.
func (c *Call) Restored(format string, args ...any) {
	fmt.Fprintf(c.Stderr, "supd-restored: %s\n", fmt.Sprintf(format, args...))
}

// ExitStatus is the error of a command that answers with its exit status, and has no problem to report.
type ExitStatus int

func (s ExitStatus) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

// Finish reports the error of a command, and returns its exit status. supd shows the error in the set's status, so it
// must not quote the user's data.
func (c *Call) Finish(err error) int {
	if err == nil {
		return 0
	}
	if status, silent := errors.AsType[ExitStatus](err); silent {
		return int(status)
	}
	c.tellProblem(err)
	return 1
}

func (c *Call) tellProblem(err error) {
	fmt.Fprintln(c.Stderr, "supd-problem:", strings.ReplaceAll(err.Error(), "\n", ". "))
}

func formatTime(t time.Time) string { return t.UTC().Format(spec.RestoreTimeLayout) }
