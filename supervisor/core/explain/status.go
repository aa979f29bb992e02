package explain

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/core/known"
	"supd/supervisor/spec"
)

// StatefulSet returns the API object for s. waits holds the planner's waits for this set.
func StatefulSet(v *state.View, s *state.Set, k known.Facts, waits []spec.Wait) spec.StatefulSet {
	st := &spec.StatefulSetStatus{
		Unconfirmed:        k.View(),
		ObservedGeneration: s.Meta.Generation, Deleting: s.Deleting, Formed: s.Formed, Stopped: stopAsked(s.Stopped, v.StopPending(s)),
		UpdateRevision: spec.RevisionName(s.Meta.Name, s.Revision),
		WaitsFor:       append([]spec.Wait{}, waits...),
		Copy:           SetCopy(v, s),
		Upgrade:        s.UpgradeStatus(),
		Pulls:          v.Pulls(s),
	}
	if s.Current != "" {
		st.CurrentRevision = spec.RevisionName(s.Meta.Name, s.Current)
	}
	if f := s.Paused; f != nil {
		st.Paused, st.Pause = true, new(askedOf(*f))
	}
	if r := s.Rollback; r != nil {
		st.Rollback = &spec.Rollback{
			From: spec.RevisionName(s.Meta.Name, r.From), Auto: r.Auto, Asked: spec.Asked{Who: r.Who, Why: r.Why, Since: timePtr(r.At)},
		}
	}

	d := diagnose(v, s, k, waits)
	st.Replicas = d.started
	st.ReadyReplicas = d.ready
	st.AvailableReplicas = d.available
	st.UpdatedReplicas = d.updated
	st.Progress = d.progress
	st.Conditions = d.conditions()
	st.Failure = d.startFailure()
	st.Replication = d.replication()
	st.Archive = d.archive()
	st.Restore = d.restore()
	for _, b := range d.backups() {
		st.Backups = append(st.Backups, b.BackupStatus)
	}
	if needs, ok := spec.Needs(s.Meta.Annotations, s.Replicas()); ok {
		st.Needs = &needs
	}

	return spec.StatefulSet{
		APIVersion: spec.APIVersion, Kind: spec.KindStatefulSet, Metadata: s.Meta, Spec: s.Spec, Status: st,
	}
}

// startFailures are the reasons that never occur in a successful start, unlike NotReady for example.
var startFailures = []string{
	spec.ReasonCannotStart, spec.ReasonCrashLoop, spec.ReasonDataNotInVolume, spec.ReasonDiskFull, spec.ReasonExecFailed,
	spec.ReasonExitedForGood, spec.ReasonFileFailed, spec.ReasonInitFailed, spec.ReasonOOMKilled, spec.ReasonOnJoinFailed,
	spec.ReasonPortInUse, spec.ReasonReadOnlyDisk, spec.ReasonRejoinFailed, spec.ReasonSecretInvalid, spec.ReasonSecretMissing,
	spec.ReasonStartupFailed, spec.ReasonTemplateFailed, spec.ReasonUnitFailed, spec.ReasonUserUnknown,
}

// startFailure returns the failure of the lowest desired member that cannot start or keeps crashing, or nil.
func (d *diagnosis) startFailure() *spec.MemberFailure {
	for _, ms := range d.members {
		if d.set.Wants(ms.member.Ordinal) && slices.Contains(startFailures, ms.reason) {
			return &spec.MemberFailure{Member: ms.member.Name(), Reason: ms.reason, Message: ms.message}
		}
	}
	return nil
}

// MinReady returns how many ready members a set needs in order to serve. The default is one.
func MinReady(s *state.Set) int {
	if n, ok := spec.Needs(s.Meta.Annotations, s.Replicas()); ok {
		return n
	}
	return min(1, s.Replicas())
}
