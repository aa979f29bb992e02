package takeover

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"supd/supervisor/keeper"
	"supd/supervisor/node/unitproxy"
	"supd/supervisor/sys/systemctl"
)

// This file gives the units that releases 0.7.0 and 0.8.0 have imported a proxy, while their servers keep running.
// 0.7.0 only blocked a unit. 0.8.0 made it a oneshot service with two helper units. Under both, the member started at every boot.

// OneshotCommand is the command of supd that a unit of 0.8.0 runs.
const OneshotCommand = "control-member"

// NeedsChangeover reports whether an earlier release has imported the unit, and ChangeOver has not finished for it. ChangeOver writes
// the settings file last, so a new drop-in without that file means that it was interrupted.
func (r *Record) NeedsChangeover() bool {
	if r.Phase != Imported || !r.hasDropInWith("") {
		return false
	}
	return !r.hasDropInWith(unitproxy.Command) || !exists(r.settingsFile())
}

// IsOnlyBlocked reports whether the unit has the drop-in of 0.7.0.
func (r *Record) IsOnlyBlocked() bool {
	return r.hasDropInWith("") && !r.hasDropInWith(unitproxy.Command) && !r.IsOneshot()
}

// IsOneshot reports whether the unit has the drop-in of 0.8.0.
func (r *Record) IsOneshot() bool { return r.hasDropInWith(OneshotCommand) }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// requestChangeover has the mounter change a unit of 0.8.0 over, because the daemon cannot write to /etc. The keeper no longer
// tells such a unit about its server's shutdown, so it must not wait for supd upgrade.
func (r *Record) requestChangeover(ctx context.Context) error {
	if controls, err := r.ControlsMember(ctx); err != nil || !controls {
		return errors.Join(err, fmt.Errorf("systemctl stop %s would not stop member %s, because an earlier version has imported the unit. "+
			"If the unit is masked or missing, restore it. Then run: supd upgrade", r.Unit, r.Member()))
	}
	if _, err := systemctl.Run(ctx, "start", r.mounter()); err != nil {
		return fmt.Errorf("%s does not follow its server yet: %w. Run: supd upgrade", r.Service(), err)
	}
	return nil
}

// ErrNotLoaded means that a unit is masked or missing.
var ErrNotLoaded = errors.New("the unit is masked or missing")

// ChangeOver gives the unit its proxy, and can be repeated after an interruption. isEnabledNow means that it had to add the unit
// to the boot. After ErrNotLoaded or ErrOrderingCycle, nothing has changed.
func (r *Record) ChangeOver(ctx context.Context, p Programs) (isEnabledNow bool, _ error) {
	unit, err := systemctl.Show(ctx, r.Service(), "LoadState", "UnitFileState", "FragmentPath")
	if err != nil {
		return false, err
	}
	if unit["LoadState"] != "loaded" {
		return false, ErrNotLoaded
	}
	if r.IsOnlyBlocked() { // a unit of 0.8.0 already has its order
		if err := r.CheckOrder(ctx); err != nil {
			return false, err
		}
	}

	// The member used to start at every boot. From now on, only the unit starts it.
	startsAtBoot, err := systemctl.StartsAtBoot(ctx, r.Service())
	if err != nil {
		return false, err
	}
	isEnabledNow = unit["UnitFileState"] == "disabled" || !startsAtBoot
	if isEnabledNow {
		if err := addWants("multi-user.target", unit["FragmentPath"], r.Service()); err != nil {
			return false, err
		}
	}

	// Without its settings, the unit counts as unfinished. Edits that 0.8.0 has noticed must still be reported afterward.
	earlierSettings := r.settingsFile() + ".earlier"
	if err := ignoreMissing(rename(r.settingsFile(), earlierSettings)); err != nil {
		return isEnabledNow, err
	}
	if err := r.Control(ctx, p); err != nil {
		return isEnabledNow, err
	}
	startErr := r.startProxy(ctx, p)
	if startErr != nil && !errors.Is(startErr, ErrStartRefused) {
		return isEnabledNow, startErr
	}
	if err := reloadAfter(ctx, r.removeOneshotHelpers(ctx, p)); err != nil {
		return isEnabledNow, err
	}

	if exists(earlierSettings) {
		return isEnabledNow, errors.Join(startErr, rename(earlierSettings, r.settingsFile()))
	}
	return isEnabledNow, errors.Join(startErr, r.AcceptEdits(ctx))
}

// startProxy starts the main process of a unit that an operator has not stopped. A oneshot unit is active without one, so it
// restarts. That restart reaches neither its dependents nor the server: see unitproxy.Proxy.Finish.
func (r *Record) startProxy(ctx context.Context, p Programs) error {
	gate, err := r.Proxied(p).Gate.Read()
	switch {
	case err != nil || gate.IsStopped() || gate.HasProxy:
		return err
	case gate.Unit == "" || gate.Closed:
		return r.Activate(ctx)
	}
	_, err = systemctl.Run(ctx, "restart", "--no-block", "--job-mode=ignore-requirements", r.Service())
	return err
}

// removeOneshotHelpers removes the two units and the keeper's file with which 0.8.0 started and stopped an imported unit. The proxy
// replaces them, and a remaining helper would start or stop the unit on its own.
func (r *Record) removeOneshotHelpers(ctx context.Context, p Programs) error {
	stopper := r.helperUnit("stop")
	if exists(unitsDir + stopper) { // it would otherwise stay active without its file
		if _, err := systemctl.Run(ctx, "stop", stopper); err != nil {
			return err
		}
	}
	ownShutdown := filepath.Join(p.KeeperDir, "units", keeper.FileName(r.qualifiedMember())+".json")
	return errors.Join(remove(unitsDir+stopper), removeUnit(r.helperUnit("start")), remove(ownShutdown))
}
