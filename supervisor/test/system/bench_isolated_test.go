package system

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/benchtest"
	"supd/supervisor/test/waittest"
)

// BenchmarkLeaderIsolated cuts the leader's link 10 times, so that its packets are silently dropped. It measures the time until one of the
// other two nodes accepts a write, in alternation with three etcd nodes on the same simulated hosts. It also measures when the isolated
// leader first refuses a write, and checks that it accepts none.
func BenchmarkLeaderIsolated(b *testing.B) {
	const times = 10
	l := startRoom(b)
	e := l.startEtcd(b)
	var ours, theirs, refused, refusedByEtcd []time.Duration
	for range times {
		lead := l.leader(b)
		b.Logf("host %d leads supd", lead)
		took, refusal := l.isolated(b, lead, l.writer(lead%3+1), l.writer(lead))
		ours, refused = append(ours, took), append(refused, refusal)
		l.wellAgain(b)
		if e == nil {
			continue
		}
		lead = e.leader()
		at, done := e.client(lead, "isolated")
		other, doneToo := e.client((lead+1)%3, "other")
		took, refusal = l.isolated(b, lead+1, other, at)
		theirs, refusedByEtcd = append(theirs, took), append(refusedByEtcd, refusal)
		waittest.Until(b, "the isolated etcd node is back", func() error { return at(b.Context(), "after") })
		done()
		doneToo()
		l.wellAgain(b)
		logRound(b, ours, theirs)
	}
	reportGaps(b, "leader isolated to the next accepted write through another node", ours, theirs)
	reportGaps(b, "leader isolated to its first refusal of a write, none accepted", refused, refusedByEtcd)
}

// BenchmarkNodeLost cuts a host's power 5 times, and measures when the other nodes report it as Suspect and as Lost. The lease is
// chaosLease.
func BenchmarkNodeLost(b *testing.B) {
	const times = 5
	l := startRoom(b)
	var suspect, lost []time.Duration
	for range times {
		gone := l.leader(b)%3 + 1 // not the leader
		watcher := l.hosts[gone%3]
		waittest.Until(b, "the host is Ready", func() error { return l.nodeIs(b, watcher, gone, spec.NodeReady) })
		toSuspect, toLost := timeLoss(b, watcher, l.hosts[gone-1])
		suspect, lost = append(suspect, toSuspect), append(lost, toLost)
		if err := l.hosts[gone-1].boot(time.Minute); err != nil {
			b.Fatal(err)
		}
		l.wellAgain(b)
	}
	benchtest.Compare(b, "Time from power failure until the node is Suspect", "s", seconds(suspect))
	benchtest.Compare(b, fmt.Sprintf("Time from power failure until the node is Lost (%s lease)", chaosLease), "s", seconds(lost))
}

// timeLoss cuts a host's power and returns how long the watcher takes to report it as Suspect and as Lost. It uses a watch,
// because each list of nodes waits for the silent voter and would round the times up.
func timeLoss(b *testing.B, watcher, gone *host) (suspect, lost time.Duration) {
	b.Helper()
	ctx, cancel := context.WithTimeout(b.Context(), waittest.Patience)
	defer cancel()
	w, err := watcher.api().Watch(ctx, client.Nodes, gone.name, 0, client.ReadOptions{})
	if err != nil {
		b.Fatal(err)
	}
	defer w.Close()
	var off errgroup.Group
	began := time.Now()
	off.Go(gone.powerOff) // also waits for the kernel to clean up
	for lost == 0 {
		ev, err := w.Next()
		if err != nil {
			b.Fatal(err, off.Wait())
		}
		if ev.Type != client.WatchModified {
			continue
		}
		var node spec.Node
		if err := json.Unmarshal(ev.Object, &node); err != nil {
			b.Fatal(err, off.Wait())
		}
		switch node.Status.State {
		case spec.NodeSuspect:
			suspect = cmp.Or(suspect, time.Since(began))
		case spec.NodeLost:
			lost = time.Since(began)
		}
	}
	if err := off.Wait(); err != nil {
		b.Fatal(err)
	}
	if suspect == 0 {
		b.Fatalf("%s became Lost without being reported as Suspect", gone.name)
	}
	return suspect, lost
}

// startRoom boots three hosts and waits until they have formed a cluster.
func startRoom(b *testing.B) *lab {
	b.Helper()
	if why := chaosSkip(); why != "" {
		b.Skip("NOT measured: " + why)
	}
	bin, err := binaries()
	if err != nil {
		b.Fatal(err)
	}
	l := newLabOf(b, bin, 3)
	for _, h := range l.hosts {
		if err := h.boot(time.Minute); err != nil {
			b.Fatal(err)
		}
	}
	l.wellAgain(b)
	return l
}

// wellAgain waits until all nodes are ready and voters.
func (l *lab) wellAgain(b *testing.B) {
	b.Helper()
	waittest.Until(b, "all nodes are ready again", func() error {
		for n, h := range l.hosts {
			api := h.api()
			if err := api.Ready(b.Context()); err != nil {
				return err
			}
			st, err := api.Cluster(b.Context())
			if err != nil {
				return err
			}
			if len(st.Voters) != l.size || st.Leader == "" {
				return fmt.Errorf("the cluster has %d voters and the leader %q", len(st.Voters), st.Leader)
			}
			if err := l.nodeIs(b, h, n+1, spec.NodeReady); err != nil {
				return err
			}
		}
		return nil
	})
}

// nodeIs returns nil if host n has this state, as the host seenBy reports it.
func (l *lab) nodeIs(b *testing.B, seenBy *host, n int, phase string) error {
	nodes, _, err := client.List[spec.Node](b.Context(), seenBy.api(), client.Nodes, client.ReadOptions{})
	if err != nil {
		return err
	}
	for _, node := range nodes {
		if node.Metadata.Name == l.hosts[n-1].name && node.Status.State != phase {
			return fmt.Errorf("%s is %s", node.Metadata.Name, node.Status.State)
		}
	}
	return nil
}

// leader returns the number of the leading host.
func (l *lab) leader(b *testing.B) (lead int) {
	b.Helper()
	waittest.Until(b, "a leader", func() error {
		for _, h := range l.hosts {
			st, err := h.api().Cluster(b.Context())
			if err == nil && st.Leader == h.name {
				lead = h.n
				return nil
			}
		}
		return errors.New("no node is the leader")
	})
	return lead
}

// writer returns a function that writes through the socket of host n.
func (l *lab) writer(n int) func(context.Context, string) error {
	api, name := l.hosts[n-1].api(), fmt.Sprintf("p%d", n)
	return func(ctx context.Context, text string) error {
		_, _, err := api.PutProgram(ctx, program(name, text), client.WriteOptions{})
		return err
	}
}

// startEtcd starts an etcd node in each host's network namespace. It returns nil if etcd is not installed.
func (l *lab) startEtcd(b *testing.B) *etcdCluster {
	b.Helper()
	exe := etcdBinary(b)
	if exe == "" {
		return nil
	}
	e := &etcdCluster{b: b, exe: exe, dir: filepath.Join(l.dir, "lives")}
	for _, h := range l.hosts {
		e.clients, e.peers, e.netns = append(e.clients, h.ip+":2379"), append(e.peers, h.ip+":2380"), append(e.netns, h.pid)
	}
	e.startAll()
	return e
}

// isolated cuts host n off, waits until another node has accepted a write and host n has refused one, and restores the link.
func (l *lab) isolated(b *testing.B, n int, other, at func(context.Context, string) error) (took, refusal time.Duration) {
	b.Helper()
	ways := between([]int{n}, []int{n%3 + 1, (n+1)%3 + 1}, true)
	began := time.Now()
	if err := l.cut(dropped, ways...); err != nil {
		b.Fatal(err)
	}
	cutOff := make(chan time.Duration, 1)
	ctx, cancel := context.WithTimeout(b.Context(), 30*time.Second)
	defer cancel()
	go func() {
		defer close(cutOff)
		for ctx.Err() == nil {
			if err := at(ctx, strconv.FormatInt(time.Now().UnixNano(), 10)); err != nil {
				cutOff <- time.Since(began)
				return
			}
			b.Error("an isolated leader accepted a write")
		}
	}()
	took = nextWrite(b, began, other)
	refusal = <-cutOff
	if err := l.cut(whole, ways...); err != nil {
		b.Fatal(err)
	}
	return took, refusal
}
