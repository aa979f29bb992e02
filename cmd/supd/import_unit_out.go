package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"supd/supervisor/client"
	"supd/supervisor/node/takeover"
	"supd/supervisor/node/unitproxy"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/systemctl"
	"supd/supervisor/sys/xslices"
)

// moveOut returns the service to systemd, from any point of an import or an undo.
func (m *unitMove) moveOut(ctx context.Context) error {
	if m.Phase == "" {
		if _, err := m.readUnit(ctx); err != nil {
			return err
		}
		fmt.Fprintf(m.stdout, "%s is not imported on this host. Nothing was changed.\n", m.Service())
		return nil
	}

	if m.Phase == takeover.Imported {
		isDown, err := m.isKeptDownBySystemd()
		if err != nil {
			return err
		}
		m.Ran = !isDown
	}

	accepted, err := m.checkUndo(ctx)
	if err == nil {
		err = m.perform(ctx, takeover.Undoing, m.undoSteps(accepted))
	}
	if err != nil {
		return fmt.Errorf("%w\nWhen that is resolved, run: %s", err, m.command("--undo"))
	}
	if m.flags.dryRun {
		return nil
	}

	wasStarted := m.Ran
	if err := m.Forget(); err != nil {
		return err
	}
	fmt.Fprintf(m.stdout, "%s has returned to systemd with its data.\n", m.Service())

	switch {
	case m.startErr != nil && m.flags.undo:
		return fmt.Errorf("%w\nThe undo itself has finished", m.startErr)
	case m.startErr != nil: // an import follows, or has failed with its own error
		fmt.Fprintf(m.stderr, "warning: %v\n", m.startErr)
	case !wasStarted:
		fmt.Fprintf(m.stdout, "The unit was not running, and stays down. To start it, run: systemctl start %s\n", spec.ShellWord(m.Unit))
	}
	return nil
}

// undoSteps removes the member before its data leaves, and unblocks the unit after the data has arrived.
func (m *unitMove) undoSteps(accepted []string) (steps []step) {
	if m.Offered {
		steps = append(steps, step{"Stop and remove " + m.Member(), func(ctx context.Context) error { return m.removeMember(ctx, accepted) }})
	}
	for _, d := range m.Dirs {
		if d.State != takeover.Untouched {
			steps = append(steps, step{"Move the data back to " + d.Path, func(context.Context) error { return m.returnDir(d) }})
		}
	}
	unblock := func(ctx context.Context) error {
		programs, err := unitPrograms(m.cfg)
		if err != nil {
			return err
		}
		return m.Unblock(ctx, programs)
	}
	steps = append(steps, step{"Unblock " + m.Service(), unblock})
	if m.Ran {
		steps = append(steps, step{"Start " + m.Service(), m.tryUnit})
	}
	if len(m.Dirs) > 0 {
		steps = append(steps, step{"Release the emptied volumes", m.releaseVolumes})
	}
	return append(steps, step{"Remove the label of node " + m.node, m.removeLabel})
}

// checkUndo verifies that the undo can finish, before it stops the member. It returns the result of mayBeUnhealthy.
func (m *unitMove) checkUndo(ctx context.Context) (accepted []string, err error) {
	if !m.Offered {
		return nil, nil
	}
	if state, err := systemctl.Run(ctx, "show", "-P", "LoadState", m.Service()); err != nil || state != "loaded" {
		return nil, cmp.Or(err, fmt.Errorf("systemd could not start the unit, whose state is %s. Install or unmask it", state))
	}
	if m.set, err = lookUp[spec.StatefulSet](ctx, m, client.StatefulSets, m.Set); err != nil {
		return nil, err
	}
	if err := m.checkVolumesCanReturn(ctx); err != nil || m.set == nil {
		return nil, err
	}

	member, err := lookUp[spec.Member](ctx, m, client.Members, m.Member())
	if err != nil {
		return nil, err
	}
	if member != nil && member.Spec.Node != "" && member.Spec.Node != m.node {
		return nil, fmt.Errorf("member %s is on node %s. Move it to this node, or remove it from its set", m.Member(), member.Spec.Node)
	}
	if err := cmp.Or(checkRetention(m.set), m.checkLeavesFirst(ctx)); err != nil {
		return nil, err
	}
	accepted = m.mayBeUnhealthy(member)
	return accepted, cmp.Or(m.shrink(ctx, accepted, client.WriteOptions{DryRun: true}), m.checkNoneRestarts(ctx, accepted))
}

// checkNoneRestarts refuses to remove a member that holds up a rollout, which would stop the next one while this server is down.
func (m *unitMove) checkNoneRestarts(ctx context.Context, accepted []string) error {
	if !m.isWanted() || *m.set.Spec.Replicas == 1 {
		return nil
	}
	plan, err := m.api.Preview(ctx, client.PreviewRequest{StatefulSet: m.setBelow(m.Ordinal)}, client.WriteOptions{AcceptUnhealthy: accepted})
	if err == nil && len(plan.Restarts) > 0 {
		return fmt.Errorf("an unfinished rollout would restart member %s while this server is down. Wait for it, or run: %s",
			plan.Restarts[0], m.supctl("rollout undo "+m.Set))
	}
	return err
}

// isWanted reports whether the set still includes the member.
func (m *unitMove) isWanted() bool {
	return m.set != nil && !m.set.Status.Deleting && firstOrdinal(m.set) <= m.Ordinal && m.Ordinal < nextOrdinal(m.set)
}

// mayBeUnhealthy returns the members whose health the undo does not require. member is nil if it does not exist.
func (m *unitMove) mayBeUnhealthy(member *spec.Member) (names []string) {
	if isServing := member != nil && member.Status.Healthy && !m.hasCrashed; isServing {
		return nil
	}

	// A member that never came up adds nothing to the quorum, and the others may be unhealthy until the unit is back.
	if m.Phase == takeover.Importing {
		for ordinal := firstOrdinal(m.set); ordinal < m.Ordinal; ordinal++ {
			names = append(names, spec.MemberName(m.Set, ordinal))
		}
	}
	return append(names, m.Member())
}

func (m *unitMove) checkVolumesCanReturn(ctx context.Context) error {
	if err := m.locateVolumes(ctx); err != nil {
		return err
	}
	for _, d := range m.Dirs {
		if d.Data == "" {
			return fmt.Errorf("volume %s is no longer on this node. Move its member back, or undo its release. To find it, run: %s",
				m.VolumeName(d), m.supctl("get volumes"))
		}
		if err := cmp.Or(d.CheckReturn(), m.checkCurrent(ctx, d)); err != nil {
			return err
		}
	}
	if m.set == nil {
		return nil
	}

	for _, v := range m.set.Spec.Volumes {
		if !slices.ContainsFunc(m.Dirs, func(d *takeover.Dir) bool { return d.Volume == v.Name }) {
			return fmt.Errorf("volume %s was added to the set after the import, so the unit would run without its data. Remove it from the definition", v.Name)
		}
	}
	return nil
}

// checkCurrent keeps the unit from running on a directory that supd has refused as an older copy.
func (m *unitMove) checkCurrent(ctx context.Context, d *takeover.Dir) error {
	vol, err := lookUp[spec.Volume](ctx, m, client.Volumes, m.VolumeName(d))
	if err == nil && vol != nil && vol.Status.Reason == spec.ReasonVolumeOutdated {
		return errors.New(vol.Status.Message)
	}
	return err
}

// shrink requests the removal of the member, unless the set no longer wants it.
func (m *unitMove) shrink(ctx context.Context, accepted []string, o client.WriteOptions) (err error) {
	if !m.isWanted() {
		return nil
	}
	count := m.set.Spec.Replicas
	if *count == 1 {
		_, err = m.api.Delete(ctx, client.StatefulSets, m.Namespace, m.Set, o)
		return err
	}

	request := client.ScaleRequest{Replicas: new(*count - 1), CurrentReplicas: count, AcceptUnhealthy: accepted}

	// The hooks would expel the server from its cluster. Without hooks, the request must also suit a leader of 0.7.0.
	template := spec.Template{Processes: m.set.Spec.Processes}
	request.KeepMembership = template.Hooked(spec.HookOnLeave) || template.Hooked(spec.HookAfterLeave)
	_, _, err = m.api.Scale(ctx, m.Namespace, m.Set, request, o)
	if spec.CodeOf(err) == spec.CodeInvalid && strings.Contains(err.Error(), "keepMembership") {
		return fmt.Errorf("the leader is too old to skip the set's leave hooks (%w). Upgrade supd on all nodes", err)
	}
	return err
}

func (m *unitMove) removeMember(ctx context.Context, accepted []string) error {
	if err := m.shrink(ctx, accepted, client.WriteOptions{}); err != nil {
		return err
	}
	if err := m.awaitMember(ctx, func(member *spec.Member) (bool, error) { return member == nil, nil }); err != nil {
		return err
	}

	// A move or a restore may have finished since the checks.
	if err := m.checkVolumesCanReturn(ctx); err != nil {
		return err
	}
	m.Offered = false
	return m.Save()
}

func (m *unitMove) returnDir(d *takeover.Dir) error {
	if err := m.settleMove(d); err != nil || d.State == takeover.Untouched || d.State == takeover.Returned {
		return err
	}

	d.State = takeover.Returning
	if err := m.Save(); err != nil {
		return err
	}
	if err := d.Return(); err != nil {
		return err
	}
	d.State = takeover.Returned
	return m.Save()
}

// settleMove finishes a directory's interrupted import if the data has left the old path, and otherwise cancels it.
func (m *unitMove) settleMove(d *takeover.Dir) error {
	if d.State != takeover.Moving {
		return nil
	}
	if !d.IsInVolume() {
		tried, err := m.tryImport(d)
		if err != nil {
			return err
		}
		if !tried.Resumed {
			d.State = takeover.Untouched
			return m.Save()
		}
	}
	return m.moveDir(d)
}

// tryUnit lets the undo finish although the unit no longer works, as after pg_dropcluster. The data has returned by then.
func (m *unitMove) tryUnit(ctx context.Context) error {
	m.startErr = m.startUnit(ctx)
	return ctx.Err()
}

// isKeptDownBySystemd reports whether the unit is down for a reason other than supd's own stop.
func (m *unitMove) isKeptDownBySystemd() (bool, error) {
	unit := unitproxy.HostOf(m.cfg.Socket, m.cfg.DataDir).Unit(m.Namespace, m.Member())
	gate, gateErr := unit.Gate.Read()
	agenda, agendaErr := unit.Agenda()
	return gate.Closed && agenda.Start == unitproxy.NoStart, errors.Join(gateErr, agendaErr)
}

func (m *unitMove) warnIfDisabled(ctx context.Context) error {
	state, err := systemctl.Run(ctx, "show", "-P", "UnitFileState", m.Service())
	if state == "disabled" {
		fmt.Fprintf(m.stderr, "warning: the unit will not start at boot. To change that, run: systemctl enable %s\n", spec.ShellWord(m.Unit))
	}
	return err
}

func (m *unitMove) startUnit(ctx context.Context) error {
	if err := m.warnIfDisabled(ctx); err != nil {
		return err
	}
	if err := m.startWithDependents(ctx); err != nil {
		return err
	}
	if !retry.Pause(ctx, m.settleTime()) {
		return ctx.Err()
	}
	state, err := activeState(ctx, m.Service())
	if err == nil && state != "active" {
		return fmt.Errorf("the unit has its data again, but its state is %s. To see why, run: journalctl -u %s", state, spec.ShellWord(m.Unit))
	}
	return err
}

// releaseVolumes frees the names of the volumes whose data has returned.
func (m *unitMove) releaseVolumes(ctx context.Context) error {
	for _, d := range m.Dirs {
		if d.State != takeover.Returned {
			continue
		}
		if !d.Listed { // it would otherwise appear after the undo
			if _, err := m.awaitListing(ctx, d); err != nil {
				return err
			}
		}

		all, err := listAll[spec.Volume](ctx, m, client.Volumes)
		if err != nil {
			return err
		}
		if vol, exists := xslices.Find(all, func(v spec.Volume) bool { return v.Metadata.UID == d.UID }); exists {
			request := client.ReleaseRequest{Now: !d.IsInVolume(), Confirm: vol.Metadata.Name}
			ifUnchanged := client.WriteOptions{IfVersion: vol.Metadata.ResourceVersion}
			if _, _, err := m.api.ReleaseVolume(ctx, m.Namespace, vol.Metadata.Name, request, ifUnchanged); err != nil {
				return err
			}
		}
	}
	return nil
}
