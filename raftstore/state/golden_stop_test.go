package state_test

import "supd/raftstore/state"

// stopStory labels, stops and starts a set whose member is not assigned to a node yet.
func stopStory() []state.Command {
	set := unnumbered("a")
	set.Namespace = "rest"
	stop := &state.SetStopped{Namespace: "rest", Set: "many", Stopped: true, AcceptUnhealthy: []string{"many-0"}}
	return []state.Command{
		set,
		&state.LabelSet{Namespace: "rest", Name: "many", Set: map[string]string{"tier": "db"}, Remove: []string{"app"}},
		&state.SetStopped{Namespace: "rest", Set: "many", Stopped: true}, // refused: many-0 is not healthy
		stop,
		stop, // again: nothing changes
		&state.Restart{Namespace: "rest", Set: "many"}, // refused: the set is stopped
		&state.SetStopped{Namespace: "rest", Set: "many"},
		stop,
	}
}
