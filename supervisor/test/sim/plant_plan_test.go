package sim

import (
	"maps"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

func plantsInPlan() []plant {
	return []plant{
		{name: "new ordinals do not wait", by: []string{"start order"}, plan: startsAll},
		{name: "a member that was never ready waits for the budget", by: []string{"S7"}, from: 12, plan: waitsInstead(func(_ *state.View, c state.Command) bool {
			x, ok := c.(*state.StopMember)
			return ok && x.Budget == state.OnlyUnready
		})},
		{name: "a leaving member is not repaired", by: []string{"S9", "S7"}, from: 54, plan: waitsInstead(func(v *state.View, c state.Command) bool {
			x, ok := c.(*state.StartMember)
			return ok && !v.Set(x.Namespace, x.Set).Wants(x.Ordinal)
		})},
		{name: "repair waits for the health of others", by: []string{"S9"}, plan: waitsInstead(repairsBesideSick)},
		{name: "waits are not reported", by: []string{"S11"}, plan: func(_ *state.View, out plan.Plan) plan.Plan {
			out.Waits = nil
			return out
		}},
		{name: "a wait has no reason", by: []string{"S11"}, plan: func(_ *state.View, out plan.Plan) plan.Plan {
			for i := range out.Waits {
				out.Waits[i].Reason = ""
			}
			return out
		}},
		{name: "a removal is forgotten", by: []string{"S7", "S11"}, from: 8, plan: without(func(_ *state.View, c state.Command) bool {
			_, ok := c.(*state.DropMember)
			return ok
		})},
		{name: "the afterLeave hook is skipped", by: []string{"S7", "S11"}, from: 15, hooks: true, plan: without(func(_ *state.View, c state.Command) bool {
			x, ok := c.(*state.AskHook)
			return ok && x.Hook == spec.HookAfterLeave
		})},
		{name: "a raised partition reverts updated members", by: []string{"S10"}, from: 213, plan: takesBack},
		{name: "members are restarted without a reason", by: []string{"S6"}, plan: restless},
		{name: "the service lists members on a Suspect node", by: []string{"S12"}, resolve: listsAllReady},
		{name: "agents act on an old View after a restart", by: []string{"S13", "S3"}, from: 12, world: func(w *World) { w.planted.ActsOnOldView = true }},
		{name: "a fence is reported that the keeper does not have", by: []string{"S1"}, world: func(w *World) {
			w.planted.ReportsFalseFence, w.noVolumes, w.faultRate, w.commandRate = true, true, 1, 0.25
		}},
		{name: "a lease counts from its answer", by: []string{"S1"}, from: 300, world: func(w *World) { w.planted.LeaseFromAnswer, w.slow, w.noVolumes, w.faultRate = true, true, true, 1 }},
		{name: "the keeper does not kill fenced members", by: []string{"S1"}, from: 211, world: func(w *World) { w.planted.KeeperEndsNothing = true }},
		{name: "fenced members are killed only while a keeper runs", by: []string{"S1"}, world: func(w *World) {
			w.enableKeeperFaults()
			w.planted.FenceNeedsKeeper, w.noVolumes, w.faultRate = true, true, 0.1
		}},
		{name: "a new keeper restarts members that have died", by: []string{"S1"}, from: 9, world: func(w *World) { w.enableKeeperFaults(); w.planted.KeeperRevivesDead, w.faultRate = true, 0.1 }},
		{name: "a leader considers only its own lease", by: []string{"S1"}, world: func(w *World) {
			w.enableKeeperFaults()
			w.planted.LeaderUsesOwnLease, w.noVolumes, w.faultRate = true, true, 0.1
		}},
		{name: "an old consent is accepted", by: []string{"S7", "S15"}, from: 166, world: func(w *World) { w.planted.UsesOldConsent, w.hasMayStop, w.commandRate = true, true, 0.25 }},
		{name: "a changed probe runs without its definition", by: []string{"probes"}, world: func(w *World) { w.enableProbeChanges(); w.planted.RunsEmptyProbe = true }},
		{name: "a changed probe counts as passed before it runs", by: []string{"probes"}, from: 74, world: func(w *World) { w.enableProbeChanges(); w.planted.TrustsUntriedProbe, w.faultRate = true, 0.1 }},
		{name: "changed probes do not wait for each other", by: []string{"S8", "probes"}, plan: followsAll, world: func(w *World) { w.enableProbeChanges(); w.faultRate = 0.1 }},
		{name: "stale members are not stopped first", by: []string{"S1", "S2", "S7"}, from: 95, world: func(w *World) { w.planted.StartsBesideStale = true }},
	}
}

// without leaves commands out of the plan.
func without(which func(*state.View, state.Command) bool) func(*state.View, plan.Plan) plan.Plan {
	return func(v *state.View, out plan.Plan) plan.Plan {
		out.Commands = slices.DeleteFunc(out.Commands, func(c state.Command) bool { return which(v, c) })
		return out
	}
}

// lowestFirst makes the lowest of the held members bootstrap.
func lowestFirst(_ *state.View, out plan.Plan) plan.Plan {
	for i, c := range out.Commands {
		if x, ok := c.(*state.LetGo); ok && x.Bootstrap != nil {
			y := *x
			lowest := slices.Min(slices.Collect(maps.Keys(x.Epochs)))
			y.Bootstrap = &lowest
			out.Commands[i] = &y
		}
	}
	return out
}

// waitsInstead leaves commands out of the plan, and says that it waits.
func waitsInstead(which func(*state.View, state.Command) bool) func(*state.View, plan.Plan) plan.Plan {
	return func(v *state.View, out plan.Plan) plan.Plan {
		out.Commands = slices.DeleteFunc(out.Commands, func(c state.Command) bool {
			if !which(v, c) {
				return false
			}
			w := plan.Wait{Wait: spec.Wait{Reason: "Others", Message: "waits until the others are well"}}
			switch x := c.(type) {
			case *state.StopMember:
				w.Namespace, w.Set, w.Subject = x.Namespace, x.Set, spec.MemberName(x.Set, x.Ordinal)
			case *state.StartMember:
				w.Namespace, w.Set, w.Subject = x.Namespace, x.Set, spec.MemberName(x.Set, x.Ordinal)
			}
			out.Waits = append(out.Waits, w)
			return true
		})
		return out
	}
}

// restartsAll stops all members that are due for a restart at the same time.
func restartsAll(v *state.View, out plan.Plan) plan.Plan {
	for m := range v.Members("") {
		s := v.Set(m.Namespace, m.Set)
		if s != nil && !s.Deleting && s.Wants(m.Ordinal) && (s.Behind(m) || m.RestartUpTo >= m.Epoch) && m.Desired == state.DesiredRun {
			out.Commands = append(out.Commands, &state.StopMember{
				Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Why: "Rollout", IfEpoch: m.Epoch, IfGeneration: m.Generation,
			})
		}
	}
	return out
}

// believesTheReady continues a rollout as soon as all members are ready.
func believesTheReady(v *state.View, out plan.Plan) plan.Plan {
	for s := range v.Sets("") {
		members := v.SetMembers(s.Meta.Namespace, s.Meta.Name)
		if s.Deleting || s.Paused != nil || s.Spec.UpdateStrategy.Type != spec.RollingUpdate || len(members) != s.Replicas() ||
			slices.ContainsFunc(members, func(m *state.Member) bool {
				ok, _, _ := v.Healthy(m)
				return !ok || !s.Wants(m.Ordinal) || m.Seen.MayStop != nil
			}) {
			continue
		}
		for _, m := range slices.Backward(members) {
			if tpl := v.Revision(s.Meta.Namespace, s.Meta.Name, s.Revision).Template; s.Behind(m) && tpl.Processes[0].MayStop == nil {
				out.Commands = append(out.Commands, &state.StopMember{
					Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Why: "Rollout", IfEpoch: m.Epoch, IfGeneration: m.Generation,
					IfSet: s.Meta.Generation, Budget: plan.MaxUnavailable(s),
				})
				break
			}
		}
	}
	return out
}

// takesBack restarts updated members below the partition.
func takesBack(v *state.View, out plan.Plan) plan.Plan {
	for m := range v.Members("") {
		s := v.Set(m.Namespace, m.Set)
		if s != nil && s.Wants(m.Ordinal) && s.Outdated(m) && !s.Behind(m) && m.Ready() {
			out.Commands = append(out.Commands, &state.StopMember{
				Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Why: "Rollout", IfEpoch: m.Epoch, IfGeneration: m.Generation,
				IfSet: s.Meta.Generation, Budget: plan.MaxUnavailable(s),
			})
		}
	}
	return out
}

func startsAll(v *state.View, out plan.Plan) plan.Plan {
	for m := range v.Members("") {
		if s := v.Set(m.Namespace, m.Set); m.Desired == state.DesiredReserved && s != nil {
			out.Commands = append(out.Commands, &state.StartMember{
				Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Revision: s.DesiredRevision(m.Ordinal), IfEpoch: m.Epoch, IfGeneration: m.Generation,
			})
		}
	}
	return out
}

func repairsBesideSick(v *state.View, c state.Command) bool {
	s, ok := c.(*state.StartMember)
	if !ok || s.IfEpoch == 0 {
		return false
	}
	for _, m := range v.SetMembers(s.Namespace, s.Set) {
		if healthy, _, _ := v.Healthy(m); !healthy && m.Ordinal < s.Ordinal {
			return true
		}
	}
	return false
}

// restless sometimes deletes a ready member.
func restless(v *state.View, out plan.Plan) plan.Plan {
	for m := range v.Members("") {
		if m.Ready() && v.Index%4 == 0 && len(out.Commands) == 0 {
			out.Commands = append(out.Commands, &state.DeleteMember{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal})
		}
	}
	return out
}

// listsAllReady lists every ready member, whatever the state of its node.
func listsAllReady(was resolver) resolver {
	return func(v *state.View, name string) (ips []string) {
		for s := range v.Sets("") {
			if name != spec.ServiceFQDN(s.Spec.ServiceName, s.Meta.Namespace, v.Cluster.Zone) {
				continue
			}
			for _, m := range v.SetMembers(s.Meta.Namespace, s.Meta.Name) {
				if m.Ready() {
					ips = append(ips, m.IP)
				}
			}
			return ips
		}
		return was(v, name)
	}
}

func suspectsAreLost(v *state.View, out plan.Plan) plan.Plan {
	for m := range v.Members("") {
		if n := v.Node(m.Node); n != nil && n.State == spec.NodeSuspect && m.Fenced() {
			out.Commands = append(out.Commands, takeOverOf(v, m)...)
		}
	}
	return out
}

// takesOverAll takes over every member without volumes on a lost node.
func takesOverAll(v *state.View, out plan.Plan) plan.Plan {
	for m := range v.Members("") {
		s, n := v.Set(m.Namespace, m.Set), v.Node(m.Node)
		if s != nil && n != nil && n.State == spec.NodeLost && len(s.Spec.Volumes) == 0 {
			out.Commands = append(out.Commands, takeOverOf(v, m)...)
		}
	}
	return out
}

// takeOverOf is the take-over of a member by any node that is ready.
func takeOverOf(v *state.View, m *state.Member) []state.Command {
	if v.Cluster.Frozen != nil || m.Epoch == 0 || m.Desired == state.DesiredGone {
		return nil
	}
	for n := range v.Nodes() {
		if n.State == spec.NodeReady && !n.Cordoned {
			return []state.Command{&state.TakeOver{
				Namespace: m.Namespace, Set: m.Set, IfEpoch: m.Epoch, IfGeneration: m.Generation, IfNode: v.Node(m.Node).Generation,
				Slot: state.Slot{Ordinal: m.Ordinal, UID: m.UID, Node: n.Name, IP: m.IP, Ports: m.Ports},
			}}
		}
	}
	return nil
}

// followsAll applies changed probes to all members at the same time.
func followsAll(v *state.View, out plan.Plan) plan.Plan {
	for m := range v.Members("") {
		if s := v.Set(m.Namespace, m.Set); s != nil && s.Follows(m) {
			out.Commands = append(out.Commands, &state.FollowRevision{
				Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Revision: s.DesiredRevision(m.Ordinal), IfEpoch: m.Epoch, IfGeneration: m.Generation,
				IfSet: s.Meta.Generation,
			})
		}
	}
	return out
}

// forgetsFailedReload ends each halt immediately, so that the next member gets the same files.
func forgetsFailedReload(v *state.View, index uint64, e state.Entry) (*state.View, state.Result) {
	next, res := v.Apply(index, e)
	if undo, ok := e.Cmd.(*state.UndoReload); ok && res.Err == nil {
		next.Set(undo.Namespace, undo.Set).FailedReload = nil
	}
	return next, res
}
