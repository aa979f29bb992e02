package gossip

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"
)

// The kinds of memberlist's messages that supd uses.
//
// memberlist v0.6.0 panics on some messages: an empty compressed one, a user message of enormous length, a member with
// too short a version list. One faulty node must not crash the others, so a message reaches memberlist only if it:
//   - is encrypted with one of the cluster's keys
//   - is of one of these kinds
//   - is well formed
const (
	kindPing         = 0
	kindIndirectPing = 1
	kindAck          = 2
	kindSuspect      = 3
	kindAlive        = 4
	kindDead         = 5
	kindPushPull     = 6
	kindCompound     = 7
	kindNack         = 11
	kindCRC          = 12
	kindError        = 13
)

// Limits that a correct node never exceeds.
const (
	maxNesting = 3
	maxState   = 4 << 20
	versions   = 6
)

// packetOK reports whether a packet may go to memberlist.
func packetOK(b []byte, depth int) bool {
	if len(b) == 0 || depth > maxNesting {
		return false
	}
	switch b[0] {
	case kindPing, kindIndirectPing, kindAck, kindSuspect, kindDead, kindNack:
		return true
	case kindAlive:
		return aliveOK(b[1:])
	case kindCRC:
		return depth == 0 && len(b) > 5 && packetOK(b[5:], depth+1)
	case kindCompound:
		return compoundOK(b[1:], depth+1)
	}
	return false
}

// compoundOK checks a compound packet: a count, the lengths, then the packets.
func compoundOK(b []byte, depth int) bool {
	if len(b) < 1 || len(b) < 1+2*int(b[0]) {
		return false
	}
	n := int(b[0])
	lengths, rest := b[1:1+2*n], b[1+2*n:]
	for i := range n {
		size := int(binary.BigEndian.Uint16(lengths[2*i:]))
		if size > len(rest) || !packetOK(rest[:size], depth) {
			return false
		}
		rest = rest[size:]
	}
	return true
}

// alive and the types below mirror the fields of memberlist's messages that the filter checks.
type alive struct {
	Node string
	Addr []byte
	Meta []byte
	Vsn  []uint8
}

func aliveOK(b []byte) bool {
	var a alive
	if err := codec.NewDecoderBytes(b, &codec.MsgpackHandle{}).Decode(&a); err != nil {
		return false
	}
	return nodeOK(a.Node, a.Addr, a.Meta, a.Vsn)
}

func nodeOK(name string, addr, meta []byte, vsn []uint8) bool {
	validName := name != "" && len(name) <= maxName
	validAddr := len(addr) == 4 || len(addr) == 16
	return validName && validAddr && len(meta) <= memberlist.MetaMaxSize && len(vsn) == versions
}

type header struct {
	Nodes        int
	UserStateLen int
}

type nodeState struct {
	Name string
	Addr []byte
	Meta []byte
	Vsn  []uint8
}

// stream is a connection whose first message is read and checked in full before memberlist sees any of it. Each side
// sends only one message.
type stream struct {
	net.Conn
	keys    *keys
	dropLog *dropLog

	once sync.Once
	in   io.Reader
	err  error
	done func() // idempotent
}

// Read returns the message after it has been checked.
func (s *stream) Read(b []byte) (int, error) {
	s.once.Do(func() { s.in, s.err = s.take() })
	if s.err != nil {
		return 0, s.err
	}
	return s.in.Read(b)
}

// take reads the peer's message and returns it, still encrypted, if it passes the filter.
func (s *stream) take() (io.Reader, error) {
	raw, plain, err := s.keys.sealedStream(s.Conn)
	if errors.Is(err, errUnsealed) {
		s.dropLog.dropped(s.RemoteAddr(), err, time.Now())
	}
	if err != nil {
		return nil, err
	}
	if err := checkStream(plain); err != nil {
		return nil, err
	}
	return bytes.NewReader(raw), nil
}

// Close closes the connection and frees its slot.
func (s *stream) Close() error {
	s.done()
	return s.Conn.Close()
}

var errUnexpected = errors.New("unexpected message")

// checkStream returns an error if a stream's message must not reach memberlist. Like memberlist, it ignores bytes after
// the message.
func checkStream(b []byte) error {
	if len(b) == 0 {
		return fmt.Errorf("rejected empty gossip message: %w", errUnexpected)
	}
	dec := codec.NewDecoderBytes(b[1:], &codec.MsgpackHandle{})
	var err error
	switch b[0] {
	case kindPing, kindAck, kindError:
		var any map[string]any
		err = dec.Decode(&any)
	case kindPushPull:
		err = stateOK(dec)
	default:
		err = fmt.Errorf("%w of kind %d", errUnexpected, b[0])
	}
	if err != nil {
		return fmt.Errorf("rejected gossip message: %w", err)
	}
	return nil
}

// stateOK checks a full state exchange.
func stateOK(dec *codec.Decoder) error {
	var h header
	if err := dec.Decode(&h); err != nil {
		return err
	}
	if h.Nodes < 0 || h.Nodes > 2*maxNodes || h.UserStateLen != 0 {
		return fmt.Errorf("%w: node count %d, user state length %d", errUnexpected, h.Nodes, h.UserStateLen)
	}
	for range h.Nodes {
		var n nodeState
		if err := dec.Decode(&n); err != nil {
			return err
		}
		if !nodeOK(n.Name, n.Addr, n.Meta, n.Vsn) {
			return fmt.Errorf("%w: node %.40q is malformed", errUnexpected, n.Name)
		}
	}
	return nil
}
