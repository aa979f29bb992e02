package hooks

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/spec"
)

// mustJoin reports whether the member is new to a formed set, has a peer to join, and has not joined yet.
func (hr *Runner) mustJoin() (bool, error) {
	m := hr.Part.Member
	if !m.Joining || (m.Bootstrap && !hr.hasPeerToJoin()) {
		return false, nil
	}
	done, err := hr.joined(m.UID)
	return !done, err
}

// noteJoined records the success of onJoin under the member's UID. A member that is removed and recreated has a new
// UID, so it joins again.
func (hr *Runner) noteJoined() error { return hr.Disk.NoteDone(joinStep(hr.Part.Member.UID)) }

// hasPeerToJoin reports whether another member of the set has run before, and has its data.
func (hr *Runner) hasPeerToJoin() bool {
	return slices.ContainsFunc(hr.Renderer.Set.Members, func(o *state.Member) bool {
		return o.Ordinal != hr.Part.Member.Ordinal && o.Epoch != 0 && !o.Joining
	})
}

func joinStep(uid string) string { return spec.HookOnJoin + "@" + uid }

// joined reports whether onJoin has succeeded for the member with this UID.
func (hr *Runner) joined(uid string) (bool, error) {
	if len(hr.Part.Volumes) == 0 {
		m, err := hr.Disk.Load()
		return err == nil && m.Joined == uid, err
	}
	all, err := hr.Disk.Histories()
	if err != nil {
		return false, err
	}
	hook := hr.Part.Template.Processes[0].Hooks[spec.HookOnJoin]
	return reconcile.JoinedIn(joinStep(uid), hr.Part.VolumesNamed(spec.Exec{Command: hook.Command}), all), nil
}
