package state_test

import (
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// probeStory continues a story of n entries whose last epoch was epoch. A changed readiness probe creates a new revision,
// to which a running member switches without a restart.
func probeStory(n, epoch uint64) []state.Command {
	one := 1
	put := func(revisions bool, ready string) *state.PutSet {
		p := []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{"/bin/p"}}, Readiness: &spec.Probe{Exec: []string{ready}}}}
		return &state.PutSet{
			Namespace: "default", Name: "prob", UID: "pr", Rules: 1, ProbeRevisions: revisions, Template: spec.Template{Processes: p},
			Spec: spec.StatefulSetSpec{Replicas: &one, ServiceName: "prob", Network: spec.Network{Mode: spec.NetworkMember}, Processes: p},
		}
	}
	seen := func(seq, probes uint64, steady bool) *state.Report {
		return &state.Report{Node: "n4", Run: "r1", Seq: seq, Members: []state.MemberReport{{Namespace: "default", Set: "prob", Seen: state.Observation{
			Epoch: epoch + 1, Phase: spec.MemberRunning, Started: true, Ready: true, Steady: steady, Probes: probes,
		}}}}
	}
	first, second := put(true, "a").Template, put(true, "b").Template
	follow := func(revision string, generation, set uint64) *state.FollowRevision {
		return &state.FollowRevision{Namespace: "default", Set: "prob", Revision: revision, Budget: 1, IfEpoch: epoch + 1, IfGeneration: generation, IfSet: set}
	}
	return []state.Command{
		put(true, "a"),
		&state.Reserve{Namespace: "default", Set: "prob", IfGeneration: 1, Slots: []state.Slot{{UID: "pu", Node: "n4", IP: "127.64.0.60"}}},
		&state.StartMember{Namespace: "default", Set: "prob", Revision: first.Hash(), IfGeneration: n + 2},
		seen(1001, 0, true),
		follow(first.Hash(), n+3, 1), // refused: the member already has this revision
		put(true, "b"),
		&state.StopMember{Namespace: "default", Set: "prob", Why: "Rollout", Budget: 1, IfEpoch: epoch + 1, IfGeneration: n + 3}, // refused: the member needs no restart
		follow(second.Hash()+second.ProbesHash(), n+3, 2),
		seen(1002, 0, true),   // the report predates the new probe
		seen(1003, n+8, true), // the new probe has passed
		put(true, "a"),        // returns to the previous revision
		follow(first.Hash(), n+8, 3),
		put(false, "c"), // without ProbeRevisions, the existing revision gets the probe immediately
	}
}
