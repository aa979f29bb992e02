package agent

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"supd/raftstore/state"
	keepernet "supd/supervisor/keeper/network"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// drainRecorder notes whether a service that waits has ever had a backend that gets no new connections.
type drainRecorder struct{ drained atomic.Bool }

func (r *drainRecorder) Forward(_ context.Context, request keepernet.ForwardRequest) error {
	for _, s := range request.Services {
		if s.Waits && slices.ContainsFunc(s.Ports[0].Backends, func(b keepernet.Backend) bool { return b.Draining }) {
			r.drained.Store(true)
		}
	}
	return nil
}

func TestAPrimaryGetsNewConnectionsUntilItsCheckpointHasFinished(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := spec.Port{Name: "sql", Port: free.Addr().(*net.TCPAddr).Port}
	free.Close()

	inBubble(t, func(t *testing.T, w *fixture) {
		withPort := func(p *spec.Process) { p.Ports = []spec.Port{port} }
		w.withPrimary(&fakeDatabase{slow: "checkpoint"}, asPostgres, withPort)()
		primary := w.member(0)
		w.apply(&state.PutService{Namespace: primary.Namespace, Name: "rw", UID: "rw", Spec: spec.ServiceSpec{
			Selector: map[string]string{spec.SelectSet: primary.Set, spec.SelectRole: spec.RolePrimary},
			Type:     spec.ServiceNodePort, Ports: []spec.Port{port},
		}})
		var rules drainRecorder
		defer w.running(func(o *Options) { o.Forwarder = &rules })()
		settle(3 * time.Second)

		w.stop(0)
		settle(time.Minute)
		if rules.drained.Load() {
			t.Error("new connections waited during the checkpoint")
		}

		settle(time.Hour)
		if !rules.drained.Load() {
			t.Error("new connections reached the server during its shutdown")
		}
	})
}
