package state_test

import (
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// backupStory continues a story with a backup that fails twice, succeeds and is removed.
func backupStory(before []state.Command) []state.Command {
	v := state.New()
	for i, c := range before {
		v, _ = v.Apply(uint64(i+1), state.Entry{At: at(i + 1), Cmd: c})
	}
	n, epoch, seq := v.Index, v.Cluster.Epoch+1, v.Node("n4").Seq
	put := func(backups ...spec.Backup) *state.PutSet {
		p := []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{"/bin/db"}}, Backups: backups}}
		return &state.PutSet{
			Namespace: "default", Name: "safe", UID: "sa", Rules: state.RulesNow, Template: spec.Template{Processes: p},
			Spec: spec.StatefulSetSpec{Replicas: new(1), ServiceName: "safe", Network: spec.Network{Mode: spec.NetworkMember}, Processes: p},
		}
	}
	report := func(results ...state.BackupResult) *state.Report {
		seq++
		return &state.Report{Node: "n4", Run: "r1", Seq: seq, Members: []state.MemberReport{{Namespace: "default", Set: "safe", Seen: state.Observation{
			Epoch: epoch, Phase: spec.MemberRunning, Started: true, Ready: true, Steady: true, Backups: results,
		}}}}
	}
	request := func(name string) *state.RequestBackup {
		return &state.RequestBackup{Namespace: "default", Set: "safe", Name: name}
	}
	start := func(latest uint64) *state.StartBackup {
		return &state.StartBackup{Namespace: "default", Set: "safe", Name: "nightly", IfEpoch: epoch, IfLatest: latest}
	}
	fail := &state.FailBackup{Namespace: "default", Set: "safe", Name: "nightly", Run: n + 10, Failure: "node n4 was lost"}
	return []state.Command{
		put(spec.Backup{Name: "nightly", Command: []string{"/bin/dump"}, Every: spec.Duration(24 * time.Hour)}),
		&state.Reserve{Namespace: "default", Set: "safe", IfGeneration: 1, Slots: []state.Slot{{UID: "su", Node: "n4", IP: "127.64.0.170"}}},
		&state.StartMember{Namespace: "default", Set: "safe", Revision: put().Template.Hash(), IfGeneration: n + 2},
		request("nightly"), // refused: no member is healthy
		start(0),           // refused for the same reason
		report(),
		request("weekly"), // refused: no such backup
		request("nightly"),
		request("nightly"), // again: nothing changes
		start(0),
		start(0), // refused: a run is in progress
		fail,
		fail,                                    // refused: the run has ended
		report(state.BackupResult{Run: n + 10}), // too late to count
		start(0),                                // refused: planned before the latest run
		start(n + 10),
		report(state.BackupResult{Run: n + 16, Failure: "the command exited with status 1"}),
		start(n + 16),
		report(state.BackupResult{Run: n + 18}),
		put(),
	}
}
