// Package systemctl asks systemd about its units, and gives it orders.
package systemctl

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// Patience limits the wait for a job, because a unit's own timeouts can be infinite.
const Patience = time.Hour

// Run runs systemctl, and returns its output.
func Run(ctx context.Context, args ...string) (string, error) {
	return runProgram(ctx, "systemctl", args...)
}

func runProgram(ctx context.Context, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()

	var complaint strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env, cmd.Stderr = ChildEnv(), &complaint
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, strings.TrimSpace(complaint.String()))
	}
	return strings.TrimSpace(string(out)), nil
}

// ResetAndStart starts units even if they have reached their start limits, as an application's restarts during an outage can cause.
// Such a unit would also fail the units that require it, so all resets precede the first start. options are those of systemctl start.
func ResetAndStart(ctx context.Context, units []string, options ...string) error {
	// A reset fails if systemd has unloaded the unit, and is then not needed.
	_, resetErr := Run(ctx, slices.Concat([]string{"reset-failed", "--"}, units)...)
	if _, err := Run(ctx, slices.Concat([]string{"start"}, options, []string{"--"}, units)...); err != nil {
		return errors.Join(err, resetErr)
	}
	return nil
}

// IsJobCanceled reports whether Run has failed because another job has replaced the one that it waited for. systemctl has no exit status
// for that, and does not translate its messages.
func IsJobCanceled(err error) bool {
	return err != nil && strings.Contains(err.Error(), ": Job for ") && strings.HasSuffix(err.Error(), " canceled.")
}

// ChildEnv returns the environment for a child of a unit's main process. systemd logs a warning for each notification of a child.
func ChildEnv() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "NOTIFY_SOCKET=") })
}

// Show returns some properties of a unit, by name.
func Show(ctx context.Context, unit string, properties ...string) (map[string]string, error) {
	text, err := Run(ctx, "show", "-p", strings.Join(properties, ","), "--", unit)
	return ParseProperties(text), err
}

// ParseProperties reads what systemctl show prints for one unit.
func ParseProperties(text string) map[string]string {
	values := map[string]string{}
	for line := range strings.SplitSeq(text, "\n") {
		name, value, _ := strings.Cut(line, "=")
		values[name] = value
	}
	return values
}

// JobOf returns what systemd is doing with a unit or is about to do, as a verb such as start. It returns "" if the unit has no job.
func JobOf(ctx context.Context, unit string) (string, error) {
	line, err := Run(ctx, "list-jobs", "--no-legend", "--full", "--", unit)
	columns := strings.Fields(line) // ID, unit, type and state
	if len(columns) < 3 {
		return "", err
	}
	return columns[2], nil
}

// HasFailedDependency reports whether systemd has dropped the unit's latest job since the boot, because a required unit did not start.
// The unit then looks like one that was stopped, and only the journal has the job's result.
func HasFailedDependency(ctx context.Context, unit string) (bool, error) {
	result, err := runProgram(ctx, "journalctl", "--quiet", "--boot", "--lines=1", "--output=cat", "--output-fields=JOB_RESULT",
		"_PID=1", "UNIT="+unit, "JOB_TYPE=start", "JOB_TYPE=stop")
	return result == "dependency", err
}

// StartsAtBoot reports whether the boot's target pulls the unit in. An enabled unit may only be wanted by a disabled one, as
// Debian's PostgreSQL clusters are by postgresql.service.
func StartsAtBoot(ctx context.Context, unit string) (bool, error) {
	target, err := Run(ctx, "show", "-P", "Id", "default.target")
	if err != nil {
		return false, err
	}
	starters, err := Reachable(ctx, unit, []string{"WantedBy", "RequiredBy"}, func(string) (bool, error) { return true, nil })
	return slices.Contains(starters, target), err
}

// Reachable returns the units to which some properties, such as RequiredBy, lead from a unit, directly or through each other.
// It omits the units that follow rejects, and does not continue through them.
func Reachable(ctx context.Context, unit string, properties []string, follow func(unit string) (bool, error)) ([]string, error) {
	found, isSeen := []string{unit}, map[string]bool{unit: true}
	for i := 0; i < len(found); i++ {
		names, err := Run(ctx, "show", "-P", strings.Join(properties, ","), "--", found[i])
		if err != nil {
			return found[1:], err
		}

		for name := range strings.FieldsSeq(names) {
			name = unquote(name)
			if isSeen[name] {
				continue
			}
			isSeen[name] = true

			isFollowed, err := follow(name)
			if err != nil {
				return found[1:], err
			}
			if isFollowed {
				found = append(found, name)
			}
		}
	}
	return found[1:], nil
}

// unquote reverses the quoting of a name with an escape sequence, such as mnt-my\x2dfiles.mount.
func unquote(name string) string {
	return strings.ReplaceAll(strings.Trim(name, `"`), `\\`, `\`)
}
