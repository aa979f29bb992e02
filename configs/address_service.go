package configs

import (
	"bytes"
	"net/netip"
	"os"
	"syscall"
)

// serviceLabel begins the label that the keeper gives to the address of a service. Such an address moves between hosts.
const serviceLabel = "svc:"

// serviceAddresses returns the addresses that this host holds for services. Package net does not report labels.
func serviceAddresses() ([]netip.Addr, error) {
	table, err := syscall.NetlinkRIB(syscall.RTM_GETADDR, syscall.AF_INET)
	if err != nil {
		return nil, os.NewSyscallError("netlink", err)
	}
	messages, err := syscall.ParseNetlinkMessage(table)
	if err != nil {
		return nil, os.NewSyscallError("netlink", err)
	}

	var held []netip.Addr
	for _, m := range messages {
		if m.Header.Type != syscall.RTM_NEWADDR {
			continue
		}
		attributes, err := syscall.ParseNetlinkRouteAttr(&m)
		if err != nil {
			return nil, os.NewSyscallError("netlink", err)
		}
		if ip, label := labelledAddress(attributes); bytes.HasPrefix(label, []byte(serviceLabel)) {
			held = append(held, ip)
		}
	}
	return held, nil
}

func labelledAddress(attributes []syscall.NetlinkRouteAttr) (ip netip.Addr, label []byte) {
	for _, a := range attributes {
		switch a.Attr.Type {
		case syscall.IFA_LOCAL:
			ip, _ = netip.AddrFromSlice(a.Value) // an invalid address matches none of the host's
		case syscall.IFA_LABEL:
			label = a.Value
		}
	}
	return ip, label
}
