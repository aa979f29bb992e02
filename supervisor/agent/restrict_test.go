package agent

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"supd/supervisor/keeper"
	keepernet "supd/supervisor/keeper/network"
	"supd/supervisor/spec"
)

// fakeRules is the part of a keeper that restricts the members' clients.
type fakeRules struct {
	mu      sync.Mutex // guards what follows
	refusal error
	ports   []keepernet.Port // are restricted now
	asked   bool             // a request has had a port
}

func (r *fakeRules) Forward(_ context.Context, request keepernet.ForwardRequest) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ports = nil
	for _, s := range request.Restrictions.Sets {
		r.asked = r.asked || len(s.HostPorts) > 0
		if r.refusal == nil {
			r.ports = append(r.ports, s.HostPorts...)
		}
	}
	return r.refusal
}

func (r *fakeRules) locked(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func TestMemberStartsOnlyWhenItsOwnPortIsRestricted(t *testing.T) {
	t.Parallel()
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	server := sleeper("main")
	server.Ports = []spec.Port{{Name: "sql", Port: other.Addr().(*net.TCPAddr).Port}}

	inBubble(t, func(t *testing.T, w *fixture) {
		rules := &fakeRules{refusal: keeper.ErrUnrestricted}
		w.put(func(s *spec.StatefulSetSpec, _ *spec.Template) { s.Network.Allow = &[]string{spec.AllowCluster} }, server)
		w.reserve(1)
		defer w.running(func(o *Options) { o.Forwarder = rules })()
		settle(2 * time.Second)

		w.start(0)
		settle(2 * time.Second)
		w.wantReason(0, spec.ReasonPortInUse, "")
		rules.locked(func() {
			if rules.asked {
				t.Error("the keeper was asked to restrict the port of another program")
			}
		})

		other.Close()
		settle(time.Minute)
		w.wantReason(0, spec.ReasonCannotStart, "cannot enforce network.allow")

		rules.locked(func() { rules.refusal = nil })
		settle(time.Minute)
		w.want(0, spec.MemberRunning, true)
		rules.locked(func() {
			if len(rules.ports) != 1 {
				t.Errorf("got the restricted ports %v, want the member's", rules.ports)
			}
		})
	})
}
