package network

import (
	"encoding/binary"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// packet describes traffic to test the firewall with. A zero address or port stands for any. Its methods return the
// bytes that nftables would load, or nil if they are not known.
type packet struct {
	hook        nftables.ChainHook
	in, out     device
	from, to    netip.Addr
	protocol    byte
	port        uint16 // of the destination
	established bool   // else it opens a connection
	translated  bool   // a service has changed its destination
	untracked   bool   // a notrack rule has exempted it from connection tracking
}

type device struct {
	name  string
	index int
}

func (d device) paddedName() []byte {
	name := make([]byte, unix.IFNAMSIZ)
	copy(name, d.name)
	return name
}

func (p packet) isIPv6() bool { return p.from.Is6() || p.to.Is6() }

func (p packet) meta(key expr.MetaKey) []byte {
	family, etherType := byte(unix.NFPROTO_IPV4), uint16(unix.ETH_P_IP)
	if p.isIPv6() {
		family, etherType = unix.NFPROTO_IPV6, unix.ETH_P_IPV6
	}
	switch key {
	case expr.MetaKeyIIFNAME:
		return p.in.paddedName()
	case expr.MetaKeyOIFNAME:
		return p.out.paddedName()
	case expr.MetaKeyIIF:
		return binary.NativeEndian.AppendUint32(nil, uint32(p.in.index))
	case expr.MetaKeyOIF:
		return binary.NativeEndian.AppendUint32(nil, uint32(p.out.index))
	case expr.MetaKeyNFPROTO:
		return []byte{family}
	case expr.MetaKeyPROTOCOL:
		return binary.BigEndian.AppendUint16(nil, etherType)
	case expr.MetaKeyL4PROTO:
		return []byte{p.protocol}
	}
	return nil
}

func (p packet) state() uint32 {
	switch {
	case p.untracked:
		return expr.CtStateBitUNTRACKED
	case p.established:
		return expr.CtStateBitESTABLISHED
	}
	return expr.CtStateBitNEW
}

// iptablesState is state for the conntrack match of iptables, which has other bits for untracked and translated packets.
func (p packet) iptablesState() uint32 {
	if p.untracked {
		return 1 << 8
	}
	if p.translated {
		return p.state() | 1<<7
	}
	return p.state()
}

func (p packet) conntrack(key expr.CtKey) []byte {
	switch {
	case key == expr.CtKeySTATE:
		return binary.NativeEndian.AppendUint32(nil, p.state())
	case key == expr.CtKeySTATUS && p.translated:
		return binary.NativeEndian.AppendUint32(nil, statusDNAT)
	case key == expr.CtKeySTATUS && !p.established: // in particular, its destination was not translated
		return make([]byte, 4)
	}
	return nil
}

// clientPort is the source port of a packet whose destination port is known.
const clientPort = 49152

func (p packet) payload(e *expr.Payload) []byte {
	type field struct {
		offset uint32
		value  []byte
	}
	var fields []field
	switch {
	case e.Base == expr.PayloadBaseTransportHeader && p.port != 0:
		fields = []field{{0, binary.BigEndian.AppendUint32(nil, clientPort<<16|uint32(p.port))}}
	case e.Base == expr.PayloadBaseNetworkHeader && p.isIPv6():
		fields = []field{{6, []byte{p.protocol}}, {8, p.from.AsSlice()}, {24, p.to.AsSlice()}}
	case e.Base == expr.PayloadBaseNetworkHeader:
		fields = []field{{9, []byte{p.protocol}}, {source, p.from.AsSlice()}, {destination, p.to.AsSlice()}}
	}
	for _, f := range fields {
		if e.Offset >= f.offset && e.Offset+e.Len <= f.offset+uint32(len(f.value)) {
			return f.value[e.Offset-f.offset:][:e.Len]
		}
	}
	return nil
}
