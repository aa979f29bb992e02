package recovery

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"supd/raftstore"
	"supd/raftstore/state"
	"supd/supervisor/node/identity"
)

func TestMayRecover(t *testing.T) {
	t.Parallel()
	three := []raftstore.Server{{ID: "a", Voter: true}, {ID: "b", Voter: true}, {ID: "c", Voter: true}}
	found := Found{Node: "a", Inspection: raftstore.Inspection{LastTerm: 3, LastIndex: 50, Servers: three, Cluster: state.Cluster{ID: "c1"}}}
	troubled := found
	troubled.Trouble = "log entry 7"
	for _, c := range []struct {
		f    Found
		o    Options
		want string // "": allowed
	}{
		{found, Options{Confirm: "a", Alone: true}, ""},
		{found, Options{Confirm: "a", Seen: []string{"3:50", "2:900"}}, ""},
		{found, Options{Confirm: "a"}, "--seen"},
		{found, Options{Confirm: "b", Alone: true}, "--confirm a"},
		{found, Options{Confirm: "a", Seen: []string{"3:51"}}, "Run the recovery on that node"},
		{found, Options{Confirm: "a", Seen: []string{"4:1"}}, "Run the recovery on that node"},
		{found, Options{Confirm: "a", Seen: []string{"x"}}, "TERM:INDEX"},
		{troubled, Options{Confirm: "a", Alone: true}, "newest version"},
		{Found{Node: "a"}, Options{Confirm: "a", Alone: true}, "does not contain a cluster"},
	} {
		err := mayRecover(c.f, c.o)
		if (c.want == "" && err != nil) || (c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want))) {
			t.Errorf("%+v: %v, want %q", c.o, err, c.want)
		}
	}
}

// The cluster refuses a node whose counters decrease, so they must grow even if the node has lost its record of them.
func TestRejoinTwiceInASecond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		rejoin := func() *identity.Node {
			dir := t.TempDir()
			id := identity.Blank(dir)
			if _, err := putAside(id, filepath.Join(dir, "raft")); err != nil {
				t.Fatal(err)
			}
			return id
		}
		first := rejoin()
		const starts = 3
		<-time.After(starts * 100 * time.Millisecond)
		if second := rejoin(); second.Life < first.Life+starts || second.Store <= first.Store {
			t.Errorf("the second rejoin has generation %d and store %d, want at least generation %d and a store above %d", second.Life, second.Store, first.Life+starts, first.Store)
		}
	})
}
