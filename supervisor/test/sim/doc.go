// Package sim simulates a whole cluster in one goroutine, driven by a seed. It is for tests only.
//
// Four things in it are real: state's Apply (with codec and snapshots), plan's Make, package lease, and the agent's
// decisions in package reconcile. The simulated agents ask reconcile what to do and what to report (member.go).
//
// # A walk
//
// A World has a log, hosts that apply it at their own speeds and restart from a snapshot, a changing leader,
// agents, keepers, processes, directories, and operators that send random commands. Messages are lost, doubled, delayed and
// reordered. Hosts lose power, are cut off or pause. Clocks jump, and commands of deposed leaders arrive late. Then the
// faults end and every set gets a template that works. The cluster must reach the desired state, and then stay idle.
//
// In a quarter of the worlds (keeper.go) keepers go away for longer than a lease, alone or with their supd. Nodes have
// leases of different lengths there, and operators abandon volumes on lost hosts. In another quarter (probe.go)
// operators change the liveness probes of running sets, to correct and to wrong ones. In three of seven
// (stop.go) they also stop and start sets and members, undelete sets, and abandon and adopt directories.
//
// In two of seven (copy.go) they move and rebuild members, drain nodes with their volumes, and snapshot and restore sets.
// A directory holds the number of its last write. Hosts run each pass of a copy in several steps, and lose unsynced data
// with their power. These worlds begin with two healthy sets.
//
// With [World.EnableArtifacts] (artifact.go), revisions have artifacts or images whose downloads are slow or fail.
//
// [World.Late] is a second scenario: with default settings it rolls out a revision whose program dies after up to a
// minute, on one member or on all.
//
// [World.Mistakes] is a third: it applies wrong definitions to a program that reloads a file, and then the last good one.
// [World.Outages] lets all members of that program fail together during a wrong change, and during a good one.
//
// # The checker
//
// The checker judges every step by [Properties], such as S1 and D1. It keeps a record of its own, made from accepted
// entries (take.go) and from what processes and directories did (watch.go). It asks the state under test only whether
// an entry is accepted, for hashes and published names to compare, which directories an adoption has chosen, and which
// copies exist.
//
// S1, that no member runs twice, rests on three rules:
//   - A process may run only while its epoch was neither abandoned nor taken over, so no other node may start it.
//   - A fenced member ends with the lease, whether or not supd and the keeper are alive.
//   - A keeper or supd that comes back restarts nothing before it has a fresh lease and has caught up with the leader.
//
// A failing seed prints the broken promise, the last steps, and how to replay them. The planted bugs of plant_test.go
// prove that the checker finds violations.
//
// # What it does not model
//
// Raft itself. A committed entry is in every log in the same order, and the entries of a deposed leader commit before
// its successor's barrier or never.
//
// The agent's loop, disks and probes. A member has one process, and each step takes effect immediately.
package sim
