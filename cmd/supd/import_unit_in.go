package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"supd/configs"
	"supd/supervisor/client"
	"supd/supervisor/node/takeover"
	"supd/supervisor/spec"
	"supd/supervisor/sys/systemctl"
	"supd/volumes"
)

// moveIn imports the service, or finishes its import. If a step fails, it returns the service to systemd.
func (m *unitMove) moveIn(ctx context.Context) error {
	if m.Phase == takeover.Undoing {
		fmt.Fprintln(m.stdout, "An interrupted undo must finish first.")
		if err := m.moveOut(ctx); err != nil || m.flags.dryRun {
			return err
		}
	}
	if err := m.findTarget(ctx); err != nil {
		return err
	}
	if m.Phase == takeover.Imported {
		fmt.Fprintf(m.stdout, "%s was already imported as member %s.\n", m.Service(), m.Member())
		return m.perform(ctx, takeover.Imported, []step{
			{"Restore " + m.BlockFile(), m.block},
			{"Make sure that systemd runs no second server", m.stop},
			m.controlStep(), // also accepts edits
		})
	}
	if m.Phase == "" {
		if err := m.checkImport(ctx); err != nil {
			return fmt.Errorf("%w\nNothing was changed.", err)
		}
	} else if err := m.checkResumption(ctx); err != nil {
		return err
	}

	if err := m.perform(ctx, takeover.Importing, m.importSteps()); err != nil {
		if m.Replaces && m.Offered { // an undo would remove a member that the set had before
			return fmt.Errorf("%w\nMember %s keeps the data, and starts automatically once it can. Then run this command again", err, m.Member())
		}
		fmt.Fprintf(m.stdout, "The import has failed, so the service returns to systemd: %v\n", err)
		return errors.Join(err, m.moveOut(ctx))
	}
	if m.flags.dryRun {
		return nil
	}

	m.Phase, m.Ran = takeover.Imported, true
	m.Replaces, m.IsResident = false, false
	if err := m.Save(); err != nil {
		return err
	}
	printImportLimits(m.stdout, m.Record)
	if err := m.warnIfDisabled(ctx); err != nil {
		return err
	}
	fmt.Fprintf(m.stdout, "%s now runs as member %s, and systemctl still controls it. To return it to systemd, run: %s\n", m.Service(), m.Member(), m.command("--undo"))
	return nil
}

// printImportLimits names the host's scripts that need a change after an import.
func printImportLimits(out io.Writer, r *takeover.Record) {
	for _, d := range r.Dirs {
		if d.Data != "" {
			fmt.Fprintf(out, "The data is now in %s, and is mounted at %s. Disk snapshots, hard links and renames need the new path.\n", d.Data, d.Path)
		}
	}
}

// importSteps blocks the unit before its data leaves, and creates the member after the data has arrived.
func (m *unitMove) importSteps() []step {
	label := step{"Label node " + m.node + " as the host of " + m.Member(), m.addLabel}
	finish := []step{m.controlStep(), {"Wait until " + m.Service() + " is active", m.startWithDependents}}
	steps := m.blockSteps()
	if m.IsResident {
		return slices.Concat(steps, []step{{"Mount the volumes at the old paths", m.coverOldPaths}, label}, finish)
	}

	if !m.Replaces {
		steps = append([]step{label}, steps...)
	}
	if m.DynamicID != "" {
		steps = append(steps, step{"Give the service's files to user " + m.DynamicID, func(context.Context) error { return m.ReplaceDynamicUser() }})
	}
	for _, d := range m.Dirs {
		title := "Move " + d.Path + " into a volume, and mount that at the old path"
		steps = append(steps, step{title, func(context.Context) error { return m.moveDir(d) }})
	}
	for _, d := range m.Dirs {
		steps = append(steps, step{"Adopt volume " + m.VolumeName(d), func(ctx context.Context) error { return m.adopt(ctx, d) }})
	}
	start := step{"Start " + m.Member(), m.addMember}
	if m.Replaces { // with an earlier label, the member would start on empty volumes
		start = label
	}

	await := step{"Wait until " + m.Member() + " is available", m.awaitAvailable}
	return slices.Concat(steps, []step{start, await}, finish)
}

func (m *unitMove) controlStep() step {
	return step{"Let " + m.Service() + " control " + m.Member(), m.control}
}

// control makes a blocked unit stand for its member, which keeps running.
func (m *unitMove) control(ctx context.Context) error {
	programs, err := unitPrograms(m.cfg)
	if err != nil {
		return err
	}
	if m.NeedsChangeover() || m.IsOneshot() {
		err = m.changeOver(ctx, m.stdout, m.Record, programs)
	} else {
		err = m.Control(ctx, programs)
	}
	if err := errors.Join(err, m.AcceptEdits(ctx)); err != nil {
		return err
	}

	if gate, err := m.Proxied(programs).Gate.Read(); err == nil && gate.Closed && m.Phase == takeover.Imported {
		return nil // a repeated import must not start a unit that is stopped, disabled or under repair
	}
	return m.Activate(ctx)
}

func unitPrograms(cfg configs.Daemon) (takeover.Programs, error) {
	own, err := installed()
	return takeover.Programs{Supd: own, DataDir: cfg.DataDir, Socket: cfg.Socket, KeeperDir: filepath.Dir(cfg.KeeperSocket())}, err
}

func (m *unitMove) blockSteps() []step {
	return []step{{"Block " + m.Service() + " with " + m.BlockFile(), m.block}, {"Stop " + m.Service(), m.stop}}
}

// stop ends the unit's own server. It also clears the unit's failure, which would otherwise keep the host degraded.
func (m *unitMove) stop(ctx context.Context) error {
	if controls, err := m.ControlsMember(ctx); err != nil || controls {
		return err
	}
	if err := m.Stop(ctx); err != nil {
		return err
	}
	if state, err := activeState(ctx, m.Service()); err != nil || state != "failed" {
		return err
	}

	fmt.Fprintf(m.stderr, "warning: the unit did not stop cleanly. To see why, run: journalctl -u %s\n", spec.ShellWord(m.Unit))
	_, err := systemctl.Run(ctx, "reset-failed", m.Service())
	return err
}

// startWithDependents only warns about an application that cannot start, because that is no reason to move the data again.
func (m *unitMove) startWithDependents(ctx context.Context) error {
	if err := m.Start(ctx); err != nil {
		return err
	}
	if err := m.ResumeDependents(ctx); err != nil {
		fmt.Fprintf(m.stderr, "warning: a unit that needs the service may be down: %v\nTo list such units, run: systemctl --failed\n", err)
	}
	return nil
}

func (m *unitMove) block(ctx context.Context) error {
	programs, err := unitPrograms(m.cfg)
	if err != nil {
		return err
	}
	return m.Block(ctx, programs)
}

// importOf describes the import of a directory.
func (m *unitMove) importOf(d *takeover.Dir) volumes.Import {
	claim := volumes.Claim{Namespace: m.Namespace, Name: m.VolumeName(d), Set: m.Set, Template: d.Volume, Ordinal: m.Ordinal, UID: d.UID}
	return volumes.Import{Source: d.Source, Claim: claim, OfService: true}
}

// tryImport is the dry run of a directory's import.
func (m *unitMove) tryImport(d *takeover.Dir) (volumes.Imported, error) {
	im := m.importOf(d)
	im.DryRun = true
	return importVolume(m.cfg, im)
}

func (m *unitMove) moveDir(d *takeover.Dir) error {
	if d.State != takeover.Untouched && d.State != takeover.Moving {
		return m.ShowPaths()
	}

	d.State = takeover.Moving
	if err := errors.Join(m.Save(), d.Vacate()); err != nil {
		return err
	}
	done, err := importVolume(m.cfg, m.importOf(d))
	if err != nil {
		return err
	}

	d.State, d.Data = takeover.Moved, done.Path
	return errors.Join(d.RestoreAccess(), m.Save(), m.ShowPaths())
}

// awaitListing waits until the cluster has a record of a directory's volume.
func (m *unitMove) awaitListing(ctx context.Context, d *takeover.Dir) (*spec.Volume, error) {
	found, err := awaitVolume(ctx, m.cfg.Socket, m.Namespace, d.UID)
	if err != nil {
		return nil, fmt.Errorf("cannot find volume %s in the cluster, which may have no leader: %w", m.VolumeName(d), err)
	}
	d.Listed = true
	return found, m.Save()
}

func (m *unitMove) adopt(ctx context.Context, d *takeover.Dir) error {
	if d.State == takeover.Adopted {
		return nil
	}
	found, err := m.awaitListing(ctx, d)
	if err != nil {
		return err
	}
	m.Offered = true
	if err := m.Save(); err != nil {
		return err
	}

	// An adoption would replace a volume that has taken the name since the checks.
	switch own, err := lookUp[spec.Volume](ctx, m, client.Volumes, m.VolumeName(d)); {
	case err != nil:
		return err
	case own == nil || own.Status.Phase == spec.VolumeReleasing:
		if _, _, err := m.api.AdoptVolume(ctx, m.Namespace, found.Metadata.Name, client.WriteOptions{}); err != nil {
			return err
		}
	case own.Metadata.UID != d.UID:
		return fmt.Errorf("another volume %s was created on node %s during the import", own.Metadata.Name, own.Spec.Node)
	}
	d.State = takeover.Adopted
	return m.Save()
}

// addMember creates the set, or adds one member to it.
func (m *unitMove) addMember(ctx context.Context) error {
	m.Offered = true
	if err := m.Save(); err != nil {
		return err
	}

	switch stored, err := lookUp[spec.StatefulSet](ctx, m, client.StatefulSets, m.Set); {
	case err != nil:
		return err
	case stored == nil && m.flags.file == "":
		return fmt.Errorf("statefulset %s was deleted during the import", m.Set)
	case stored == nil:
		_, err := m.api.Apply(ctx, client.ApplyRequest{Items: []client.ApplyItem{{StatefulSet: m.set, IfVersion: new(uint64)}}}, client.WriteOptions{})
		return err
	case nextOrdinal(stored) == m.Ordinal:
		count := stored.Spec.Replicas
		_, _, err := m.api.Scale(ctx, m.Namespace, m.Set, client.ScaleRequest{Replicas: new(*count + 1), CurrentReplicas: count}, client.WriteOptions{})
		return err
	}
	return nil
}

// awaitAvailable also waits for the settle time, because a member without probes is available before it has read its data.
func (m *unitMove) awaitAvailable(ctx context.Context) error {
	// If an earlier run has given the unit its proxy, only the unit can start the member.
	if err := m.Activate(ctx); err != nil {
		return err
	}

	var first, last *spec.Member
	since := time.Now()
	err := m.awaitMember(ctx, func(member *spec.Member) (bool, error) {
		first, last = cmp.Or(first, member), member
		if member == nil || !member.Status.Ready {
			since = time.Now()
		}

		switch {
		case member == nil, m.Replaces && member.Spec.Node != m.node:
			return false, nil
		case member.Spec.Node != "" && member.Spec.Node != m.node:
			return false, fmt.Errorf("member %s was placed on node %s", m.Member(), member.Spec.Node)
		case member.Status.Phase == spec.MemberFailed || member.Status.Restarts > first.Status.Restarts:
			m.hasCrashed = true
			return false, fmt.Errorf("member %s has failed: %s", m.Member(), describeFailure(member))
		}
		return member.Status.Available && member.Status.Healthy && time.Since(since) >= m.settleTime(), nil
	})

	if err != nil && last != nil {
		if err := m.printLog(ctx, last.Status.Log); err != nil {
			fmt.Fprintf(m.stderr, "warning: cannot show the member's log: %v\n", err)
		}
	}
	return err
}

func describeFailure(member *spec.Member) string {
	for _, p := range member.Status.Processes {
		if exit := p.LastExit; exit != nil {
			return "its process exited with " + cmp.Or(exit.Signal, fmt.Sprint("status ", exit.Code))
		}
	}
	return describeMember(member)
}

func (m *unitMove) printLog(ctx context.Context, process string) error {
	ctx, cancel := context.WithTimeout(ctx, foundTimeout)
	defer cancel()
	log, err := m.api.Logs(ctx, m.Namespace, m.Member(), client.LogOptions{Process: process, Since: time.Hour, Tail: 30, Redacted: true})
	if err != nil {
		return err
	}
	defer log.Close()

	fmt.Fprintf(m.stderr, "The log of %s ends with:\n", m.Member())
	_, err = io.Copy(m.stderr, log)
	return err
}
