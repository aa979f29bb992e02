package network

import (
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// This file has the parts from which nftables rules are put together.

// Offsets of the addresses in an IPv4 header.
const (
	source      = 12
	destination = 16
)

// Offsets of the addresses in an IPv6 header.
const (
	ipv6Source      = 8
	ipv6Destination = 24
)

// Offsets of the ports in a TCP or UDP header.
const (
	sourcePort      = 0
	destinationPort = 2
)

// Offsets and flags of a TCP header.
const (
	tcpSequence = 4
	tcpFlags    = 13

	tcpSYN = 0x02
	tcpRST = 0x04
	tcpACK = 0x10
)

// Offsets in an ARP packet for Ethernet and IPv4.
const (
	arpOperation = 6
	arpSenderMAC = 8
	arpSenderIP  = 14
	arpTargetMAC = 18
)

// Hooks of the ARP family.
const arpInput, arpOutput = 0, 1

// statusDNAT is the bit of a connection's status that says that its destination was translated (IPS_DST_NAT).
const statusDNAT = 1 << 5

func header(base expr.PayloadBase, offset uint32, value []byte) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: base, Offset: offset, Len: uint32(len(value))},
		&expr.Cmp{Register: 1, Data: value},
	}
}

func hasAddress(offset uint32, ip netip.Addr) []expr.Any {
	return header(expr.PayloadBaseNetworkHeader, offset, ip.AsSlice())
}

func inRange(offset uint32, r netip.Prefix) []expr.Any { return compareRange(offset, expr.CmpOpEq, r) }

func outsideRange(offset uint32, r netip.Prefix) []expr.Any {
	return compareRange(offset, expr.CmpOpNeq, r)
}

func compareRange(offset uint32, op expr.CmpOp, r netip.Prefix) []expr.Any {
	mask := net.CIDRMask(r.Bits(), r.Addr().BitLen())
	size := uint32(len(mask))
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: size},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: size, Mask: mask, Xor: make([]byte, size)},
		&expr.Cmp{Register: 1, Op: op, Data: r.Addr().AsSlice()},
	}
}

// inRangeOfFamily is inRange for a table of the family inet. In other tables, such a rule makes nft list crash. end is source
// or destination.
func inRangeOfFamily(end uint32, r netip.Prefix) []expr.Any {
	family, offset := byte(unix.NFPROTO_IPV6), uint32(ipv6Destination)
	switch {
	case r.Addr().Is4():
		family, offset = unix.NFPROTO_IPV4, end
	case end == source:
		offset = ipv6Source
	}
	hasFamily := []expr.Any{&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, &expr.Cmp{Register: 1, Data: []byte{family}}}
	return append(hasFamily, inRange(offset, r)...)
}

func hasProtocol(number byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, &expr.Cmp{Register: 1, Data: []byte{number}}}
}

// atPort matches the packets that have p as their sourcePort or destinationPort.
func atPort(offset uint32, p Port) []expr.Any {
	_, protocol := p.protocol()
	return slices.Concat(hasProtocol(protocol), header(expr.PayloadBaseTransportHeader, offset, binaryutil.BigEndian.PutUint16(p.Number)))
}

func toTCPPort(port uint16) []expr.Any { return atPort(destinationPort, Port{Number: port}) }

func toEndpoint(at netip.AddrPort) []expr.Any {
	return slices.Concat(hasAddress(destination, at.Addr()), toTCPPort(at.Port()))
}

// toThisHost matches packets for any address of the host.
func toThisHost() []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: 1, FlagDADDR: true, ResultADDRTYPE: true},
		&expr.Cmp{Register: 1, Data: binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)},
	}
}

// notSYN matches a TCP segment that does not open a connection.
func notSYN() []expr.Any { return compareFlags(tcpSYN|tcpACK, expr.CmpOpNeq, tcpSYN) }

func isReset() []expr.Any {
	return slices.Concat(hasProtocol(unix.IPPROTO_TCP), compareFlags(tcpRST, expr.CmpOpEq, tcpRST))
}

func compareFlags(mask byte, op expr.CmpOp, flags byte) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: tcpFlags, Len: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{mask}, Xor: []byte{0}},
		&expr.Cmp{Register: 1, Op: op, Data: []byte{flags}},
	}
}

// connectionBits compares some bits of a connection's state or status with zero.
func connectionBits(key expr.CtKey, bits uint32, op expr.CmpOp) []expr.Any {
	return []expr.Any{
		&expr.Ct{Register: 1, Key: key},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: binaryutil.NativeEndian.PutUint32(bits), Xor: make([]byte, 4)},
		&expr.Cmp{Register: 1, Op: op, Data: make([]byte, 4)},
	}
}

// inNoState matches a packet whose connection has none of the states.
func inNoState(states uint32) []expr.Any {
	return connectionBits(expr.CtKeySTATE, states, expr.CmpOpEq)
}

// translated matches both directions of a connection whose destination was translated, as a service's is.
func translated() []expr.Any { return connectionBits(expr.CtKeySTATUS, statusDNAT, expr.CmpOpNeq) }

// untranslated matches the other tracked connections.
func untranslated() []expr.Any { return connectionBits(expr.CtKeySTATUS, statusDNAT, expr.CmpOpEq) }

// isReply matches the packets that flow toward the end that has opened a connection.
func isReply() []expr.Any {
	const reply = 1
	return []expr.Any{&expr.Ct{Register: 1, Key: expr.CtKeyDIRECTION}, &expr.Cmp{Register: 1, Data: []byte{reply}}}
}

func loadSender() expr.Any {
	return &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: arpSenderIP, Len: 4}
}

// rememberSender adds the IP address of an ARP packet's sender to a set, or renews its timeout.
func rememberSender(set string) []expr.Any {
	return []expr.Any{loadSender(), &expr.Dynset{SrcRegKey: 1, SetName: set, Operation: unix.NFT_DYNSET_OP_UPDATE}}
}

func senderIn(set string) []expr.Any {
	return []expr.Any{loadSender(), &expr.Lookup{SourceRegister: 1, SetName: set}}
}

func named(key expr.MetaKey, name string) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Register: 1, Data: []byte(name + "\x00")}}
}

// fromMember matches packets that arrive on a member's link.
func fromMember() []expr.Any { return onMemberLink(expr.MetaKeyIIFNAME) }

// toMember matches packets that leave on a member's link.
func toMember() []expr.Any { return onMemberLink(expr.MetaKeyOIFNAME) }

func onMemberLink(key expr.MetaKey) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Register: 1, Data: []byte(linkPrefix)}}
}

func verdict(kind expr.VerdictKind) []expr.Any { return []expr.Any{&expr.Verdict{Kind: kind}} }

// accepting returns a rule that accepts the packets which pass all the matches.
func accepting(matches ...[]expr.Any) []expr.Any {
	return append(slices.Concat(matches...), verdict(expr.VerdictAccept)...)
}

func jump(chain string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: chain}}
}

// resetTCP answers a TCP segment with a reset that its sender accepts.
func resetTCP() []expr.Any {
	return append(hasProtocol(unix.IPPROTO_TCP), &expr.Reject{Type: unix.NFT_REJECT_TCP_RST})
}
