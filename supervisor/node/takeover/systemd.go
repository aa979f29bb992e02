package takeover

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"supd/configs/unit"
	"supd/supervisor/node/unitproxy"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/systemctl"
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

// Service returns the unit's full name.
func (r *Record) Service() string { return r.Unit + ".service" }

// BlockFile is the drop-in that keeps the unit from running its own server. It sorts last, because a later one could override it.
func (r *Record) BlockFile() string { return unitsDir + r.Service() + ".d/" + unit.ImportDropIn }

// spareBlockFile takes effect if systemctl revert or a configuration manager removes BlockFile.
func (r *Record) spareBlockFile() string {
	return strings.Replace(r.BlockFile(), "/etc/", "/usr/local/lib/", 1)
}

// helperUnit names a unit that supd adds for the service. The name has no @, with which systemd would take it for a template's instance.
func (r *Record) helperUnit(job string) string {
	return "supd-" + job + "-" + strings.ReplaceAll(r.Service(), "@", ":")
}

// mounter is the unit that calls ShowPaths in the host's mount namespace, which the daemon cannot change.
func (r *Record) mounter() string { return r.helperUnit("paths") }

// addWants makes a target want the unit of the given name and file. Unlike systemctl enable, it syncs the link, so that the unit also
// starts after a power failure.
func addWants(target, file, name string) error {
	dir := unitsDir + target + ".wants/"
	if err := durable.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := os.Symlink(file, dir+name); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return durable.SyncDir(dir)
}

// removeUnit removes a unit that supd has written, with the links to it.
func removeUnit(name string) error {
	links, err := filepath.Glob(unitsDir + "*.wants/" + strings.ReplaceAll(name, `\`, `\\`))
	for _, link := range links {
		err = errors.Join(err, remove(link))
	}
	return errors.Join(err, remove(unitsDir+name))
}

// Block keeps the unit from starting its own server while the data moves, and has systemd mount the old paths at every boot. A unit that
// already controls the member keeps its drop-in, which starts no server either. Replacing it would cut the member off from systemctl.
func (r *Record) Block(ctx context.Context, p Programs) error {
	mount := commandLine(p.Supd, "import", "--unit", r.Unit, "--mount", "--data-dir", p.DataDir, "--socket", p.Socket)
	err := errors.Join(
		addWants("sysinit.target", unitsDir+r.mounter(), r.mounter()),
		durable.WriteFile(unitsDir+r.mounter(), fmt.Appendf(nil, mounterText, r.Service(), mount), 0o644))

	controls, showErr := r.ControlsMember(ctx)
	if controls || showErr != nil {
		return reloadAfter(ctx, err, showErr)
	}
	return reloadAfter(ctx, err, r.writeDropIns(fmt.Sprintf(blockText, r.Unit)))
}

// commandLine quotes a command for a unit file, so that systemd neither splits a path at its spaces nor expands a % in it.
func commandLine(words ...string) string {
	return withoutSpecifiers(strings.Join(xslices.Map(words, strconv.Quote), " "))
}

func withoutSpecifiers(text string) string { return strings.ReplaceAll(text, "%", "%%") }

// writeDropIns writes supd's drop-in twice. If systemctl revert or a configuration manager removes the one in /etc, the spare still keeps
// the unit from starting a second server on the member's data.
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

// Unblock reverses Block and Control for an undo, so that the unit runs its own server again. It saves the dependents that supd had
// stopped before it deletes the agenda, which is the only list of them.
func (r *Record) Unblock(ctx context.Context, p Programs) error {
	controls, err := r.ControlsMember(ctx)
	if controls { // systemd would otherwise take the service for running
		err = r.stopUnit(ctx)
	}
	if err != nil {
		return err
	}

	// The units that have stopped with the member start again with the service.
	agenda, err := r.Proxied(p).Agenda()
	for _, dependent := range agenda.Dependents {
		r.Bound = xslices.AppendNew(r.Bound, dependent.Unit)
	}
	if err := errors.Join(err, r.Save()); err != nil {
		return err
	}
	return reloadAfter(ctx, r.removeOneshotHelpers(ctx, p), r.Proxied(p).Remove(ctx), remove(r.settingsFile()),
		removeUnit(r.mounter()), remove(r.spareBlockFile()), remove(r.BlockFile()))
}

// reloadAfter has systemd read its files again, unless one of the changes to them has failed.
func reloadAfter(ctx context.Context, changes ...error) error {
	if err := errors.Join(changes...); err != nil {
		return err
	}
	_, err := systemctl.Run(ctx, "daemon-reload")
	return err
}

// Stop stops the unit's own server. It fails if the unit leaves processes behind, because they could write to the data while it moves.
func (r *Record) Stop(ctx context.Context) error {
	if err := r.stopUnit(ctx); err != nil {
		return err
	}

	// With some values of KillMode, processes outlive the stop. systemd keeps the cgroup for as long as they do.
	cgroup, err := systemctl.Run(ctx, "show", "-P", "ControlGroup", r.Service())
	if err != nil || cgroup == "" {
		return err
	}
	left, err := os.ReadFile(filepath.Join("/sys/fs/cgroup", cgroup, "cgroup.procs"))
	if len(left) > 0 {
		return fmt.Errorf("the unit has left processes running (%s). Set KillMode=mixed, and try again", strings.Join(strings.Fields(string(left)), ", "))
	}
	return ignoreMissing(err)
}

// stopUnit stops the unit, but not the units that require it. It repeats the stop while starts replace it. An application that
// restarts because it has lost its server queues such a start.
func (r *Record) stopUnit(ctx context.Context) error {
	if err := r.noteDependents(ctx); err != nil {
		return err
	}

	deadline := time.Now().Add(systemctl.Patience)
	for {
		_, err := systemctl.Run(ctx, "stop", "--job-mode=ignore-requirements", r.Service())
		if !systemctl.IsJobCanceled(err) || time.Now().After(deadline) {
			return err
		}
	}
}

// noteDependents records the units that may have to start again. systemd stops those with BindsTo together with the service
// in any job mode, and the others can fail without it.
func (r *Record) noteDependents(ctx context.Context) error {
	bound, err := systemctl.Reachable(ctx, r.Service(), []string{"BoundBy"}, func(unit string) (bool, error) {
		state, err := systemctl.Run(ctx, "show", "-P", "ActiveState", "--", unit)
		return state == "active", err
	})
	if err != nil {
		return err
	}
	for _, unit := range bound {
		r.Bound = xslices.AppendNew(r.Bound, unit)
	}

	if r.Dependents, err = unitproxy.AddRunningDependents(ctx, r.Dependents, r.Service()); err != nil {
		return err
	}
	return r.Save()
}

// Start starts the unit and waits for it. It then starts the units that Stop has taken down with it.
func (r *Record) Start(ctx context.Context) error {
	if err := systemctl.ResetAndStart(ctx, []string{r.Service()}); err != nil || len(r.Bound) == 0 {
		return err
	}
	if _, err := systemctl.Run(ctx, append([]string{"start", "--no-block", "--"}, r.Bound...)...); err != nil {
		return err
	}
	r.Bound = nil
	return r.Save()
}

// ResumeDependents tries once to start the units that have failed since Stop.
func (r *Record) ResumeDependents(ctx context.Context) error {
	_, err := unitproxy.Resume(ctx, r.Dependents...)
	r.Dependents = nil
	return errors.Join(err, r.Save())
}
