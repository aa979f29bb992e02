package takeover

import (
	"context"
	"encoding/json"
	"os/exec"
	"path/filepath"

	"supd/configs/unit"
	"supd/supervisor/keeper"
	"supd/supervisor/sys/durable"
)

// stopIfActive has the program $0 stop the unit $1 as if its server had exited, which leaves the units that require it running.
// Any other state belongs to a start or a stop in progress, whose job this one must not replace.
const stopIfActive = `if "$0" is-active --quiet "$1"; then exec "$0" stop --no-block --job-mode=ignore-requirements "$1"; fi`

func (r *Record) ownShutdownFile(keeperDir string) string {
	return keeper.OwnShutdownFile(keeperDir, r.qualifiedMember())
}

// followOwnShutdown has the keeper stop the unit after a clean exit of the server, unless the unit would restart it.
func (r *Record) followOwnShutdown(ctx context.Context, keeperDir string) error {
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

	systemctl, err := exec.LookPath("systemctl")
	if err != nil {
		return err
	}
	text, err := json.Marshal(keeper.OwnShutdown{Statuses: statuses, StopUnit: []string{"/bin/sh", "-c", stopIfActive, systemctl, r.Service()}})
	if err != nil {
		return err
	}
	if err := durable.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return durable.WriteFile(file, text, 0o600)
}
