package forward

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/keeper"
	"supd/supervisor/keeper/network"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

var address = netip.MustParseAddr("192.0.2.254")

// bench is Services on node b, with a fake keeper. The service's members are on a and b, and a holds its address.
type bench struct {
	t           *testing.T
	view        *state.View
	fresh       reconcile.Fresh
	refusal     error
	withdrawals []string
	requests    []network.ForwardRequest
	updates     chan *io.PipeWriter // one for each stream that is opened
	*Services
}

func newBench(t *testing.T) *bench {
	b := &bench{t: t, view: state.New(), fresh: reconcile.Fresh{Caught: true, Start: true}, updates: make(chan *io.PipeWriter, 10)}
	b.do(&state.InitCluster{ID: "c", Incarnation: "i", Plan: spec.PlanNone, Zone: spec.ClusterZone})
	for name, ip := range map[string]string{"a": "192.0.2.1", "b": "192.0.2.2", "c": "192.0.2.3"} {
		b.do(&state.RegisterNode{Node: state.Node{Name: name, ID: name + ".1", Run: "r", HostIP: ip, Root: true, Level: state.OwnLevel()}})
	}
	b.do(&state.SetAddressPool{Pool: spec.AddressPool{IPv4: "192.0.2.128/25"}})
	b.do(&state.PutSet{Namespace: "default", Name: "web", UID: "u", Spec: spec.StatefulSetSpec{Replicas: new(2), ServiceName: "web"}})
	b.do(&state.Reserve{Namespace: "default", Set: "web", IfGeneration: 1, Slots: []state.Slot{
		{Ordinal: 0, UID: "u0", Node: "a", IP: "192.0.2.1"}, {Ordinal: 1, UID: "u1", Node: "b", IP: "192.0.2.2"},
	}})
	b.do(&state.PutService{Namespace: "default", Name: "web", UID: "s", Spec: spec.ServiceSpec{
		Address: spec.AddressAuto, Ports: []spec.Port{{Name: "http", Port: 80}},
	}})

	b.Services = New(Options{
		Node: "b", Privileged: true, Views: b, Withdrawals: b, Keeper: b, Dial: b.dial, Logger: slog.New(slog.DiscardHandler),
		Fresh: func(*state.View) reconcile.Fresh { return b.fresh },
	})
	t.Cleanup(b.standby.stop)
	return b
}

func (b *bench) do(c state.Command) {
	b.t.Helper()
	var result state.Result
	if b.view, result = b.view.Apply(b.view.Index+1, state.Entry{At: time.Unix(1e9, 0), Cmd: c}); result.Err != nil {
		b.t.Fatalf("%s: %v", state.Kind(c), result.Err)
	}
}

func (b *bench) View() *state.View        { return b.view }
func (b *bench) In(*state.View) []string  { return b.withdrawals }
func (b *bench) Changed() <-chan struct{} { return nil }

func (b *bench) Forward(_ context.Context, r network.ForwardRequest) error {
	b.requests = append(b.requests, r)
	return b.refusal
}

func (b *bench) dial(ctx context.Context, _ string, _ []string) (io.ReadCloser, error) {
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.Close() })
	b.updates <- w
	return r, nil
}

// stream sends updates through the next stream that the node opens, and then ends the stream as a dying holder does.
func (b *bench) stream(updates ...network.ConnectionUpdate) {
	b.t.Helper()
	holder := <-b.updates
	defer holder.Close()
	for _, update := range updates {
		if err := json.NewEncoder(holder).Encode(update); err != nil {
			b.t.Fatal(err)
		}
	}
}

func connection(port uint16, server netip.Addr) network.Connection {
	return network.Connection{Client: netip.AddrPortFrom(netip.MustParseAddr("10.0.0.9"), port), Server: netip.AddrPortFrom(server, 80)}
}

// request runs one step after the announcement's period has passed, and returns the request that it sends.
func (b *bench) request() network.ForwardRequest {
	b.t.Helper()
	b.requests, b.sentAt = nil, b.sentAt.Add(-announceEvery)
	if b.step(b.t.Context(), b.view); len(b.requests) != 1 {
		b.t.Fatalf("the keeper got %d requests, want one", len(b.requests))
	}
	return b.requests[0]
}

func TestKeeperGetsNothingFromAnOutdatedView(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.fresh = reconcile.Fresh{}
	if wait := b.step(t.Context(), b.view); wait == 0 || len(b.requests) > 0 {
		t.Errorf("got the requests %v and the wait %s, want none and another look", b.requests, wait)
	}

	b.fresh = reconcile.Fresh{Caught: true, Forgotten: true}
	if got := b.request(); len(got.Services) > 0 {
		t.Errorf("a forgotten node forwards %v", got.Services)
	}
}

func TestNewHolderPassesOnTheConnectionsOnce(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	if got := b.request(); len(got.Services) != 1 || got.Services[0].Held {
		t.Fatalf("got the services %+v, want one whose address is elsewhere", got.Services)
	}

	closed, open, other := connection(1, address), connection(2, address), connection(3, netip.MustParseAddr("192.0.2.200"))
	b.stream(
		network.ConnectionUpdate{Connections: []network.Connection{closed}},
		network.ConnectionUpdate{Complete: true},
		network.ConnectionUpdate{Connections: []network.Connection{other, open}},
	)
	waittest.Until(t, "the updates are applied", func() error {
		if got := b.standby.connections([]netip.Addr{address, other.Server.Addr()}); !slices.Equal(got, []network.Connection{open}) {
			return errors.New("the list differs from the holder's")
		}
		return nil
	})

	b.do(&state.DrainNode{Name: "a"})
	b.fresh.Start = false
	if got := b.request(); !got.Services[0].Held || got.Announce || len(got.Inherited) > 0 {
		t.Errorf("without a lease: got %+v, want the address without an announcement or resets", got)
	}
	b.fresh.Start = true
	if got := b.request(); !got.Announce || !slices.Equal(got.Inherited, []network.Connection{open}) {
		t.Errorf("got %+v, want an announcement and the open connection", got)
	}
	if got := b.request(); !got.Announce || len(got.Inherited) > 0 {
		t.Errorf("a second later: got %+v, want only an announcement", got)
	}
}

func TestFollowerPassesOnTheConnectionsThatARebootedHolderHasLost(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.request()

	closed, lost, intact := connection(1, address), connection(2, address), connection(3, address)
	b.stream(
		network.ConnectionUpdate{Complete: true, Connections: []network.Connection{closed}},
		network.ConnectionUpdate{Complete: true, Connections: []network.Connection{lost, intact}},
	)
	b.stream(network.ConnectionUpdate{Complete: true, Connections: []network.Connection{intact}})
	<-b.standby.hasLost

	if got := b.request(); got.Services[0].Held || !slices.Equal(got.Inherited, []network.Connection{lost}) {
		t.Errorf("got %+v, want only the lost connection, and the address elsewhere", got)
	}
	if wait := b.step(t.Context(), b.view); len(b.requests) != 1 {
		t.Errorf("got the requests %+v and the wait %s, want no second request", b.requests, wait)
	}
}

func TestConnectionsAreShownOnlyAfterTheAnnouncement(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.do(&state.DrainNode{Name: "a"})
	b.fresh.Start = false
	b.request()
	if _, err := b.Connections(t.Context(), "a", []string{address.String()}); err == nil || !strings.Contains(err.Error(), "not announced") {
		t.Errorf("got the error %v, want one that says that the address is not announced", err)
	}
}

func TestOldKeeperIsReportedOnlyIfThereAreServices(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.refusal = keeper.Invalid("this keeper does not support the operation")
	if b.request(); !strings.Contains(b.Trouble(), "supd upgrade") {
		t.Errorf("got the trouble %q, want advice to upgrade the keeper", b.Trouble())
	}

	b.do(&state.PutService{Namespace: "default", Name: "web"})
	if b.request(); b.Trouble() != "" || b.step(t.Context(), b.view) != 0 {
		t.Errorf("without services: got the trouble %q, want none and no retry", b.Trouble())
	}
}

func TestConnectionsAreShownOnlyToPossibleHolders(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	for peer, asked := range map[string]string{"c": address.String(), "a": "192.0.2.2", "b": ""} {
		if _, err := b.Connections(t.Context(), peer, []string{asked}); err == nil {
			t.Errorf("node %s may follow the connections to %q", peer, asked)
		}
	}
}

func TestOnlyTheHolderForwardsOnASharedHost(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	for _, name := range []string{"a", "b"} {
		n := *b.view.Node(name)
		n.HostIP = "127.0.0.1"
		b.do(&state.RegisterNode{Node: n})
	}
	holder, other := Plan(b.view, "a"), Plan(b.view, "b")
	if holder.Services[0].Passive || !other.Services[0].Passive || holder.Source.IsValid() {
		t.Errorf("got %+v for the holder and %+v for the other node, want only the other to be passive", holder, other)
	}
}

func TestWithdrawnServiceLeadsToNoMemberOfTheNode(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.addRestricted("192.0.2.129")
	revision := b.view.Set("default", "db").Revision
	b.do(&state.StartMember{Namespace: "default", Set: "db", Revision: revision, IfGeneration: b.view.Member("default", "db", 0).Generation})
	b.do(&state.PutService{Namespace: "default", Name: "db", UID: "t", Spec: spec.ServiceSpec{
		Address: spec.AddressAuto, Ports: []spec.Port{{Name: "sql", Port: 5432}},
	}})

	want := func(backends int, withdrawals ...string) {
		t.Helper()
		b.withdrawals = withdrawals
		if got := b.request().Services[0]; got.Name != "default/db" || len(got.Ports[0].Backends) != backends {
			t.Errorf("with the withdrawals %q: got %+v, want default/db with %d backends", withdrawals, got, backends)
		}
	}
	want(1)
	want(0, "default/db")
	want(1, "default/web")
}
