package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"supd/supervisor/node/takeover"
	"supd/supervisor/spec"
	"supd/supervisor/sys/flock"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/systemctl"
)

// This file has the commands' part in giving the imports of releases 0.7.0 and 0.8.0 a proxy.

// earlierImport is an import without a proxy, as it was before the upgrade.
type earlierImport struct {
	*takeover.Record
	wasDisabled bool
}

// findEarlierImports precedes the restart of the daemon, which changes some of them over before this command can.
func (h *hostSetup) findEarlierImports(ctx context.Context) (found []earlierImport, _ error) {
	records, err := takeover.LoadAll(h.cfg.DataDir)
	for _, r := range records {
		if r.NeedsChangeover() {
			state, showErr := systemctl.Run(ctx, "show", "-P", "UnitFileState", r.Service())
			found, err = append(found, earlierImport{r, state == "disabled"}), errors.Join(err, showErr)
		}
	}
	return found, err
}

// changeImportsOver follows the restart of the daemon, because one of 0.7.0 would start a member whose unit is stopped.
func (h *hostSetup) changeImportsOver(ctx context.Context, imports []earlierImport) (failures error) {
	for _, r := range imports {
		failures = errors.Join(failures, h.changeImportOver(ctx, r))
	}
	return failures
}

// changeImportOver only warns about a unit that systemd cannot start, because its member keeps running, and status reports the unit.
func (h *hostSetup) changeImportOver(ctx context.Context, r earlierImport) (err error) {
	programs, err := unitPrograms(h.cfg)
	if err != nil {
		return err
	}

	// The new daemon may already have asked the mounter to do the same.
	lock, err := takeover.Lock(h.cfg.DataDir, r.Unit)
	for began := time.Now(); errors.Is(err, takeover.ErrBusy) && time.Since(began) < upgradeBusyTimeout && retry.Pause(ctx, pollEvery); {
		lock, err = takeover.Lock(h.cfg.DataDir, r.Unit)
	}
	if err == nil {
		defer func() { err = errors.Join(err, flock.Release(lock)) }()
		if r.NeedsChangeover() {
			err = h.app.changeOver(ctx, h.out, r.Record, programs)
		} else {
			h.app.warnIfEnabledNow(r.Record, r.wasDisabled)
			printChangeover(h.out, r.Record)
		}
	}

	switch {
	case errors.Is(err, takeover.ErrNotLoaded), errors.Is(err, takeover.ErrOrderingCycle):
		fmt.Fprintf(h.app.stderr, "warning: member %s keeps running without %s: %v. When that is resolved, run: supd upgrade\n", r.Member(), r.Service(), err)
		return nil
	case errors.Is(err, takeover.ErrStartRefused):
		fmt.Fprintf(h.app.stderr, "warning: %v\n", err)
	case err != nil:
		return fmt.Errorf("cannot let %s control member %s: %w. To retry, run: supd upgrade", r.Service(), r.Member(), err)
	}
	h.changed = true
	return nil
}

// changeOverOneshot runs in the mounter, which the daemon starts for that, and which precedes the unit at boot.
func (m *unitMove) changeOverOneshot(ctx context.Context) error {
	if !m.NeedsChangeover() || m.IsOnlyBlocked() {
		return nil
	}
	programs, err := unitPrograms(m.cfg)
	if err != nil {
		return err
	}
	if err := m.changeOver(ctx, m.stdout, m.Record, programs); !errors.Is(err, takeover.ErrNotLoaded) { // status reports that
		return err
	}
	return nil
}

func (a *app) changeOver(ctx context.Context, out io.Writer, r *takeover.Record, programs takeover.Programs) error {
	isEnabledNow, err := r.ChangeOver(ctx, programs)
	a.warnIfEnabledNow(r, isEnabledNow)
	if err == nil {
		printChangeover(out, r)
	}
	return err
}

func (a *app) warnIfEnabledNow(r *takeover.Record, isEnabledNow bool) {
	if isEnabledNow {
		fmt.Fprintf(a.stderr, "warning: %s is now enabled, so that member %s still starts at boot. To prevent that, run: systemctl disable %s\n",
			r.Service(), r.Member(), spec.ShellWord(r.Unit))
	}
}

func printChangeover(out io.Writer, r *takeover.Record) {
	fmt.Fprintf(out, "%s now runs for as long as the server of member %s, and its Restart decides what follows a crash\n", r.Service(), r.Member())
}
