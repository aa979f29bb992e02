package plan_test

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/spec"
)

// event is something that can happen in a state of the search.
type event struct {
	name   string
	happen func(*world)
}

// source lists the events of one kind that are possible in a state.
type source func(*world) []event

// command returns the event in which a user runs supctl. A refused command changes nothing.
func command(words string, c state.Command) event {
	return event{"supctl " + words, func(w *world) { w.submit(c) }}
}

// eachMember returns a source with one event for each member for which it is possible.
func eachMember(of func(*world, *state.Member) (_ event, isPossible bool)) source {
	return func(w *world) (events []event) {
		for _, m := range w.members() {
			if e, isPossible := of(w, m); isPossible {
				events = append(events, e)
			}
		}
		return events
	}
}

func always(events ...event) source { return func(*world) []event { return events } }

// The commands.

func applying(v version) event {
	return event{"supctl apply, with the " + string(v) + " version", func(w *world) {
		replicas := w.replicas
		if s := w.web(); s != nil {
			replicas = s.Replicas()
		}
		w.define(v, replicas)
	}}
}

func (w *world) define(v version, replicas int) { w.submit(w.definitionOf(v, replicas)) }

func (w *world) definitionOf(v version, replicas int) *state.PutSet {
	program := string(v)
	if w.reloads {
		program = "loader"
	}

	return w.definition(replicas, program, func(s *spec.StatefulSetSpec) {
		if w.reloads {
			reloadable(string(v))(s)
		}
		if len(w.hooks) > 0 {
			s.Processes[0].Hooks = w.hooksOf(v)
		}
		for _, change := range w.options {
			change(s)
		}
		s.UpdateStrategy.Type = cmp.Or(w.strategy, s.UpdateStrategy.Type)
		if w.partition > 0 {
			s.UpdateStrategy.RollingUpdate = &spec.RollingUpdateOptions{Partition: w.partition}
		}
	})
}

var (
	applies  = always(applying(good), applying(crashing), applying(neverReady))
	mistakes = always(applying(crashing))
	restarts = always(event{"supctl restart web", func(w *world) {
		w.submit(&state.Restart{Namespace: "default", Set: "web"})
		w.restartedAt = w.now
	}})
	reloads = always(command("reload web", &state.RequestReload{Namespace: "default", Set: "web"}))

	setStops     = always(command("stop web", stopOf("web")), command("start web", startOf("web")))
	setDeletions = always(command("delete statefulset web", &state.DeleteSet{Namespace: "default", Name: "web"}))

	memberStops = eachMember(func(_ *world, m *state.Member) (event, bool) {
		if m.Stopped != nil {
			return command("start "+m.Name(), startOf(m.Name())), true
		}
		return command("stop "+m.Name(), stopOf(m.Name())), true
	})
	memberDeletions = eachMember(func(_ *world, m *state.Member) (event, bool) {
		return command("delete member "+m.Name(), &state.DeleteMember{Namespace: "default", Set: "web", Ordinal: m.Ordinal}), true
	})
	drains = eachMember(func(w *world, m *state.Member) (event, bool) {
		if w.v.Node(m.Node).Draining {
			return command("node uncordon "+m.Node, &state.CordonNode{Name: m.Node}), true
		}
		return command("node drain "+m.Node, &state.DrainNode{Name: m.Node}), true
	})
	moves = eachMember(func(w *world, m *state.Member) (event, bool) {
		spare := nodeOf(w.replicas)
		return command("move "+m.Name()+" --to "+spare, w.moveOf(m.Ordinal, spare)), m.Node != spare
	})
)

// uncordons includes the nodes whose members have been removed, which drains leaves out.
func uncordons(w *world) (events []event) {
	for n := range w.v.Nodes() {
		if n.Draining {
			events = append(events, command("node uncordon "+n.Name, &state.CordonNode{Name: n.Name}))
		}
	}
	return events
}

func undos(w *world) []event {
	if w.web() == nil || w.v.Previous(w.web()) == nil {
		return nil
	}
	return []event{{"supctl rollout undo web", func(w *world) {
		target := w.v.Previous(w.web()).Hash
		w.checkUndoTarget(target)
		w.submit(&state.UndoRollout{Namespace: "default", Name: "web", Revision: target})
	}}}
}

func scales(w *world) (events []event) {
	for _, replicas := range w.sizes {
		events = append(events, command("scale web --replicas "+strconv.Itoa(replicas), &state.ScaleSet{Namespace: "default", Name: "web", Replicas: replicas}))
	}
	return events
}

// releases also tries the volumes that are in use, which Apply must refuse.
func releases(w *world) (events []event) {
	for vol := range w.v.Volumes("") {
		events = append(events, event{"supctl volume release " + vol.Name(), func(w *world) { w.releaseVolume(vol) }})
	}
	return events
}

func (w *world) releaseVolume(vol *state.Volume) {
	if w.submit(&state.ReleaseVolume{Namespace: "default", Name: vol.Name(), At: w.now.Add(time.Minute)}) {
		w.noteRelease(vol)
	}
}

// The faults.

var (
	crashes = eachMember(func(w *world, m *state.Member) (event, bool) {
		return event{m.Name() + " crashes once", func(w *world) {
			seen := withReadiness(m, false)
			seen.Restarts++
			w.submit(ideal.MemberReport(w.v, m, seen))
		}}, m.Ready() && w.hosts[hostOf(m.Node)] == hostUp
	})
	crashLoops = eachMember(func(_ *world, m *state.Member) (event, bool) {
		return event{m.Name() + " begins to crash repeatedly", func(w *world) { w.ailments[m.Ordinal] = keepsCrashing }}, true
	})
	failingProbes = eachMember(func(_ *world, m *state.Member) (event, bool) {
		return event{"the probe of " + m.Name() + " begins to fail", func(w *world) { w.ailments[m.Ordinal] = failsProbe }}, true
	})
	outages = always(
		event{"a dependency fails, and with it every probe", func(w *world) { w.afflictAll(failsProbe) }},
		event{"a dependency fails, and every member crashes", func(w *world) { w.afflictAll(keepsCrashing) }},
	)
	brokenPrograms = always(event{"the original version stops working permanently", func(w *world) { w.originalIsGone = true }})
	powerFailures  = always(event{"all hosts reboot", func(w *world) {
		w.endProcesses(func(process) bool { return true })
		w.reportBeforePlanning()
	}})

	lostHosts = hostFaults(" loses power", hostOff, func(w *world, m *state.Member) {
		w.endProcesses(func(p process) bool { return p.node == m.Node })
		w.setNode(hostOf(m.Node), spec.NodeSuspect)
	})
	partitions = hostFaults(" is cut off", hostCutOff, func(w *world, m *state.Member) { w.setNode(hostOf(m.Node), spec.NodeSuspect) })
	// The report that is delayed describes the present, and may arrive after the member was asked to stop.
	lateReports = hostFaults(" falls behind, and its report is delayed", hostLate, func(w *world, m *state.Member) {
		if w.lateReport == nil && w.canServe(m) {
			w.lateReport = ideal.MemberReport(w.v, m, withReadiness(m, true))
		}
	})

	oldPlans      = always(event{"the leader begins to commit its plans late", func(w *world) { w.leaderIsSlow = true }})
	leaderChanges = always(event{"the leader changes", (*world).changeLeader})
)

func hostFaults(name string, to hostState, effect func(*world, *state.Member)) source {
	return eachMember(func(w *world, m *state.Member) (event, bool) {
		return event{m.Node + name, func(w *world) {
			effect(w, m)
			w.hosts[hostOf(m.Node)] = to
		}}, w.hosts[hostOf(m.Node)] == hostUp
	})
}

func (w *world) afflictAll(with ailment) {
	for ordinal := range w.ailments {
		w.ailments[ordinal] = with
	}
}

// reportBeforePlanning models that the leader does not rely on a returning node before its first report.
func (w *world) reportBeforePlanning() {
	for _, m := range w.members() {
		w.supervise(m)
	}
}

// changeLeader loses all but the first command of a pending plan. The new leader has heard from no node yet.
func (w *world) changeLeader() {
	if w.pending != nil {
		w.commit(1)
	}
	w.leaderIsSlow, w.since = false, w.now
	w.silent = map[string]bool{}
	for n := range w.v.Nodes() {
		w.silent[n.Name] = true
	}
}

// recoveries lists the ways in which a fault can end.
func recoveries(w *world) (events []event) {
	if w.ailments != [mostMembers]ailment{} {
		events = append(events, event{"the cause of the failures ends", func(w *world) { w.afflictAll(noAilment) }})
	}
	if w.refuses != [mostMembers]bool{} {
		events = append(events, event{"the mayStop probes pass again", func(w *world) { w.refuses = [mostMembers]bool{} }})
	}
	for host, is := range w.hosts {
		if is != hostUp {
			events = append(events, event{nodeOf(host) + " is back", func(w *world) { w.restoreHost(host) }})
		}
	}
	if w.lacksHosts {
		events = append(events, event{"the new hosts are ready", func(w *world) { w.setNewHosts(true) }})
	}
	if len(w.silent) > 0 {
		events = append(events, event{"the nodes reach the new leader", func(w *world) { w.silent = nil }})
	}

	events = append(events, finishedPatchJobs(w)...)

	if w.pending != nil {
		return append(events,
			event{"the leader commits its plan", func(w *world) { w.commit(len(w.pending.commands)) }},
			event{"the leader changes during a commit", (*world).changeLeader})
	}
	if w.leaderIsSlow {
		events = append(events, event{"the leader is fast again", func(w *world) { w.leaderIsSlow = false }})
	}
	return events
}

func (w *world) restoreHost(host int) {
	was := w.hosts[host]
	w.hosts[host] = hostUp
	if was != hostLate {
		w.setNode(host, spec.NodeReady)
		w.reportBeforePlanning()
	} else if w.lateReport != nil && w.lateReport.Node == nodeOf(host) {
		w.submit(w.lateReport)
		w.lateReport = nil
	}
}

// The work that takes any amount of time.

var readiness = eachMember(func(w *world, m *state.Member) (event, bool) {
	isPossible := !m.Seen.Steady && w.hosts[hostOf(m.Node)] == hostUp && w.canServe(m)
	return event{m.Name() + " becomes ready", func(w *world) { w.submit(ideal.MemberReport(w.v, m, withReadiness(m, true))) }}, isPossible
})

func copies(w *world) (events []event) {
	for target := range w.v.Copies() {
		done, isDue := ideal.CopyEvent(w.v, target, "")
		if !isDue || w.hosts[hostOf(target.Node)] != hostUp || w.hosts[hostOf(w.member(target.Ordinal).Node)] != hostUp {
			continue
		}
		events = append(events, event{"a pass of the copy of " + target.Member() + " finishes", func(w *world) {
			if w.processes[target.Ordinal].epoch == 0 {
				w.fullCopy[target.Ordinal] = target.UID
			}
			w.submit(ideal.Report(w.v.Node(target.Node), done))
		}})
	}
	return events
}

func progress(w *world) []event {
	return slices.Concat(readiness(w), copies(w), hookResults(w), []event{{"minutes pass", (*world).passTime}})
}
