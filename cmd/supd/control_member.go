package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"supd/supervisor/node/takeover"
	"supd/supervisor/node/unitproxy"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/systemctl"
)

// controlMemberCommand serves the oneshot units of release 0.8.0 until their changeover, which the first daemon of a later
// version begins within seconds.
func (a *app) controlMemberCommand() *cobra.Command {
	return a.importedUnitCommand(takeover.OneshotCommand, map[string]unitVerb{
		"check": func(importedUnit, context.Context) error { return nil }, "prepare": importedUnit.prepareOneshot, "reload": importedUnit.reload,
		"start": importedUnit.startOneshot, "stop": importedUnit.stopOneshot, "deactivate": importedUnit.deactivateOneshot,
	})
}

// prepareOneshot removes the file by which 0.8.0 has kept the unit down after its server's own shutdown.
func (u importedUnit) prepareOneshot(context.Context) error {
	return os.RemoveAll(string(u.proxy().Gate) + ".shutdown")
}

// startOneshot returns when the member is ready. It never fails, because the member can still start, and only an active unit can stop it.
func (u importedUnit) startOneshot(ctx context.Context) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()

	p := u.proxy()
	if err := p.Gate.OpenWithoutProxy(u.service); err != nil {
		return err
	}
	for began := time.Now(); ; {
		report := u.report(ctx)
		if isCurrent := report.ReadyPID != 0 && syscall.Kill(report.ReadyPID, 0) == nil; isCurrent {
			return nil
		}

		isOverdue := !report.IsWorking && time.Since(began) > unitproxy.Patience
		if isOverdue || !retry.Pause(ctx, 4*pollEvery) {
			fmt.Fprintf(u.stdout, "Member %s is not ready: %s. It starts automatically once it can.\n", p.Member, report.Why)
			return nil
		}
	}
}

// stopOneshot only prevents starts. The unit's next command has the keeper stop the processes.
func (u importedUnit) stopOneshot(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, unitproxy.Patience)
	defer cancel()
	return u.proxy().Gate.Close(ctx, u.service)
}

// deactivateOneshot is what a keeper of 0.8.0 runs when the server shuts itself down.
func (u importedUnit) deactivateOneshot(ctx context.Context) error {
	_, err := systemctl.Run(ctx, "stop", "--no-block", "--job-mode=ignore-requirements", u.service)
	return err
}
