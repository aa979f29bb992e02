package network

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"
)

// This file follows a packet through the firewall's rules. A condition that depends on something unknown may or may not
// hold, and both paths are followed. So a packet counts as dropped only if every path drops it.

// truth is the value of a condition. The order makes min the conjunction.
type truth int

const (
	no truth = iota
	maybe
	yes
)

func truthOf(b bool) truth {
	if b {
		return yes
	}
	return no
}

// fate is what can happen to a packet in a chain, other than being dropped.
type fate struct{ accepted, returns bool }

// drops reports whether a base chain is certain to drop the packet. The chains that may exempt the packet from connection
// tracking are not read, so it must be dropped both tracked and untracked.
func (f *firewall) drops(c baseChain, p packet) bool {
	for _, p.untracked = range []bool{false, true} {
		if end := (walk{f, c.table, p, map[string]fate{}}).chain(c.name); end.accepted || (end.returns && !c.drops) {
			return false
		}
	}
	return true
}

type walk struct {
	firewall *firewall
	table    *ruleTable
	packet   packet
	seen     map[string]fate
}

func (w walk) chain(name string) fate {
	if end, seen := w.seen[name]; seen {
		return end
	}
	w.seen[name] = fate{accepted: true} // for a chain that cannot be read, or that jumps to itself
	if rules, ok := w.firewall.rules(w.table, name); ok {
		w.seen[name] = w.rules(rules)
	}
	return w.seen[name]
}

func (w walk) rules(rules [][]expr.Any) (end fate) {
	for _, rule := range rules {
		matches, verdict := w.rule(rule)
		if matches == no {
			continue
		}

		var here fate
		continues := false
		switch verdict.Kind {
		case expr.VerdictDrop:
		case expr.VerdictReturn:
			here.returns = true
		case expr.VerdictGoto:
			here = w.chain(verdict.Chain)
		case expr.VerdictJump:
			sub := w.chain(verdict.Chain)
			here.accepted, continues = sub.accepted, sub.returns
		case expr.VerdictContinue, expr.VerdictBreak:
			continues = true
		default:
			here.accepted = true
		}

		end = fate{here.accepted, end.returns || here.returns}
		if end.accepted || (matches == yes && !continues) {
			return end
		}
	}
	return fate{returns: true}
}

// register holds the value that a rule has loaded last. A nil value is unknown.
type register struct {
	number uint32
	value  []byte
}

// take returns the value, and forgets it: the library leaves out expressions that it does not know, and one of those may
// load the next value.
func (r *register) take(number uint32) []byte {
	was := *r
	*r = register{}
	if was.number != number {
		return nil
	}
	return was.value
}

// rule returns whether the packet reaches the rule's verdict. A rule without one does not match.
func (w walk) rule(rule []expr.Any) (truth, expr.Verdict) {
	matches := yes
	var r register
	for _, e := range rule {
		switch e := e.(type) {
		case *expr.Meta:
			r = register{e.Register, w.packet.meta(e.Key)}
		case *expr.Ct:
			if w.packet.untracked && e.Key != expr.CtKeySTATE { // the kernel skips the rule
				matches = no
			}
			r = register{e.Register, w.packet.conntrack(e.Key)}
		case *expr.Payload:
			r = register{e.DestRegister, w.packet.payload(e)}
		case *expr.Bitwise:
			r = register{e.DestRegister, masked(r.take(e.SourceRegister), e)}
		case *expr.Cmp:
			matches = min(matches, compare(r.take(e.Register), e.Op, e.Data))
		case *expr.Range:
			value := r.take(e.Register)
			inRange := min(compare(value, expr.CmpOpGte, e.FromData), compare(value, expr.CmpOpLte, e.ToData))
			matches = min(matches, negateIf(e.Op == expr.CmpOpNeq, inRange))
		case *expr.Lookup:
			found, element := w.lookup(e.SetName, r.take(e.SourceRegister))
			matches = min(matches, negateIf(e.Invert, found))
			if e.IsDestRegSet && e.DestRegister == unix.NFT_REG_VERDICT {
				return matches, verdictOf(element.Val)
			}
		case *expr.Match:
			matches = min(matches, w.packet.extension(e))
		case *expr.Verdict:
			return matches, *e
		case *expr.Reject:
			return matches, expr.Verdict{Kind: expr.VerdictDrop}
		case *expr.Queue:
			return matches, expr.Verdict{Kind: expr.VerdictQueue}
		case *expr.Target:
			return matches, targetVerdict(e.Name)
		case *expr.Counter, *expr.Log:
		default:
			matches, r = min(matches, maybe), register{}
		}
		if matches == no {
			break
		}
	}
	return no, expr.Verdict{}
}

func negateIf(negate bool, t truth) truth {
	if negate {
		return yes - t
	}
	return t
}

func masked(value []byte, e *expr.Bitwise) []byte {
	if len(value) == 0 || len(e.Mask) != len(value) || len(e.Xor) != len(value) {
		return nil
	}
	out := make([]byte, len(value))
	for i := range value {
		out[i] = value[i]&e.Mask[i] ^ e.Xor[i]
	}
	return out
}

func compare(value []byte, op expr.CmpOp, with []byte) truth {
	if value == nil || len(value) < len(with) {
		return maybe
	}
	switch c := bytes.Compare(value[:len(with)], with); op {
	case expr.CmpOpEq:
		return truthOf(c == 0)
	case expr.CmpOpNeq:
		return truthOf(c != 0)
	case expr.CmpOpLt:
		return truthOf(c < 0)
	case expr.CmpOpLte:
		return truthOf(c <= 0)
	case expr.CmpOpGt:
		return truthOf(c > 0)
	case expr.CmpOpGte:
		return truthOf(c >= 0)
	}
	return maybe
}

// set is the content of an nftables set or map. The elements of an interval set are the starts and ends of its ranges.
type set struct {
	interval bool
	elements []nftables.SetElement
}

func (w walk) lookup(name string, key []byte) (found truth, element nftables.SetElement) {
	if key == nil {
		return maybe, element
	}
	s := w.table.set(name)
	if s == nil {
		return maybe, element
	}

	for _, e := range s.elements {
		if len(e.Key) != len(key) || e.KeyEnd != nil { // a concatenation, or a catch-all element
			return maybe, nftables.SetElement{}
		}
		order, nearer := bytes.Compare(e.Key, key), bytes.Compare(e.Key, element.Key)
		covers := order == 0 || (order < 0 && s.interval)
		isNearest := nearer > 0 || (nearer == 0 && !e.IntervalEnd)
		if covers && isNearest {
			element = e
		}
	}
	return truthOf(element.Key != nil && !element.IntervalEnd), element
}

// verdictOf decodes the value of a verdict map: an attribute with the code, and perhaps one with a chain. An unknown
// value may accept.
func verdictOf(value []byte) expr.Verdict {
	const codeAt, chainAt = 4, 12
	if len(value) < codeAt+4 {
		return expr.Verdict{Kind: expr.VerdictAccept}
	}
	return expr.Verdict{Kind: expr.VerdictKind(int32(binary.BigEndian.Uint32(value[codeAt:]))), Chain: unix.ByteSliceToString(value[min(chainAt, len(value)):])}
}

// extension evaluates a match of iptables.
func (p packet) extension(m *expr.Match) truth {
	switch info := m.Info.(type) {
	case *xt.Comment:
		return yes
	case *xt.ConntrackMtinfo3:
		const byState, stateAlias = 1 << 0, 1 << 13
		if info.MatchFlags&byState == 0 {
			return maybe
		}
		state := negateIf(info.InvertFlags&byState != 0, truthOf(uint32(info.StateMask)&p.iptablesState() != 0))
		if info.MatchFlags&^(byState|stateAlias) != 0 {
			return min(state, maybe)
		}
		return state
	case *xt.Udp:
		if p.port != 0 && info.InvFlags == 0 {
			return truthOf(within(clientPort, info.SrcPorts) && within(p.port, info.DstPorts))
		}
	case *xt.Unknown:
		if m.Name == "multiport" && m.Rev == 1 && p.port != 0 {
			return multiport(*info, p.port)
		}
	case *xt.Tcp:
		if p.port != 0 && info.InvFlags == 0 && !within(p.port, info.DstPorts) {
			return no
		}
		onlyDestination := info.InvFlags == 0 && info.FlagsMask == 0 && info.Option == 0 && info.SrcPorts == [2]uint16{0, 0xffff}
		if p.port != 0 && onlyDestination {
			return yes
		}
	}
	return maybe
}

// multiport evaluates a struct xt_multiport_v1 for a destination port.
func multiport(data []byte, port uint16) truth {
	const byDestination, maxPorts = 1, 15
	var info struct {
		Direction, Count uint8
		Ports            [maxPorts]uint16
		BeginsRange      [maxPorts]bool
		Invert           bool
	}
	if _, err := binary.Decode(data, binary.NativeEndian, &info); err != nil || info.Direction != byDestination {
		return maybe
	}

	listed := false
	for i := range min(info.Count, maxPorts) {
		first := info.Ports[i]
		if i > 0 && info.BeginsRange[i-1] {
			first = info.Ports[i-1]
		}
		listed = listed || within(port, [2]uint16{first, info.Ports[i]})
	}
	return truthOf(listed != info.Invert)
}

func within(port uint16, ports [2]uint16) bool { return ports[0] <= port && port <= ports[1] }

// targetVerdict returns the effect of a target of iptables. An unknown target may accept.
func targetVerdict(name string) expr.Verdict {
	switch {
	case name == "REJECT":
		return expr.Verdict{Kind: expr.VerdictDrop}
	case slices.Contains([]string{"LOG", "NFLOG", "AUDIT", "MARK", "CONNMARK", "TCPMSS", "SET"}, name):
		return expr.Verdict{Kind: expr.VerdictContinue}
	}
	return expr.Verdict{Kind: expr.VerdictAccept}
}
