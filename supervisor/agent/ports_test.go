package agent

import (
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// A template refers to a port of all members, but only one revision has that port. Members of both revisions can still be
// rendered. A member without the port shows the number that it would have, or 0.
func TestPeersOfAnotherRevisionHaveAllPorts(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		with := func(word string, port spec.Port) spec.Process {
			p := sleeper("main")
			p.Command = append(p.Command, word, `${join(",", [for m in members : "${m.name}=${m.port.`+port.Name+`}"])}`)
			p.Ports = []spec.Port{port}
			return p
		}
		started := func(i int, ports map[string]int, want string) {
			t.Helper()
			m, s := w.member(i), w.View().Set("default", "web")
			w.apply(&state.StartMember{Namespace: "default", Set: "web", Ordinal: i, Revision: s.Revision, IfEpoch: m.Epoch, IfGeneration: m.Generation, Ports: ports})
			settle(3 * time.Second)
			w.want(i, spec.MemberRunning, true)
			w.keeper.mu.Lock()
			defer w.keeper.mu.Unlock()
			if argv := w.keeper.starts[row("default/"+m.Name(), "main")].Argv; !slices.Contains(argv, want) {
				t.Errorf("%s was started with %q, want %q", m.Name(), argv, want)
			}
		}
		w.put(nil, with("one", spec.Port{Name: "a", Port: 7000}))
		w.reserve(2)
		defer w.running(nil)()
		started(0, nil, "web-0=7000,web-1=7000")
		started(1, nil, "web-0=7000,web-1=7000")

		w.stop(1)
		settle(time.Second)
		w.put(nil, with("two", spec.Port{Name: "b"})) // supd chooses the number
		started(1, map[string]int{"b": 20001}, "web-0=0,web-1=20001")

		w.stop(0)
		settle(time.Second)
		w.put(nil, with("one", spec.Port{Name: "a", Port: 7000})) // the older revision again, as for a member below a partition
		started(0, nil, "web-0=7000,web-1=7000")
	})
}
