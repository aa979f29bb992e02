// Package hostaddr lists the host's IPv4 addresses, and recognizes those of services, which move between hosts.
//
// The keeper marks the address of a service with a metric, which has no effect on a /32. A label would not do, because
// programs take it for the name of an interface unless it begins with the real name, and a long name leaves no room.
package hostaddr

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Address is an IPv4 address of one of the host's interfaces.
type Address struct {
	Prefix    netip.Prefix
	LinkIndex int
	// Global means that the address has the scope of the same name.
	Global bool

	label  string
	metric uint32
}

// serviceMark is the first byte of the metric of a service's address. The other bytes identify its keeper.
const serviceMark = 's'

// releasedLabel begins the label with which the keeper of 0.4.0 marks such an address instead.
const releasedLabel = "svc:"

// Keeper distinguishes the keepers that share a host.
type Keeper uint32

// Metric returns the metric that marks the addresses of the keeper's services.
func (k Keeper) Metric() uint32 { return serviceMark<<24 | uint32(k)>>8 }

// Holds reports whether a is the address of a service, and this keeper has added it.
func (k Keeper) Holds(a Address) bool {
	return a.metric == k.Metric() || a.label == fmt.Sprintf("%s%08x", releasedLabel, uint32(k))
}

// OfService reports whether any keeper has added the address for a service.
func (a Address) OfService() bool {
	marked := a.Prefix.IsSingleIP() && a.metric>>24 == serviceMark
	return marked || strings.HasPrefix(a.label, releasedLabel)
}

// List returns the addresses in the network namespace of the calling thread.
func List() ([]Address, error) {
	const attempts = 20
	interrupted := func(m syscall.NetlinkMessage) bool { return m.Header.Flags&unix.NLM_F_DUMP_INTR != 0 }

	for range attempts {
		table, err := syscall.NetlinkRIB(syscall.RTM_GETADDR, syscall.AF_INET)
		if err != nil {
			return nil, os.NewSyscallError("netlink", err)
		}
		messages, err := syscall.ParseNetlinkMessage(table)
		if err != nil {
			return nil, os.NewSyscallError("netlink", err)
		}
		if !slices.ContainsFunc(messages, interrupted) {
			return parse(messages)
		}
	}
	return nil, errors.New("the addresses keep changing")
}

func parse(messages []syscall.NetlinkMessage) (all []Address, err error) {
	for _, m := range messages {
		if m.Header.Type != syscall.RTM_NEWADDR {
			continue
		}
		var header syscall.IfAddrmsg
		if _, err := binary.Decode(m.Data, binary.NativeEndian, &header); err != nil {
			return nil, fmt.Errorf("cannot decode an address: %w", err)
		}
		attributes, err := syscall.ParseNetlinkRouteAttr(&m)
		if err != nil {
			return nil, os.NewSyscallError("netlink", err)
		}
		all = append(all, addressOf(header, attributes))
	}
	return all, nil
}

func addressOf(header syscall.IfAddrmsg, attributes []syscall.NetlinkRouteAttr) Address {
	a := Address{LinkIndex: int(header.Index), Global: header.Scope == syscall.RT_SCOPE_UNIVERSE}
	var own, peer netip.Addr
	for _, attribute := range attributes {
		switch attribute.Attr.Type {
		case syscall.IFA_LOCAL:
			own, _ = netip.AddrFromSlice(attribute.Value) // an invalid address equals no other
		case syscall.IFA_ADDRESS:
			peer, _ = netip.AddrFromSlice(attribute.Value)
		case syscall.IFA_LABEL:
			a.label = unix.ByteSliceToString(attribute.Value)
		case unix.IFA_RT_PRIORITY:
			a.metric = binary.NativeEndian.Uint32(attribute.Value)
		}
	}

	bits := int(header.Prefixlen)
	if peer != own { // on a point-to-point link, that length belongs to the peer's address
		bits = own.BitLen()
	}
	a.Prefix = netip.PrefixFrom(own, bits)
	return a
}
