package network

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"
)

// legacyTable is the IPv4 filter table of iptables-legacy, which nftables does not show and which causes no events. It
// is translated into the expressions of nftables. The zero value is a host without that table.
type legacyTable struct {
	hooks   [5]uint32 // the offsets at which the built-in chains begin
	entries []legacyEntry
}

// legacyEntry is struct ipt_entry of linux/netfilter_ipv4/ip_tables.h, without its counters.
type legacyEntry struct {
	offset int
	legacyHeader
	extensions string // its matches, and then its target
}

type legacyHeader struct {
	Source, Destination, SourceMask, DestinationMask [4]byte
	In, Out, InMask, OutMask                         [unix.IFNAMSIZ]byte
	Protocol                                         uint16
	Flags, Inverted                                  uint8
	_                                                uint32
	TargetAt, Size                                   uint16
	_                                                [20]byte
}

// readLegacyTable asks the kernel for the table only if it is in use, because asking would create it.
func readLegacyTable() (t legacyTable, err error) {
	names, err := os.ReadFile("/proc/thread-self/net/ip_tables_names")
	if errors.Is(err, fs.ErrNotExist) || (err == nil && !slices.Contains(strings.Fields(string(names)), "filter")) {
		return t, nil
	}
	if err == nil {
		t, err = fetchLegacyTable()
	}
	return t, because("cannot read the iptables-legacy rules", err)
}

func fetchLegacyTable() (t legacyTable, err error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
	if err != nil {
		return t, os.NewSyscallError("socket", err)
	}
	defer unix.Close(fd)
	get := func(option uintptr, b []byte) error {
		copy(b, "filter")
		size := uint32(len(b))
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.IPPROTO_IP, option,
			uintptr(unsafe.Pointer(&b[0])), uintptr(unsafe.Pointer(&size)), 0)
		if errno != 0 {
			return os.NewSyscallError("getsockopt", errno)
		}
		return nil
	}

	const getInfo, infoSize, hooksAt, sizeAt = 64, 84, 36, 80 // struct ipt_getinfo
	const getEntries, nameSize, entriesAt = 65, 32, 40        // struct ipt_get_entries
	info := make([]byte, infoSize)
	if err := get(getInfo, info); err != nil {
		return t, err
	}
	for i := range t.hooks {
		t.hooks[i] = binary.NativeEndian.Uint32(info[hooksAt+4*i:])
	}

	reply := make([]byte, entriesAt+int32At(info, sizeAt))
	copy(reply[nameSize:], info[sizeAt:])
	if err := get(getEntries, reply); err != nil {
		return t, err
	}

	for all, at := reply[entriesAt:], 0; at < len(all); {
		e := legacyEntry{offset: at}
		n, err := binary.Decode(all[at:], binary.NativeEndian, &e.legacyHeader)
		if err != nil || int(e.TargetAt) < n || e.Size < e.TargetAt+extensionHeader || at+int(e.Size) > len(all) {
			return t, fmt.Errorf("the entry at offset %d is malformed", at)
		}
		e.extensions = string(all[at+n : at+int(e.Size)])
		t.entries, at = append(t.entries, e), at+int(e.Size)
	}
	return t, nil
}

func (t legacyTable) equal(o legacyTable) bool {
	return t.hooks == o.hooks && slices.Equal(t.entries, o.entries)
}

// baseChains returns the chains INPUT and FORWARD. Every chain ends with an unconditional rule, which for a built-in
// chain is its policy. So a chain is simply the entries from its offset on, and is named by that offset.
func (t legacyTable) baseChains() (out []baseChain) {
	if len(t.entries) == 0 {
		return nil
	}
	table := &ruleTable{Table: &nftables.Table{Family: nftables.TableFamilyIPv4, Name: "filter"}, manager: byLegacy, chains: map[string][][]expr.Any{}}
	rules := make([][]expr.Any, len(t.entries))
	for i, e := range t.entries {
		rules[i], table.chains[strconv.Itoa(e.offset)] = e.rule(), rules[i:]
		if name, data := e.target(); name == "ERROR" && bytes.HasPrefix(data, []byte("ufw")) { // it names a chain
			table.manager = byUfw
		}
	}
	add := func(name string, hook nftables.ChainHook) {
		table.chains[name] = table.chains[strconv.Itoa(int(t.hooks[hook]))]
		out = append(out, baseChain{table: table, name: name, hook: hook})
	}
	add("INPUT", *nftables.ChainHookInput)
	add("FORWARD", *nftables.ChainHookForward)
	return out
}

// extensionHeader is the size of struct xt_entry_match and struct xt_entry_target.
const extensionHeader = 32

// cutExtension splits the first match or target off b.
func cutExtension(b []byte) (name string, revision uint32, data, rest []byte) {
	size := min(max(int(binary.NativeEndian.Uint16(b)), extensionHeader), len(b))
	return unix.ByteSliceToString(b[2 : extensionHeader-1]), uint32(b[extensionHeader-1]), b[extensionHeader:size], b[size:]
}

// matchesSize is the length of the entry's matches.
func (e legacyEntry) matchesSize() int { return len(e.extensions) - int(e.Size-e.TargetAt) }

func (e legacyEntry) target() (name string, data []byte) {
	name, _, data, _ = cutExtension([]byte(e.extensions[e.matchesSize():]))
	return name, data
}

// rule translates the entry.
func (e legacyEntry) rule() (rule []expr.Any) {
	const invertIn, invertOut, invertSource, invertDestination, invertProtocol = 0x01, 0x02, 0x08, 0x10, 0x40
	const fragments, isGoto = 0x01, 0x02
	test := func(load expr.Any, value, mask []byte, invert uint8) {
		if !slices.ContainsFunc(mask, func(b byte) bool { return b != 0 }) {
			return
		}
		cmp := &expr.Cmp{Register: 1, Data: masked(value, &expr.Bitwise{Mask: mask, Xor: make([]byte, len(mask))})}
		if e.Inverted&invert != 0 {
			cmp.Op = expr.CmpOpNeq
		}
		rule = append(rule, load, &expr.Bitwise{SourceRegister: 1, DestRegister: 1, Mask: mask, Xor: make([]byte, len(mask))}, cmp)
	}
	address := func(offset uint32) expr.Any {
		return &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: 4}
	}

	test(&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1}, e.In[:], e.InMask[:], invertIn)
	test(&expr.Meta{Key: expr.MetaKeyOIFNAME, Register: 1}, e.Out[:], e.OutMask[:], invertOut)
	test(address(source), e.Source[:], e.SourceMask[:], invertSource)
	test(address(destination), e.Destination[:], e.DestinationMask[:], invertDestination)
	if e.Protocol != 0 {
		test(&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, []byte{byte(e.Protocol)}, []byte{0xff}, invertProtocol)
	}
	if e.Flags&fragments != 0 {
		rule = append(rule, &expr.Match{})
	}

	for matches := []byte(e.extensions[:e.matchesSize()]); len(matches) >= extensionHeader; {
		name, revision, data, rest := cutExtension(matches)
		info, _ := xt.Unmarshal(name, unix.NFPROTO_IPV4, revision, data) // a match that cannot be read may match
		rule, matches = append(rule, &expr.Match{Name: name, Rev: revision, Info: info}), rest
	}

	name, data := e.target()
	const dropCode, returnCode = -1, -5
	switch code := int32At(data, 0); {
	case name != "":
		return append(rule, &expr.Target{Name: name})
	case code == e.offset+int(e.Size): // a rule without a target
		return rule
	case code >= 0 && e.Flags&isGoto != 0:
		return append(rule, &expr.Verdict{Kind: expr.VerdictGoto, Chain: strconv.Itoa(code)})
	case code >= 0:
		return append(rule, &expr.Verdict{Kind: expr.VerdictJump, Chain: strconv.Itoa(code)})
	case code == dropCode:
		return append(rule, &expr.Verdict{Kind: expr.VerdictDrop})
	case code == returnCode:
		return append(rule, &expr.Verdict{Kind: expr.VerdictReturn})
	}
	return append(rule, &expr.Verdict{Kind: expr.VerdictAccept})
}
