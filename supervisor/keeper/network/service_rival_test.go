package network

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"supd/supervisor/test/waittest"
)

// rivalRequest is request for a cluster whose only node is h, and whose address has moved before.
func (h *forwardingHost) rivalRequest(backends ...Backend) ForwardRequest {
	request := h.request(true, backends...)
	request.Cluster, request.Nodes = "rival", []netip.Addr{lanIP(h.number)}
	request.Services[0].Moves = 5
	return request
}

// awaitAnnouncement repeats the holder's request until h has recorded its announcement.
func (h *forwardingHost) awaitAnnouncement(holder *forwardingHost, request ForwardRequest) {
	h.t.Helper()
	waittest.Until(h.t, "the other cluster's announcement is recorded", func() error {
		holder.set(request)
		return Inside(h.ns, func() error {
			ips, err := contested(rivalTable(h.forwarder.name, request.Forwarding))
			if err == nil && !slices.Contains(ips, serviceIP) {
				return fmt.Errorf("got %v", ips)
			}
			return err
		})
	})
}

func TestAddressOfAnotherClusterIsNotTaken(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	holder, returned := n.forwardingHost(1), n.forwardingHost(4)
	holder.forward(holder.request(true, holder.ownServer()))
	s := n.open(n.client, serviceAddr, "h1 10.9.0.9")

	returned.set(returned.rivalRequest(returned.ownServer()))
	returned.awaitFault("cannot take the service address 10.9.0.250: the device with MAC address 02:aa:00:00:00:01")
	n.expect(s, "h1 10.9.0.9")
	if mac := n.answerer(); mac != "02:aa:00:00:00:01" {
		t.Errorf("got an answer from %q, want one from the holder", mac)
	}
}

func TestAddressIsNotTakenDuringAnotherClustersFailover(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	old, next, returned := n.forwardingHost(1), n.forwardingHost(2), n.forwardingHost(4)
	holding := old.request(true, old.ownServer())
	old.forward(holding)
	backend := returned.ownServer()
	following := returned.rivalRequest(backend)
	following.Services[0].Held = false
	returned.forward(following)
	returned.awaitAnnouncement(old, holding)

	old.unplug()
	returned.set(returned.rivalRequest(backend))
	returned.awaitFault("another supd cluster has announced the service address 10.9.0.250 within the last minute, so this cluster does not take it")
	next.forward(next.request(true, next.ownServer()))
	n.open(n.client, serviceAddr, "h2 10.9.0.9")
}

func TestAddressIsTakenWhenTheOtherClusterIsGone(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	old, h := n.forwardingHost(1), n.forwardingHost(4)
	holding := old.request(true, old.ownServer())
	old.forward(holding)
	request := h.rivalRequest(h.ownServer())
	h.set(request)
	h.awaitAnnouncement(old, holding)
	old.unplug()
	h.awaitFault("another supd cluster")

	n.run(h.ns, "nft flush set arp "+h.forwarder.name+"-rivals "+rivalSet) // as if rivalTime had passed
	h.awaitHealthy()
	h.forward(request)
	n.open(n.client, serviceAddr, "h4 10.9.0.9")
}

func TestTwoClustersThatHoldOneAddressReportIt(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	first, second := n.forwardingHost(1), n.forwardingHost(4)
	firstRequest, secondRequest := first.request(true, first.ownServer()), second.rivalRequest(second.ownServer())
	first.forward(firstRequest)
	first.unplug()
	second.forward(secondRequest)

	first.plug()
	first.awaitAnnouncement(second, secondRequest)
	second.awaitAnnouncement(first, firstRequest)
	for _, h := range []*forwardingHost{first, second} {
		n.run(h.ns, "ip link set lo alias changed") // any event starts the periodic check early
		h.awaitFault("so clients may reach either cluster")
	}
}
