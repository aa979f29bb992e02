// Package ideal models an agent that acts immediately and never fails. Previews use it to predict what a change leads
// to, and tests use it in place of real nodes. It is pure.
package ideal

import (
	"maps"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// Agent decides what nodes report at one moment.
type Agent struct {
	Now time.Time
	// Manual limits the agent to stops and starts. The caller then reports hook results, mayStop answers and steadiness.
	Manual bool
}

// Next returns what a member's node reports next. It returns false if the node has nothing to do.
func (a Agent) Next(m *state.Member) (state.Observation, bool) {
	seen, auto := m.Seen, !a.Manual
	newEpoch := seen.Epoch != m.Epoch
	wasHeld := seen.Phase == spec.MemberStarting && seen.Position != nil

	switch {
	case m.Epoch == 0:
	case auto && m.Asked != nil && m.Runs(m.Asked.Hook):
		seen.Hooks = append(slices.Clone(seen.Hooks), spec.HookStatus{Name: m.Asked.Hook, State: spec.HookSucceeded, Run: m.Asked.Run, At: a.Now})
		return seen, true
	case m.Stopping() && !m.Down():
		return state.Observation{Epoch: m.Epoch, Phase: spec.MemberStopped}, true
	case auto && m.Held:
		return state.Observation{Epoch: m.Epoch, Phase: spec.MemberStarting, Position: new(int64)}, seen.Position == nil
	case m.Desired == state.DesiredRun && (newEpoch || (auto && wasHeld)):
		return a.Running(m), true
	case auto && m.Ready() && (!seen.Steady || seen.OnTrial) && seen.Reason != spec.ReasonDiskError: // it only needs time
		seen.Steady, seen.OnTrial = true, false
		seen.Reason = ""
		seen.Message = ""
		seen.Probes = m.Probes
		if m.IsReloading() {
			seen.Reload = state.ReloadReport{Configured: state.ConfiguredAsPrimary}
		}
		return seen, true
	}
	return state.Observation{}, false
}

// Running returns the observation of a member that has just started and is healthy.
func (a Agent) Running(m *state.Member) state.Observation {
	seen := state.Observation{Epoch: m.Epoch, Phase: spec.MemberRunning, Started: true, Ready: true, Steady: true, StartedAt: a.Now, StartedOK: a.Now}
	if !a.Manual {
		seen.Reload.Configured = state.ConfiguredAsPrimary
		seen.MayStop = &spec.Consent{Answer: spec.Yes}
	}
	return seen
}

// MemberReport returns the next report of m's node, with the given observations of m.
func MemberReport(v *state.View, m *state.Member, observations ...state.Observation) *state.Report {
	r := Report(v.Node(m.Node))
	for _, seen := range observations {
		r.Members = append(r.Members, state.MemberReport{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Seen: seen})
	}
	return r
}

// Report returns the next report of a node, with the given volume events.
func Report(n *state.Node, volumes ...state.VolumeReport) *state.Report {
	return &state.Report{Node: n.Name, Run: n.Run, Seq: n.Seq + 1, Volumes: volumes}
}

// VolumeEvent describes what has happened to a volume's directory at path.
func VolumeEvent(vol *state.Volume, event, path string) state.VolumeReport {
	return state.VolumeReport{Namespace: vol.Namespace, Name: vol.Name(), UID: vol.UID, Event: event, Path: path}
}

// CopyEvent returns the report that the pass which is due for a volume in phase Copying has finished at path. It returns
// false if no pass is due.
func CopyEvent(v *state.View, target *state.Volume, path string) (state.VolumeReport, bool) {
	task, due := v.CopyTaskOf(target)
	if !task.Final {
		return VolumeEvent(target, state.VolumePrimed, ""), due
	}
	r := VolumeEvent(target, state.VolumeCopied, path)
	r.Epoch = task.Member.Epoch
	return r, due
}

// Downloads returns the reports of the Ready nodes that have yet to download artifacts for a set. A download that has
// failed stays failed.
func Downloads(v *state.View, s *state.Set) (out []*state.Report) {
	if !slices.ContainsFunc(v.History(s), func(r *state.Revision) bool { return len(r.Template.Downloads()) > 0 }) {
		return nil
	}

	for n := range v.Nodes() {
		r := Report(n)
		keys := slices.Sorted(maps.Keys(v.NeededArtifacts(s, n.Name)))
		for _, check := range v.NeededArtifactChecks(s, n.Name) {
			keys = append(keys, check.Key)
		}
		for _, key := range keys {
			if _, reported := n.Artifacts[key]; !reported {
				r.Artifacts = append(r.Artifacts, state.ArtifactReport{Key: key, Download: &state.Download{}})
			}
		}
		if len(r.Artifacts) > 0 && n.State == spec.NodeReady {
			out = append(out, r)
		}
	}
	return out
}
