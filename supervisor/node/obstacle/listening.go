package obstacle

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/keeper/network"
	"supd/supervisor/spec"
	"supd/supervisor/sys/procnet"
	"supd/supervisor/sys/xslices"
)

// member is a ready member of this node.
type member struct {
	*state.Member
	template   spec.Template
	ip         netip.Addr
	ownNetwork bool
}

// numbered returns declared ports with the numbers that the member was given.
func (m member) numbered(ports []spec.Port) []network.Port {
	return xslices.Map(ports, func(p spec.Port) network.Port {
		return network.Port{Number: uint16(cmp.Or(m.Ports[p.Name], p.Port)), UDP: p.Protocol == spec.ProtocolUDP}
	})
}

var processUser = regexp.MustCompile(`(?m)^Uid:\s+(\d+)`)

// checkListening returns an obstacle if no listening socket can be that of the main process. It goes by user and port
// and not by parentage, because a start script may daemonize its server.
func (m member) checkListening(root fs.FS) []api.Obstacle {
	listeners, listErr := m.listeners(root)
	status, statusErr := fs.ReadFile(root, m.procFile("status"))
	user := processUser.FindStringSubmatch(string(status))
	if listErr != nil || statusErr != nil || user == nil { // the process has exited, which the agent reports
		return nil
	}

	own, all := m.numbered(m.template.Processes[0].Ports), m.numbered(m.template.Ports())
	for _, l := range listeners {
		sameUser := user[1] == "0" || user[1] == l.user
		// On a shared network, another set's server may listen at the same address.
		mayBeUndeclared := !slices.Contains(all, l.port) && (m.ownNetwork || len(own) == 0)
		if sameUser && (slices.Contains(own, l.port) || mayBeUndeclared) {
			return nil
		}
	}

	message := fmt.Sprintf("process %s does not accept TCP connections at %s", m.template.Processes[0].Name, m.ip)
	if len(own) > 0 {
		message += " (" + strings.Join(xslices.Map(own, network.Port.String), ", ") + ")"
	}
	return []api.Obstacle{{Reason: api.NotListening, Message: message}}
}

// listeningPorts returns the open TCP ports at the member's address. A process that has exited has none.
func (m member) listeningPorts(root fs.FS) (ports []network.Port) {
	listeners, err := m.listeners(root)
	if err != nil {
		return nil
	}
	for _, l := range listeners {
		ports = xslices.AppendNew(ports, l.port)
	}
	return ports
}

func (m member) procFile(name string) string {
	return fmt.Sprintf("proc/%d/%s", m.Seen.Processes[0].PID, name)
}

// listener is a listening TCP socket.
type listener struct {
	ip   netip.Addr
	port network.Port
	user string
}

// listeners returns the sockets that accept connections at the member's address.
func (m member) listeners(root fs.FS) (out []listener, err error) {
	ipv4, err := m.socketTable(root, "")
	if err != nil {
		return nil, err
	}
	ipv6, err := m.socketTable(root, "6")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	for line := range strings.Lines(string(ipv4) + string(ipv6)) {
		if l, ok := parseListener(line); ok && (l.ip == m.ip || l.ip.IsUnspecified()) {
			out = append(out, l)
		}
	}
	return out, nil
}

var noTCPSockets = regexp.MustCompile(`(?m)^TCP6?: inuse 0\b`)

// socketTable returns the member's table of TCP sockets for IPv4 ("") or IPv6 ("6"). Linux takes milliseconds even for an
// empty one, because it scans the connections of the whole host. The count of the sockets is much cheaper.
func (m member) socketTable(root fs.FS, version string) ([]byte, error) {
	if counts, err := fs.ReadFile(root, m.procFile("net/sockstat"+version)); err == nil && noTCPSockets.Match(counts) {
		return nil, nil
	}
	return fs.ReadFile(root, m.procFile("net/tcp"+version))
}

// parseListener parses a line of /proc/net/tcp, and reports whether it describes a listening socket.
func parseListener(line string) (listener, bool) {
	const addressField, stateField, userField, listening = 1, 3, 7, "0A"
	fields := strings.Fields(line)
	if len(fields) <= userField || fields[stateField] != listening {
		return listener{}, false
	}

	address := procnet.ParseAddress(fields[addressField])
	return listener{address.Addr(), network.Port{Number: address.Port()}, fields[userField]}, address.IsValid()
}
