package raftstore

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"supd/raftstore/state"
)

// After the greeting, and before any Raft message, two servers exchange introductions. Each sends the history of its
// store, and the peer's newest state.StoreGeneration that its log holds. If either history lacks that generation, the
// connection is closed.
// So an older copy can neither vote for nor acknowledge entries to a server that has seen a newer one.

// protocolIntroduced is the ALPN protocol name of connections with an introduction. Earlier versions offer no name, and
// skip the introduction.
const protocolIntroduced = "supd-raft/2"

// introduction is the message that two servers exchange after the greeting.
type introduction struct {
	Server    string       `json:"server"`
	Cluster   string       `json:"cluster"`
	Recovered string       `json:"recovered,omitempty"`
	Starts    state.Starts `json:"starts"`
	// Knows is the receiver's newest StoreGeneration that the sender's log holds.
	Knows state.StoreGeneration `json:"knows"`
	// Clock is the time of the sender's host, and Now the cluster's time if the sender knows it. Both are new in 0.7.0.
	Clock time.Time `json:"clock,omitzero"`
	Now   time.Time `json:"now,omitzero"`
}

func (s *Store) introductionFor(server string) introduction {
	c := s.View().Cluster
	in := introduction{Server: s.opts.ID, Cluster: c.ID, Recovered: c.Recovered, Starts: s.Starts(), Knows: s.knownGeneration(server)}
	in.Clock = s.opts.Now().UTC()
	if now, ok := s.agreedTime(); ok {
		in.Now = now
	}
	return in
}

// write sends the introduction as JSON with a two-byte length prefix.
func (in introduction) write(w io.Writer) error {
	b, err := json.Marshal(in)
	if err != nil {
		return err
	}
	_, err = w.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(b))), b...))
	return err
}

func readIntroduction(r io.Reader) (in introduction, err error) {
	var length uint16
	if err = binary.Read(r, binary.BigEndian, &length); err == nil {
		b := make([]byte, length)
		if _, err = io.ReadFull(r, b); err == nil {
			err = json.Unmarshal(b, &in)
		}
	}
	if err != nil {
		return in, fmt.Errorf("cannot read the peer's introduction: %w", err)
	}
	return in, nil
}

// introduceTo exchanges introductions on an outgoing connection.
func (s *Store) introduceTo(c net.Conn, server string) error {
	own := s.introductionFor(server)
	if err := own.write(c); err != nil {
		return err
	}
	other, err := readIntroduction(c)
	if err != nil {
		return err
	}
	other.Server = server
	if n := s.View().NodeByID(nodeID(server)); n == nil || n.Worker { // a worker must not be able to stop another server
		other.Knows = state.StoreGeneration{}
	}
	return s.acceptIntroduction(own, other, c.RemoteAddr())
}

// answerIntroduction exchanges introductions on an incoming connection. in reads from c.
func (s *Store) answerIntroduction(c net.Conn, in io.Reader) error {
	other, err := readIntroduction(in)
	if err != nil {
		return err
	}
	own := s.introductionFor(other.Server)
	if err := own.write(c); err != nil {
		return err
	}
	return s.acceptIntroduction(own, other, c.RemoteAddr())
}

// acceptIntroduction returns an error if either side is an older copy. Otherwise it takes the peer's times.
func (s *Store) acceptIntroduction(own, other introduction, at net.Addr) error {
	if own.Cluster != "" && other.Cluster != "" && (own.Cluster != other.Cluster || own.Recovered != other.Recovered) {
		return nil // the greeting refuses the connection
	}
	// The peer may have learned of a StoreGeneration that was counted after own was sent.
	if s.Starts().Lacks(other.Knows) {
		s.Refuse(fmt.Sprintf("server %s has seen a more recent version of this store", other.Server))
		return ErrCopied
	}
	// Only the dialing side's history can legitimately be older than own.Knows. Its next connection succeeds.
	if other.Starts.Lacks(own.Knows) {
		if n := len(other.Starts); other.Starts[n-1].ID != own.Knows.Start {
			s.olderCopies.note(other.Server, olderCopy{hostOf(at), own.Knows.Start, time.Now()})
		}
		return fmt.Errorf("server %s is using an older copy of its Raft store", other.Server)
	}
	s.hearTimes(other)
	return nil
}

// olderCopyShown is the maximum time for which a rejected server is reported to operators.
const olderCopyShown = time.Hour

// olderCopies holds the servers that this one has refused as older copies.
type olderCopies struct {
	mu       sync.Mutex // guards byServer
	byServer map[string]olderCopy
}

type olderCopy struct {
	host    string
	lacks   string // the start that the log held at the time
	refused time.Time
}

func (o *olderCopies) note(server string, c olderCopy) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byServer == nil {
		o.byServer = map[string]olderCopy{}
	}
	o.byServer[server] = c
}

// OlderCopies describes the servers that this one has refused as older copies, until their nodes register again.
func (s *Store) OlderCopies() (out []string) {
	o := &s.olderCopies
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.byServer, func(server string, c olderCopy) bool {
		return time.Since(c.refused) > olderCopyShown || s.knownGeneration(server).Start != c.lacks
	})
	for _, server := range slices.Sorted(maps.Keys(o.byServer)) {
		name, _, _ := strings.Cut(server, ".")
		out = append(out, fmt.Sprintf("the host at %s is using an older copy of the data directory of node %s, so it cannot vote. "+
			"If the node was restored from a backup, stop supd on that host and run: supd recover --rejoin", o.byServer[server].host, name))
	}
	return out
}
