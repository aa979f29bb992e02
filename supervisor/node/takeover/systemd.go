package takeover

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/xslices"
)

const unitsDir = "/etc/systemd/system/"

// A dependency can start a disabled unit, and a masked one fails its dependents and its package's scripts. A false
// condition does neither. The unit also stays enabled, so the units that it wants still start at boot.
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

// Service returns the unit's full name.
func (r *Record) Service() string { return r.Unit + ".service" }

// BlockFile is the drop-in that blocks the unit. It sorts last, because a later one could reset the conditions.
func (r *Record) BlockFile() string { return unitsDir + r.Service() + ".d/zz-moved-to-supd.conf" }

// spareBlockFile takes effect if systemctl revert or a configuration manager removes BlockFile.
func (r *Record) spareBlockFile() string {
	return strings.Replace(r.BlockFile(), "/etc/", "/usr/local/lib/", 1)
}

// mounter is the unit that calls ShowPaths in the host's mount namespace, which the daemon cannot change.
func (r *Record) mounter() string { return "supd-paths-" + strings.ReplaceAll(r.Service(), "@", ":") }

func (r *Record) mounterLink() string { return unitsDir + "sysinit.target.wants/" + r.mounter() }

// Block keeps the unit from starting, and has systemd run mountCommand at every boot.
func (r *Record) Block(ctx context.Context, mountCommand []string) error {
	if err := durable.MkdirAll(filepath.Dir(r.mounterLink()), 0o755); err != nil {
		return err
	}
	if err := os.Symlink(unitsDir+r.mounter(), r.mounterLink()); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}

	// Some systems have a read-only /usr/local, and get only the first drop-in.
	if err := r.writeBlock(r.spareBlockFile()); err != nil && !errors.Is(err, syscall.EROFS) {
		return err
	}
	command := strings.ReplaceAll(strings.Join(xslices.Map(mountCommand, strconv.Quote), " "), "%", "%%")
	return reloadAfter(ctx,
		durable.SyncDir(filepath.Dir(r.mounterLink())),
		durable.WriteFile(unitsDir+r.mounter(), fmt.Appendf(nil, mounterText, r.Service(), command), 0o644),
		r.writeBlock(r.BlockFile()))
}

func (r *Record) writeBlock(path string) error {
	if err := durable.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return durable.WriteFile(path, fmt.Appendf(nil, blockText, r.Unit), 0o644)
}

// Unblock reverses Block.
func (r *Record) Unblock(ctx context.Context) error {
	return reloadAfter(ctx, remove(r.mounterLink()), remove(unitsDir+r.mounter()), remove(r.spareBlockFile()), remove(r.BlockFile()))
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

// CheckDependents refuses a service whose unit must be active for another unit to run.
func (r *Record) CheckDependents(ctx context.Context) error {
	units, err := Systemctl(ctx, "show", "-P", "BoundBy,RequisiteOf", r.Service())
	if units != "" {
		return fmt.Errorf("%s cannot run while this unit is inactive. Replace BindsTo or Requisite there with Wants, and run: systemctl daemon-reload",
			strings.Join(strings.Fields(units), ", "))
	}
	return err
}
