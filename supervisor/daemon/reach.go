package daemon

import (
	"fmt"
	"net"
	"strings"

	"supd/configs"
)

// checkReach rejects a new node's configuration if a join address is on another host, from which the node or its
// members could not be reached. The error names the lines to change.
func checkReach(c configs.Daemon, join []string) error {
	for _, addr := range join {
		host := hostOf(addr)
		here, err := configs.OnThisHost(host)
		if err != nil {
			return err
		}
		if here {
			continue
		}
		if lines := linesToChange(c, host); len(lines) > 0 {
			return fmt.Errorf("cannot join the node at %s: it is on another host and cannot reach this node's loopback address. "+
				"On a host with systemd, supd join TOKEN configures the addresses for you. "+
				"Otherwise, set these keys in the configuration: %s", host, strings.Join(lines, ", "))
		}
	}
	return nil
}

// checkNotCutOff returns an error if the node would listen on loopback although one of its peers is on another host.
// Such a node could never report to the leader.
func checkNotCutOff(c configs.Daemon, peers []string) error {
	if len(c.LoopbackListeners()) == 0 {
		return nil
	}
	for _, addr := range peers {
		host := hostOf(addr)
		here, err := configs.OnThisHost(host)
		if err != nil {
			return err
		}
		if !here && host != "" {
			return fmt.Errorf("cannot start: node %s is configured with a loopback address, but its cluster has a node on another host (%s). "+
				"The configuration file may have been overwritten. Run supd init to restore the addresses, or set these keys: %s",
				c.Name, host, strings.Join(linesToChange(c, host), ", "))
		}
	}
	return nil
}

// checkAddresses applies checkNotCutOff to the nodes that the log names.
func (d *Daemon) checkAddresses() error {
	v := d.store.View()
	self := v.NodeByID(d.id.ID)
	justRecovered := v.Cluster.Recovered != "" && v.Cluster.Frozen != nil
	if justRecovered || (self != nil && configs.IsLoopback(hostOf(self.Raft))) {
		return nil // a snapshot may be restored on loopback on purpose, to inspect it in isolation
	}
	var peers []string
	for n := range v.Nodes() {
		if n.ID != d.id.ID {
			peers = append(peers, n.Raft)
		}
	}
	if self == nil { // it was admitted, and has not received the log yet
		peers = append(peers, d.id.Peers...)
	}
	return refuse(checkNotCutOff(d.opts.Config, peers))
}

// hostOf returns the host of an address that may have no port.
func hostOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return strings.Trim(addr, "[]")
}

// linesToChange returns the configuration lines that would let host reach this node.
func linesToChange(c configs.Daemon, host string) (lines []string) {
	ip := "ADDRESS" // a placeholder for this host's address, because host names are not resolved
	if net.ParseIP(host) != nil {
		if own, err := configs.AddressTowards(host); err == nil && !own.IsLoopback() {
			ip = own.String()
		}
	}

	for _, s := range c.LoopbackListeners() {
		if _, port, err := net.SplitHostPort(s.Value); err == nil {
			lines = append(lines, s.Key+": "+net.JoinHostPort(ip, port))
		}
	}

	if len(lines) == 0 && configs.IsLoopback(c.MemberIP()) {
		if advertised, err := c.AdvertiseFor(c.Raft); err == nil && strings.Contains(advertised, ".") {
			ip = advertised
		}
		lines = append(lines, "host_ip: "+ip)
	} else if configs.IsLoopback(c.HostIP) {
		lines = append(lines, "host_ip: "+ip)
	}
	return lines
}
