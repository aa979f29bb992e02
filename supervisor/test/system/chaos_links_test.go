package system

import (
	"errors"
	"fmt"
	"os/exec"
	"strconv"
)

// cut says what happens to packets from one host to another.
type cut int

const (
	whole   cut = iota
	dropped     // packets vanish, because the neighbour entry has an unused MAC address
	refused     // the sender gets an error that the host is unreachable
)

const nowhere = "02:5d:00:00:ff:ff"

// towards returns the ip(8) commands that put the path from h to another host into state c.
func (h *host) towards(to *host, c cut) []string {
	mac, route := to.mac, fmt.Sprintf("route replace %s/32 dev eth0", to.ip)
	switch c {
	case whole:
	case dropped:
		mac = nowhere
	case refused:
		route = fmt.Sprintf("route replace unreachable %s/32", to.ip)
	}
	return []string{fmt.Sprintf("neigh replace %s lladdr %s nud permanent dev eth0", to.ip, mac), route}
}

// cut puts paths into state c. Each path is a pair of host numbers: the sender and the receiver.
func (l *lab) cut(c cut, ways ...[2]int) error {
	commands := map[int][]string{}
	l.mu.Lock()
	for _, w := range ways {
		l.cuts[w] = c
		commands[w[0]] = append(commands[w[0]], l.hosts[w[0]-1].towards(l.hosts[w[1]-1], c)...)
	}
	l.mu.Unlock()
	var errs []error
	for n, cs := range commands {
		errs = append(errs, l.hosts[n-1].ip4(cs))
	}
	return errors.Join(errs...)
}

// ip4 runs ip(8) commands on a host. It skips a host without power, which applies the active faults when it boots.
func (h *host) ip4(commands []string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.init == nil {
		return nil
	}
	return ipIn(h.pid, commands...)
}

// plug brings ports of the switch up or down. "br0" is the switch itself.
func (l *lab) plug(up bool, ports ...string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var errs []error
	for _, p := range ports {
		l.down[p] = !up
		word := "down"
		if up {
			word = "up"
		}
		if err := l.sw("link set " + p + " " + word); err != nil && l.hasPort(p) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// hasPort reports whether the switch has the port. A host's port disappears when the host loses power.
func (l *lab) hasPort(p string) bool {
	return exec.Command("nsenter", "-t", strconv.Itoa(l.hub.Process.Pid), "--net", "ip", "link", "show", p).Run() == nil
}

// heal repairs all paths and ports.
func (l *lab) heal() error {
	var ways [][2]int
	ports := []string{"br0"}
	for _, a := range l.hosts {
		ports = append(ports, fmt.Sprintf("p%d", a.n))
		for _, b := range l.hosts {
			if a != b {
				ways = append(ways, [2]int{a.n, b.n})
			}
		}
	}
	return errors.Join(l.cut(whole, ways...), l.plug(true, ports...))
}

// between returns the paths from each host in from to each host in to. If both is set, it includes the reverse paths.
func between(from, to []int, both bool) [][2]int {
	var ways [][2]int
	for _, a := range from {
		for _, b := range to {
			if a == b {
				continue
			}
			ways = append(ways, [2]int{a, b})
			if both {
				ways = append(ways, [2]int{b, a})
			}
		}
	}
	return ways
}
