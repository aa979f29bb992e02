package takeover

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"supd/configs/unit"
	"supd/supervisor/keeper"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/xslices"
)

// After a server's own shutdown, its unit must become inactive without losing a systemctl start that arrives at the same time.
// A stop would cancel that start. So Deactivate restarts the unit, which systemd merges with a start, and leaves a file that makes
// systemd skip the second half. Every other start first runs the unit with starterText, even if the service is still active.
// That unit waits for Deactivate or for the end of a crash recovery, and removes the file. It never fails, because an older supd lacks its command.

const starterText = `[Unit]
Description=Wait for a shutdown or a recovery before %[1]s starts
Before=%[1]s %[3]s
StartLimitIntervalSec=0

[Service]
Type=oneshot
ExecStart=-:%[2]s prepare
`

// starter is the unit with starterText.
func (r *Record) starter() string { return r.helperUnit("start") }

// installStarter writes the unit with starterText. systemd drops the start of an active unit together with what that unit wants, so
// the services that now depend on this one must want the starter themselves.
func (r *Record) installStarter(ctx context.Context, control string) error {
	units, err := dependentsOf(ctx, r.Service(), "RequiredBy", "WantedBy", "BoundBy")
	if err != nil {
		return err
	}
	dependents := xslices.Filter(units, func(name string) bool { return strings.HasSuffix(name, ".service") })

	text := fmt.Appendf(nil, starterText, r.Service(), control, strings.Join(dependents, " "))
	if err := durable.WriteFile(unitsDir+r.starter(), text, 0o644); err != nil {
		return err
	}
	for _, dependent := range dependents {
		if err := addWants(dependent, r.starter()); err != nil {
			return err
		}
	}
	return removeWants(r.starter(), dependents...)
}

// shutdownPath is the file that Deactivate leaves.
func (g Gate) shutdownPath() string { return string(g) + ".shutdown" }

// Deactivate makes an active unit inactive. As under systemd, the units that require it keep running, and those bound to it stop.
func (g Gate) Deactivate(ctx context.Context, service string) error {
	if err := os.WriteFile(g.shutdownPath(), nil, 0o600); err != nil {
		return err
	}
	if err := RestartAlone(ctx, service); err != nil {
		return err
	}

	// systemd overlooks BindsTo during a restart. The job mode keeps this stop from replacing a start.
	bound, err := dependentsOf(ctx, service, "BoundBy")
	if len(bound) == 0 {
		return err
	}
	_, err = Systemctl(ctx, append([]string{"stop", "--no-block", "--job-mode=fail", "--"}, bound...)...)
	return err
}

// IsDeactivating reports whether Deactivate has stopped the unit, and no start has followed.
func (g Gate) IsDeactivating() (bool, error) {
	_, err := os.Stat(g.shutdownPath())
	return err == nil, ignoreMissing(err)
}

// AllowStart ends the effect of Deactivate.
func (g Gate) AllowStart() error { return remove(g.shutdownPath()) }

// RestartAlone queues a restart that affects no other unit, unless that would replace a stop.
func RestartAlone(ctx context.Context, service string) error {
	if job, err := JobOf(ctx, service); err != nil || job.Type == "stop" {
		return err
	}
	_, err := Systemctl(ctx, "try-restart", "--no-block", "--job-mode=ignore-requirements", service)
	return err
}

func (r *Record) ownShutdownFile(keeperDir string) string {
	return keeper.OwnShutdownFile(keeperDir, r.qualifiedMember())
}

// followOwnShutdown has the keeper run a command after a clean exit of the server, unless the unit would restart it.
func (r *Record) followOwnShutdown(ctx context.Context, keeperDir string, command []string) error {
	if controls, err := r.ControlsMember(ctx); !controls { // a masked or missing unit has no settings
		return err
	}
	listing, err := Systemctl(ctx, "cat", r.Service())
	if err != nil {
		return err
	}

	file := r.ownShutdownFile(keeperDir)
	statuses := unit.FinalStatuses(listing, filepath.Base(r.BlockFile()))
	if statuses == nil {
		return remove(file)
	}

	text, err := json.Marshal(keeper.OwnShutdown{Statuses: statuses, StopUnit: command})
	if err != nil {
		return err
	}
	if err := durable.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return durable.WriteFile(file, text, 0o600)
}
