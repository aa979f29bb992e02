package takeover

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/xslices"
)

const unitsDir = "/etc/systemd/system/"

// blockText is the drop-in while the data moves. A dependency can start a disabled unit, and a masked one fails its
// dependents and its package's scripts. A false condition does neither.
const blockText = `# supd runs this service. To return it to systemd, run: supd import --unit %s --undo
[Unit]
ConditionPathExists=!/
`

// The mounts precede all timers and ordinary services, and do not depend on the daemon.
const mounterText = `[Unit]
Description=Volumes of supd at the old paths of %s
DefaultDependencies=no
After=local-fs.target
Before=sysinit.target systemd-tmpfiles-setup.service
StartLimitIntervalSec=0

[Service]
Type=oneshot
TimeoutStartSec=1min
ExecStart=:%s
`

// Systemctl runs systemctl, and returns its output.
func Systemctl(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Hour) // a unit's own timeouts can be infinite
	defer cancel()

	var complaint strings.Builder
	cmd := exec.CommandContext(ctx, "systemctl", args...)
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(complaint.String()))
	}
	return strings.TrimSpace(string(out)), nil
}

// Job is what systemd is doing with a unit, or is about to do. Its Type is a verb of systemctl, such as start.
type Job struct{ ID, Type string }

// JobOf returns the unit's job, which is zero if it has none.
func JobOf(ctx context.Context, service string) (Job, error) {
	line, err := Systemctl(ctx, "list-jobs", "--no-legend", "--full", service)
	columns := strings.Fields(line) // ID, unit, type and state
	if len(columns) < 3 {
		return Job{}, err
	}
	return Job{ID: columns[0], Type: columns[2]}, nil
}

// Service returns the unit's full name.
func (r *Record) Service() string { return r.Unit + ".service" }

// BlockFile is the drop-in that keeps the unit from running its own server. It sorts last, because a later one could override it.
func (r *Record) BlockFile() string { return unitsDir + r.Service() + ".d/zz-moved-to-supd.conf" }

// spareBlockFile takes effect if systemctl revert or a configuration manager removes BlockFile.
func (r *Record) spareBlockFile() string {
	return strings.Replace(r.BlockFile(), "/etc/", "/usr/local/lib/", 1)
}

// helperUnit names a unit that supd adds for the service.
func (r *Record) helperUnit(job string) string {
	return "supd-" + job + "-" + strings.ReplaceAll(r.Service(), "@", ":")
}

// mounter is the unit that calls ShowPaths in the host's mount namespace, which the daemon cannot change.
func (r *Record) mounter() string { return r.helperUnit("paths") }

// addWants makes one unit want another that supd has written.
func addWants(unit, wanted string) error {
	dir := unitsDir + unit + ".wants/"
	if err := durable.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := os.Symlink(unitsDir+wanted, dir+wanted); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return durable.SyncDir(dir)
}

// removeWants reverses addWants for all units but the kept ones.
func removeWants(wanted string, kept ...string) error {
	links, err := filepath.Glob(unitsDir + "*.wants/" + strings.ReplaceAll(wanted, `\`, `\\`))
	for _, link := range links {
		if unit := strings.TrimSuffix(filepath.Base(filepath.Dir(link)), ".wants"); !slices.Contains(kept, unit) {
			err = errors.Join(err, remove(link))
		}
	}
	return err
}

// removeUnit removes a unit that supd has written, with the links of addWants.
func removeUnit(name string) error { return errors.Join(removeWants(name), remove(unitsDir+name)) }

// Block keeps the unit from starting, and has systemd mount the old paths at every boot. A unit that controls the member
// keeps doing so.
func (r *Record) Block(ctx context.Context, p Programs) error {
	mount := commandLine(p.Supd, "import", "--unit", r.Unit, "--mount", "--data-dir", p.DataDir, "--socket", p.Socket)
	err := errors.Join(
		addWants("sysinit.target", r.mounter()),
		durable.WriteFile(unitsDir+r.mounter(), fmt.Appendf(nil, mounterText, r.Service(), mount), 0o644))

	controls, showErr := r.ControlsMember(ctx)
	if controls || showErr != nil {
		return reloadAfter(ctx, err, showErr)
	}
	return reloadAfter(ctx, err, r.writeDropIns(fmt.Sprintf(blockText, r.Unit)))
}

// commandLine quotes a command for a unit file.
func commandLine(words ...string) string {
	return withoutSpecifiers(strings.Join(xslices.Map(words, strconv.Quote), " "))
}

func withoutSpecifiers(text string) string { return strings.ReplaceAll(text, "%", "%%") }

func (r *Record) writeDropIns(text string) error {
	write := func(path string) error {
		if err := durable.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		return durable.WriteFile(path, []byte(text), 0o644)
	}

	// Some systems have a read-only /usr/local, and get only the first drop-in.
	if err := write(r.spareBlockFile()); err != nil && !errors.Is(err, syscall.EROFS) {
		return err
	}
	return write(r.BlockFile())
}

// Unblock reverses Block and Control.
func (r *Record) Unblock(ctx context.Context, socket, keeperDir string) error {
	controls, err := r.ControlsMember(ctx)
	if controls { // systemd would otherwise take the service for running
		err = r.Stop(ctx)
	}
	if err != nil {
		return err
	}
	return reloadAfter(ctx, r.retireStopper(ctx), r.Gate(socket).Remove(), remove(r.settingsFile()), remove(r.ownShutdownFile(keeperDir)),
		removeUnit(r.mounter()), removeUnit(r.starter()), remove(r.spareBlockFile()), remove(r.BlockFile()))
}

// reloadAfter has systemd read its files again, unless one of the changes to them has failed.
func reloadAfter(ctx context.Context, changes ...error) error {
	if err := errors.Join(changes...); err != nil {
		return err
	}
	_, err := Systemctl(ctx, "daemon-reload")
	return err
}

// Stop stops the unit, but not the units that require it.
func (r *Record) Stop(ctx context.Context) error {
	if err := r.noteBoundUnits(ctx); err != nil {
		return err
	}
	if _, err := Systemctl(ctx, "stop", "--job-mode=ignore-requirements", r.Service()); err != nil {
		return err
	}

	// With some values of KillMode, processes outlive the stop. systemd keeps the cgroup for as long as they do.
	cgroup, err := Systemctl(ctx, "show", "-P", "ControlGroup", r.Service())
	if err != nil || cgroup == "" {
		return err
	}
	left, err := os.ReadFile(filepath.Join("/sys/fs/cgroup", cgroup, "cgroup.procs"))
	if len(left) > 0 {
		return fmt.Errorf("the unit has left processes running (%s). Set KillMode=mixed, and try again", strings.Join(strings.Fields(string(left)), ", "))
	}
	return ignoreMissing(err)
}

// noteBoundUnits records the active units with BindsTo, which systemd stops together with the service in any job mode.
func (r *Record) noteBoundUnits(ctx context.Context) error {
	units, err := dependentsOf(ctx, r.Service(), "BoundBy")
	if len(units) == 0 {
		return err
	}
	for _, unit := range units {
		state, err := Systemctl(ctx, "show", "-P", "ActiveState", "--", unit)
		if err != nil {
			return err
		}
		if state == "active" {
			r.Bound = xslices.AppendNew(r.Bound, unit)
		}
	}
	return r.Save()
}

// Start starts the unit and waits for it. It then starts the units that Stop has taken down with it.
func (r *Record) Start(ctx context.Context) error {
	if _, err := Systemctl(ctx, "start", r.Service()); err != nil || len(r.Bound) == 0 {
		return err
	}
	if _, err := Systemctl(ctx, append([]string{"start", "--no-block", "--"}, r.Bound...)...); err != nil {
		return err
	}
	r.Bound = nil
	return r.Save()
}
