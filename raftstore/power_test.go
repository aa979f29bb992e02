package raftstore_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"supd/raftstore"
	"supd/raftstore/state"
	"supd/supervisor/test/powertest"
)

// silent is a stream without any peer, for a Store that is opened but never run.
type silent struct{ net.Listener }

func (silent) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) { return nil, net.ErrClosed }
func (silent) Close() error                                             { return nil }

// proposeMany proposes n registrations from several goroutines, and reports each acknowledged one through say.
func proposeMany(t *testing.T, s *running, prefix string, n int, say func(string, ...any)) {
	var g sync.WaitGroup
	for w := range 4 {
		g.Go(func() {
			for i := w; i < n; i += 4 {
				name := fmt.Sprintf("%s-%d", prefix, i)
				res, err := s.Propose(testContext(t), state.Entry{Who: "test", Cmd: &state.RegisterNode{
					Node: state.Node{Name: name, ID: name + ".00000000", Run: "run"},
				}})
				if err != nil || res.Err != nil {
					t.Errorf("%s: %v, %v", name, err, res.Err)
					return
				}
				say("node %s", name)
			}
		})
	}
	g.Wait()
}

// TestPowerChild is the program whose power is cut. It creates or restarts one or three nodes, and writes to them.
func TestPowerChild(t *testing.T) {
	dir, say := powertest.Child(t)
	var nodes []*running
	var servers []raftstore.Server
	count := 1
	if os.Getenv("SUPD_POWER_NODES") == "3" {
		count = 3
	}
	for i := range count {
		id := fmt.Sprintf("n%d", i)
		addr := fmt.Sprintf("%s.%d:7943", os.Getenv("SUPD_POWER_NET"), i+1)
		o := options(filepath.Join(dir, id, "raft"), id)
		o.Backend = raftstore.Backend(os.Getenv("SUPD_POWER_BACKEND"))
		n := startWatched(t, o, addr, func(key string, v uint64) {
			say("stable %s %s %d", id, key, v)
		})
		nodes = append(nodes, n)
		servers = append(servers, raftstore.Server{ID: id, Addr: n.addr, Voter: true})
	}
	for _, n := range nodes {
		if n.HasState() {
			continue
		}
		n.bootstrap(t, servers)
		say("formed %s", n.id)
	}
	l := leader(t, nodes...)
	if l.View().Cluster.ID == "" {
		initCluster(t, l)
		say("init")
	}
	proposeMany(t, l, fmt.Sprintf("r%x", rand.Uint32()), 120, say)
	if err := l.Snapshot(testContext(t)); err != nil {
		t.Error(err)
	}
	say("snapshot %s", l.id)
	proposeMany(t, l, fmt.Sprintf("s%x", rand.Uint32()), 20, say)
}

// startWatched is start with a Store that reports each term and vote that it writes.
func startWatched(t *testing.T, o raftstore.Options, addr string, said func(string, uint64)) *running {
	t.Helper()
	stream, err := raftstore.Listen(addr, "")
	if err != nil {
		t.Fatal(err)
	}
	o.Stream = stream
	s, err := raftstore.Open(o)
	if err != nil {
		stream.Close()
		t.Fatal(err)
	}
	s.WatchStable(said)
	return run(t, s, o, stream.Addr().String())
}

// opened opens the store that a power cut has left of one node, and passes it to look.
func opened(dir, id string, look func(*raftstore.Store) error) error {
	o := options(dir, id)
	o.Stream = silent{}
	s, err := raftstore.Open(o)
	if errors.Is(err, raftstore.ErrOtherBackend) {
		o.Backend = otherBackend(o.Backend)
		s, err = raftstore.Open(o)
	}
	if err != nil {
		return err
	}
	defer s.Close()
	return look(s)
}

// acknowledged holds the writes that the child program has reported. They must survive the power cut.
type acknowledged struct {
	nodes  []string
	init   bool
	formed map[string]bool
	stable map[string]uint64 // "node key" and the value on disk
}

func heard(said []string) acknowledged {
	a := acknowledged{formed: map[string]bool{}, stable: map[string]uint64{}}
	for _, line := range said {
		f := strings.Fields(line)
		switch f[0] {
		case "node":
			a.nodes = append(a.nodes, f[1])
		case "init":
			a.init = true
		case "formed":
			a.formed[f[1]] = true
		case "stable":
			var v uint64
			if _, err := fmt.Sscan(f[3], &v); err != nil {
				panic("line of the program under test: " + err.Error())
			}
			a.stable[f[1]+" "+f[2]] = max(v, a.stable[f[1]+" "+f[2]])
		}
	}
	return a
}

// check opens each node's store after a power cut. Every acknowledged entry must be on a majority of the nodes.
func (a acknowledged) check(dir string, nodes int) error {
	on := map[string]int{}
	for i := range nodes {
		id := fmt.Sprintf("n%d", i)
		err := opened(filepath.Join(dir, id, "raft"), id, func(s *raftstore.Store) error {
			for _, key := range []string{"CurrentTerm", "LastVoteTerm"} {
				if got, want := s.Stable(key), a.stable[id+" "+key]; got < want {
					return fmt.Errorf("%s: %s is %d, want at least %d", id, key, got, want)
				}
			}
			if a.formed[id] && !s.HasState() {
				return fmt.Errorf("%s has forgotten its cluster", id)
			}
			v, err := s.Whole()
			if err != nil {
				return fmt.Errorf("%s: %w", id, err)
			}
			if v.Cluster.ID != "" {
				on["init"]++
			}
			for n := range v.Nodes() {
				on[n.Name]++
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if a.init && on["init"] <= nodes/2 {
		return fmt.Errorf("the cluster's init was acknowledged and is on %d of %d nodes", on["init"], nodes)
	}
	for _, n := range a.nodes {
		if on[n] <= nodes/2 {
			return fmt.Errorf("%s was acknowledged and is on %d of %d nodes", n, on[n], nodes)
		}
	}
	return nil
}

// TestPowerCut cuts the power of one node, and of three nodes at the same time. The cuts come at random points, including
// during the restart after an earlier cut.
func TestPowerCut(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		nodes   int
		backend raftstore.Backend
	}{{1, raftstore.Bolt}, {3, raftstore.Bolt}, {1, raftstore.WAL}, {3, raftstore.WAL}} {
		nodes := c.nodes
		t.Run(fmt.Sprintf("%d nodes with %s", nodes, c.backend), func(t *testing.T) {
			t.Parallel()
			// The nodes keep their addresses across restarts, so they use a random network that other tests are unlikely to use.
			net := fmt.Sprintf("127.%d.%d", 100+rand.IntN(100), rand.IntN(256))
			powertest.Lives(t, powertest.Life{
				Child: "TestPowerChild",
				Env:   []string{fmt.Sprintf("SUPD_POWER_NODES=%d", nodes), "SUPD_POWER_NET=" + net, "SUPD_POWER_BACKEND=" + string(c.backend)},
				Cuts:  150, PerLife: 75, KillWithin: 300,
				Check: func(dir string, said []string) error { return heard(said).check(dir, nodes) },
			})
		})
	}
}
