package hostcheck

import (
	"io/fs"
	"strings"
)

// FirewallKind is the tool that manages a host's firewall.
type FirewallKind int

// The supported firewall tools.
const (
	iptables FirewallKind = iota
	nftables
	ufw
	firewalld
)

// ReadFirewallKind finds out which tool manages the firewall.
func ReadFirewallKind(root fs.FS) FirewallKind {
	ufwConf, _ := readText(root, "etc/ufw/ufw.conf") // without the file, ufw is not in use
	switch {
	case exists(root, "run/firewalld"):
		return firewalld
	case hasLine(ufwConf, "ENABLED=yes"):
		return ufw
	case nftablesEnabled(root):
		return nftables
	}
	return iptables
}

// nftablesEnabled reports whether systemd starts nftables.service at boot.
func nftablesEnabled(root fs.FS) bool {
	const units = "etc/systemd/system/"
	return exists(root, units+"sysinit.target.wants/nftables.service") || exists(root, units+"multi-user.target.wants/nftables.service")
}

// allow returns the command that opens ports, each given as in "7950/tcp".
func (k FirewallKind) allow(ports []string) string {
	var commands []string
	for _, p := range ports {
		number, protocol, _ := strings.Cut(p, "/")
		commands = append(commands, map[FirewallKind]string{
			iptables:  "iptables -I INPUT -p " + protocol + " --dport " + number + " -j ACCEPT",
			nftables:  "nft insert rule inet filter input " + protocol + " dport " + number + " accept",
			ufw:       "ufw allow " + p,
			firewalld: "firewall-cmd --permanent --add-port=" + p,
		}[k])
	}
	if k == firewalld {
		commands = append(commands, "firewall-cmd --reload")
	}
	return strings.Join(commands, " && ")
}
