package network

import (
	"net/netip"
	"strings"
	"testing"
)

// onOneHost turns a request into one of supd dev, whose nodes share a host and have a local pool.
func onOneHost(request ForwardRequest) ForwardRequest {
	request.Source, request.Nodes, request.Local = netip.Addr{}, nil, true
	return request
}

func TestClientOnTheOnlyHostReachesTheAddress(t *testing.T) {
	t.Parallel()
	for title, serve := range map[string]func(*forwardingHost) Backend{
		"a member with a pool address": func(h *forwardingHost) Backend {
			m := h.member(130)
			m.Address = Address{IP: m.IP, Gateway: m.Gateway, Pool: m.Pool, Local: true}
			h.serve(h.connect(m).ns, "member")
			return Backend{At: netip.AddrPortFrom(m.IP, serverPort)}
		},
		"a member with a loopback address": func(h *forwardingHost) Backend {
			h.serve(h.ns, "member")
			return Backend{At: netip.AddrPortFrom(netip.MustParseAddr("127.0.0.5"), serverPort)}
		},
	} {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			n := newLAN(t)
			h := n.forwardingHost(1)
			h.forward(onOneHost(h.request(true, serve(h))))

			client := n.open(h.ns, serviceAddr, "member "+serviceIP.String())
			n.expectRefusal(h.ns, netip.AddrPortFrom(serviceIP, serverPort))

			h.forward(onOneHost(h.request(true)))
			n.expectReset(client)
		})
	}
}

// Java takes each label for the name of an interface. The longest names leave no room for a label that begins with them.
func TestAddressAddsNoNameOfAnInterface(t *testing.T) {
	t.Parallel()
	for _, uplink := range []string{"eth0", "enx020000000001"} {
		n := newLAN(t)
		h := n.forwardingHost(1)
		n.run(h.ns, "ip link set eth0 down; ip link set eth0 name "+uplink+"; ip link set "+uplink+" up")
		h.forward(h.request(true, h.ownServer()))

		if got := n.run(h.ns, "ip -4 -o address show to 10.9.0.250 label "+uplink); got == "" {
			t.Errorf("the address does not have the label %s: %s", uplink, n.run(h.ns, "ip -4 address"))
		}
	}
}

func TestAddressWithTheLabelOfAnEarlierReleaseIsRecognized(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h := n.forwardingHost(1)
	tag := strings.TrimPrefix(h.forwarder.name, "supd-services-")
	n.run(h.ns, "ip address add 10.9.0.250/32 dev eth0 label svc:"+tag)
	n.run(h.ns, "ip address add 10.9.0.251/32 dev eth0 label svc:00000000; ip address add 10.9.0.252/32 dev eth0 metric 0x73000000")
	backend := h.ownServer()

	h.forward(h.request(true, backend))
	n.open(n.client, serviceAddr, "h1 10.9.0.9")
	n.expectRefusal(n.client, netip.AddrPortFrom(serviceIP, testNodePort))

	h.forward(h.request(false, backend))
	got := n.run(h.ns, "ip -4 -o address show eth0")
	if strings.Contains(got, "10.9.0.250") || !strings.Contains(got, "10.9.0.251") || !strings.Contains(got, "10.9.0.252") {
		t.Errorf("got the addresses\n%swant only those of the host and of other keepers", got)
	}
}
