package manager

import (
	"context"
	"fmt"
	"strings"
	"time"

	"supd/supervisor/sys/boottime"
)

// A member whose node is silent may be healthy, or its whole host may hang. Its connections stay open in both cases, so its peers
// test whether it makes progress. They need neither its supd nor its manager for that, and test nothing in a healthy set.

const (
	// stallLimit is how long a disk or a peer may make no progress before the status command reports that.
	stallLimit = 5 * time.Second
	// testLimit bounds a test of a peer. It is long, because each abandoned test leaves a session on a server that hangs.
	testLimit = time.Minute
)

// Peer is another member of the set.
type Peer struct{ Ordinal, IP string }

// SilentPeers returns the peers whose nodes do not report on them: the replicas of a primary, or the primary of a replica.
func (c *Call) SilentPeers() (peers []Peer) {
	for word := range strings.FieldsSeq(c.Env.Get("SUP_SILENT_PEERS")) {
		ordinal, ip, _ := strings.Cut(word, "=")
		peers = append(peers, Peer{Ordinal: ordinal, IP: ip})
	}
	return peers
}

// reportCheck prints a result that supd uses even if the status command fails afterward.
func (c *Call) reportCheck(key, value string) {
	fmt.Fprintf(c.Stdout, "supd-check %s=%s\n", key, value)
}

// ReportVersion gives the version of the running server.
func (c *Call) ReportVersion(version string) { c.reportCheck("version", version) }

// ReportHang names a part of this member that has stopped making progress.
func (c *Call) ReportHang(part string) { c.reportCheck("hangs", part) }

// ReportPeer says whether a silent peer makes progress.
func (c *Call) ReportPeer(peer Peer, advances bool) {
	if advances {
		c.reportCheck("advancing", peer.Ordinal)
	} else {
		c.reportCheck("stalled", peer.Ordinal)
	}
}

// TestPeer is ReportPeer for a peer that must be asked. A change of position proves progress. Without one, test runs in the
// background, so that a dead host delays no order. test must use neither the saved state nor the call's output. Only the resident
// process tests, and only for supd.
func (c *Call) TestPeer(ctx context.Context, peer Peer, position int64, test func(context.Context) (passed bool)) {
	if c.peers == nil {
		return
	}
	w := c.peers[peer]
	if w == nil {
		w = &peerWatch{position: position}
		c.peers[peer] = w
	}
	w.isUsed = true

	now := boottime.Now()
	passed, _ := w.test.Result()
	if w.needsTest(position, passed, now) {
		w.test.Start(ctx, testLimit, test)
	}
	c.ReportPeer(peer, !w.isStalled(now))
}

// peerWatch follows one silent peer.
type peerWatch struct {
	position int64
	// unprovenSince is when the first test since the last progress began, or 0.
	unprovenSince time.Duration
	test          Background[bool]
	// isUsed means that the current status command has asked about the peer.
	isUsed bool
}

// needsTest takes the evidence since its last call.
func (w *peerWatch) needsTest(position int64, passed bool, now time.Duration) bool {
	if passed || position != w.position {
		w.position, w.unprovenSince = position, 0
		return false
	}
	if w.unprovenSince == 0 {
		w.unprovenSince = now
	}
	return true
}

func (w *peerWatch) isStalled(now time.Duration) bool {
	return w.unprovenSince != 0 && now-w.unprovenSince >= stallLimit
}

// peerWatches belongs to the serial commands of the resident process.
type peerWatches map[Peer]*peerWatch

// endUnused forgets the peers that the last command has not asked about.
func (all peerWatches) endUnused() {
	for peer, w := range all {
		if !w.isUsed {
			w.test.cancel()
			delete(all, peer)
		}
		w.isUsed = false
	}
}
