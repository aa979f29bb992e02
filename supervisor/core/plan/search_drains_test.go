package plan_test

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// This file models a second set, db, and a patch job on each host. The ordinals of db follow those of web, and its members are on
// the same hosts in the opposite order.

// setAt returns the name of the set that an ordinal belongs to.
func (w *world) setAt(ordinal int) string {
	if w.hasSecondSet && ordinal >= w.replicas {
		return "db"
	}
	return "web"
}

func (w *world) withSecondSet() *world {
	for size := 1; size <= w.replicas; size++ {
		w = w.after(event{"db grows", func(w *world) {
			for host := range w.replicas + 1 {
				w.submit(&state.CordonNode{Name: nodeOf(host), Cordon: host != w.replicas-size})
			}
			db := w.definitionOf(original, size)
			db.Name, db.UID = "db", "d"
			db.Spec.ServiceName = "db"
			db.Spec.Ordinals = &spec.Ordinals{Start: w.replicas}
			w.submit(db)
		}})
		w = w.after(progress(w)[0])
	}

	return w.after(event{"all nodes are uncordoned", func(w *world) {
		for n := range w.v.Nodes() {
			w.submit(&state.CordonNode{Name: n.Name})
		}
	}})
}

// patchJobs drains a host. The job uncordons it only after the drain has finished.
func patchJobs(w *world) (events []event) {
	for host := range w.replicas {
		if node := nodeOf(host); !w.v.Node(node).Draining {
			events = append(events, command("node drain "+node, &state.DrainNode{Name: node}))
		}
	}
	return events
}

func finishedPatchJobs(w *world) (events []event) {
	for n := range w.v.Nodes() {
		if w.patchesHosts && w.v.Drained(n) {
			events = append(events, event{"the drain of " + n.Name + " has finished, and its job uncordons it", func(w *world) {
				w.submit(&state.CordonNode{Name: n.Name})
			}})
		}
	}
	return events
}

func (w *world) hasPatchJob() bool {
	return w.patchesHosts && slices.ContainsFunc(w.members(), w.v.DrainStops)
}

// waitingDrains returns the nodes whose drains have not finished, oldest first.
func (w *world) waitingDrains() (names []string) {
	for n := range w.v.Nodes() {
		if n.Draining && !w.v.Drained(n) {
			names = append(names, n.Name)
		}
	}
	slices.SortFunc(names, func(a, b string) int { return w.v.Node(a).DrainSince.Compare(w.v.Node(b).DrainSince) })
	return names
}
