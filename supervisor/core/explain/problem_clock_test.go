package explain

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/sys/xslices"
)

func TestWrongClocksAreNamed(t *testing.T) {
	t.Parallel()
	const h = time.Hour
	const withOlderNodes = "the clock of n0 is 2 h ahead of the other hosts"
	for want, offsets := range map[string][]time.Duration{
		withOlderNodes: {0, -2 * h, -2 * h},
		"":             {0, time.Second, -9 * time.Second},
		"the clock of n1 is 2 h ahead of the cluster's time":                                          {0, 2 * h, 0},
		"the clock of n0 is 10 days behind the cluster's time":                                        {-240 * h, 0},
		"the cluster's time is 5 h ahead of all hosts":                                                {-5 * h},
		"the cluster's time is 5 h ahead of all hosts; the clock of n2 is 2 h behind the other hosts": {-5 * h, -5 * h, -7 * h},
	} {
		v, _ := state.New().Apply(1, state.Entry{Cmd: &state.InitCluster{ID: "c", Incarnation: "1", Plan: "none", Zone: "cluster.local"}})
		checkup, level := Checkup{}, state.OwnLevel()
		if want == withOlderNodes {
			level = state.Level{}
		}
		for i, offset := range offsets {
			name := fmt.Sprint("n", i)
			v, _ = v.Apply(v.Index+1, state.Entry{Cmd: &state.RegisterNode{Node: state.Node{Name: name, ID: name + ".1", Run: "r", Level: level}}})
			checkup[name] = NodeCheckup{ClockOffset: &offset}
		}

		l := &problemList{Reading: Reading{View: v}, checkup: checkup, byKey: map[problemKey]*problem{}}
		l.addClocks()
		if got := strings.Join(xslices.Map(l.all, func(p *problem) string { return p.Title }), "; "); got != want {
			t.Errorf("with the offsets %v: got %q, want %q", offsets, got, want)
		}
	}
}
