package state_test

import (
	"fmt"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// moveBench drives the set pg, whose members start on the nodes na and nb. The node nc is free.
type moveBench struct {
	v      *state.View
	log    []state.Command
	fatalf func(format string, args ...any)
}

// newMoveBench returns a new cluster in which both members are healthy.
func newMoveBench(t *testing.T, change func(*spec.StatefulSetSpec)) *moveBench {
	b := &moveBench{v: state.New(), fatalf: t.Fatalf}
	b.do(&state.InitCluster{ID: "c", Incarnation: "1", Plan: spec.PlanLoopback, PlanCIDR: "127.64.0.0/20", Zone: spec.ClusterZone})
	b.create(change)
	return b
}

func (b *moveBench) try(c state.Command) *spec.Error {
	var res state.Result
	b.v, res = b.v.Apply(b.v.Index+1, state.Entry{At: at(int(b.v.Index) + 1), Cmd: c})
	b.log = append(b.log, c)
	return res.Err
}

func (b *moveBench) do(c state.Command) {
	if err := b.try(c); err != nil {
		b.fatalf("%s is refused: %v", state.Kind(c), err)
	}
}

// refuses expects that c is refused for the given reason.
func (b *moveBench) refuses(c state.Command, reason string) {
	if err := b.try(c); err == nil || err.Reason != reason {
		b.fatalf("%s = %v, want a refusal as %s", state.Kind(c), err, reason)
	}
}

func (b *moveBench) create(change func(*spec.StatefulSetSpec)) {
	for i, name := range []string{"na", "nb", "nc"} {
		b.do(&state.RegisterNode{Node: state.Node{Name: name, ID: name + ".1", Run: "r1", Machine: "m", HostIP: fmt.Sprint("127.0.0.", i+2)}})
	}
	b.define(change)
	var slots []state.Slot
	for o, node := range []string{"na", "nb"} {
		slot := state.Slot{
			Ordinal: o, UID: fmt.Sprint("pg", o), Node: node, IP: fmt.Sprint("127.64.0.18", o), Ports: map[string]int{"sql": 5432},
			VolumeUIDs: map[string]string{"data": fmt.Sprint("data", o), "wal": fmt.Sprint("wal", o)},
		}
		if b.v.Set("default", "pg").Spec.Network.Mode == spec.NetworkNode {
			slot.IP = b.v.Node(node).HostIP
		}
		slots = append(slots, slot)
	}
	b.do(&state.Reserve{Namespace: "default", Set: "pg", IfGeneration: 1, Slots: slots})
	b.run(0)
	b.run(1)
}

// define applies the definition, which has the volumes data and wal unless change replaces them.
func (b *moveBench) define(change func(*spec.StatefulSetSpec)) {
	s := spec.StatefulSetSpec{
		Replicas: new(2), ServiceName: "pg", Network: spec.Network{Mode: spec.NetworkMember}, Volumes: []spec.VolumeSpec{{Name: "data"}, {Name: "wal"}},
		Processes: []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{"/bin/pg"}}}},
	}
	if change != nil {
		change(&s)
	}
	b.do(&state.PutSet{Namespace: "default", Name: "pg", UID: "pg", Rules: state.RulesNow, Spec: s, Template: spec.Template{Processes: s.Processes, Init: s.Init}})
}

func (b *moveBench) member(o int) *state.Member { return b.v.Member("default", "pg", o) }

func (b *moveBench) volumes(o int) []*state.Volume { return b.v.MemberVolumes("default", "pg", o) }

func (b *moveBench) report(node string, r state.Report) {
	n := b.v.Node(node)
	r.Node, r.Run, r.Seq = n.Name, n.Run, n.Seq+1
	b.do(&r)
}

// see reports an observation of a member's present epoch.
func (b *moveBench) see(o int, seen state.Observation) {
	seen.Epoch = b.member(o).Epoch
	b.report(b.member(o).Node, state.Report{Members: []state.MemberReport{{Namespace: "default", Set: "pg", Ordinal: o, Seen: seen}}})
}

func (b *moveBench) healthy(o int, role string) {
	b.see(o, state.Observation{Phase: spec.MemberRunning, Started: true, Ready: true, Steady: true, Role: role})
}

func (b *moveBench) stopped(o int) { b.see(o, state.Observation{Phase: spec.MemberStopped}) }

// seeVolumes reports the same event for each of the volumes.
func (b *moveBench) seeVolumes(volumes []*state.Volume, r state.VolumeReport) {
	for _, vol := range volumes {
		r.Namespace, r.Name, r.UID = vol.Namespace, vol.Name(), vol.UID
		b.report(vol.Node, state.Report{Volumes: []state.VolumeReport{r}})
	}
}

func (b *moveBench) copies(o int) []*state.Volume { return b.v.CopiesOf(b.member(o)) }

// copied reports the final pass of each of a member's copies.
func (b *moveBench) copied(o int) {
	b.seeVolumes(b.copies(o), state.VolumeReport{Event: state.VolumeCopied, Epoch: b.member(o).Epoch, Path: "/copy"})
}

func (b *moveBench) primed(o int) {
	b.seeVolumes(b.copies(o), state.VolumeReport{Event: state.VolumePrimed})
}

func (b *moveBench) start(o int) *state.StartMember {
	m := b.member(o)
	return &state.StartMember{Namespace: "default", Set: "pg", Ordinal: o, Revision: b.v.Set("default", "pg").NextRevision(m), IfEpoch: m.Epoch, IfGeneration: m.Generation}
}

// run starts a member, and reports it healthy on its directories.
func (b *moveBench) run(o int) {
	b.do(b.start(o))
	b.seeVolumes(b.volumes(o), state.VolumeReport{Event: state.VolumeMade, Path: "/live"})
	b.healthy(o, "")
}

func (b *moveBench) stop(o int, why state.StopReason) *state.StopMember {
	m := b.member(o)
	return &state.StopMember{Namespace: "default", Set: "pg", Ordinal: o, Why: why, Budget: 1, IfEpoch: m.Epoch, IfGeneration: m.Generation}
}

// hold stops a member for a user, and release ends that stop.
func (b *moveBench) hold(o int) {
	b.do(&state.SetStopped{Namespace: "default", Set: "pg", Ordinal: &o, Stopped: true})
	b.do(b.stop(o, state.WhyRequested))
	b.stopped(o)
}

func (b *moveBench) release(o int) {
	b.do(&state.SetStopped{Namespace: "default", Set: "pg", Ordinal: &o})
}

func (b *moveBench) setNode(name string, states ...string) {
	for _, s := range states {
		b.do(&state.SetNode{Name: name, State: s, IfGeneration: b.v.Node(name).Generation})
	}
}

// move returns the request to move a member, with a new ID.
func (b *moveBench) move(o int, to string) *state.BeginMove {
	return &state.BeginMove{Namespace: "default", Set: "pg", Ordinal: o, Operation: fmt.Sprint("op", b.v.Index), To: to, Limits: state.MoveLimits{MaxDowntime: seconds(60)}}
}

func (b *moveBench) rebuild(o int, to string) *state.BeginMove {
	c := b.move(o, to)
	c.Rebuild = true
	return c
}

func (b *moveBench) switchOf(o int) *state.SwitchVolumes {
	return &state.SwitchVolumes{Namespace: "default", Set: "pg", Ordinal: &o, Operation: b.member(o).Move.Operation}
}

func (b *moveBench) cancelOf(o int) *state.CancelCopy {
	return &state.CancelCopy{Namespace: "default", Set: "pg", Ordinal: &o, Operation: b.member(o).Move.Operation}
}

// readyToSwitch begins a move or rebuild, and takes it to the point at which the switch is due.
func (b *moveBench) readyToSwitch(c *state.BeginMove) {
	b.do(c)
	b.primed(c.Ordinal)
	b.do(b.stop(c.Ordinal, state.WhyMove))
	b.stopped(c.Ordinal)
	b.copied(c.Ordinal)
}

func (b *moveBench) byDrain(o int, to string) *state.BeginMove {
	c := b.move(o, to)
	c.ByDrain = true
	return c
}
