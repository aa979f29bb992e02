package configs

import (
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

// Setting is a configuration key and its desired value, as YAML.
type Setting struct{ Key, Value string }

func (s Setting) String() string { return s.Key + ": " + s.Value }

// Edit sets keys in a YAML file. It preserves comments and all other lines.
func Edit(text string, set []Setting) string {
	for _, s := range set {
		line := regexp.MustCompile(`(?m)^` + s.Key + `:[^\n#]*?([ \t]+#[^\n]*)?$`)
		if at := line.FindStringSubmatchIndex(text); at != nil {
			comment := ""
			if at[2] >= 0 {
				comment = text[at[2]:at[3]]
			}
			text = text[:at[0]] + s.String() + comment + text[at[1]:]
			continue
		}
		if text != "" && !strings.HasSuffix(text, "\n") {
			text += "\n"
		}
		text += s.String() + "\n"
	}
	return text
}

// SettingsForAddress returns the settings to change so that other hosts reach the node and its members at ip. Addresses that
// are already reachable are kept, unless the user chose ip.
func (d Daemon) SettingsForAddress(ip netip.Addr, chosen bool) (set []Setting, err error) {
	stale := func(host string) (bool, error) {
		here, err := OnThisHost(host)
		return IsLoopback(host) || !here || (chosen && host != ip.String()), err
	}

	everywhere := false
	for _, x := range []struct{ key, addr string }{{"api", d.API}, {"raft", d.Raft}, {"gossip", d.Gossip}} {
		at, err := netip.ParseAddrPort(x.addr)
		if err != nil {
			return nil, err
		}
		if at.Addr().IsUnspecified() {
			everywhere = true
			continue
		}
		if change, err := stale(at.Addr().String()); err != nil {
			return nil, err
		} else if change {
			set = append(set, Setting{x.key, quoted(net.JoinHostPort(ip.String(), strconv.Itoa(int(at.Port()))))})
		}
	}

	// A NAT address does not belong to this host, and is kept.
	advertisesOther := chosen && d.Advertise != ip.String()
	mustReplace := d.Advertise != "" && (advertisesOther || IsLoopback(d.Advertise))
	mustAdd := d.Advertise == "" && everywhere
	if mustReplace || mustAdd {
		set = append(set, Setting{"advertise", quoted(ip.String())})
	}

	if d.HostIP != "" && ip.Is4() {
		if change, err := stale(d.HostIP); err != nil {
			return nil, err
		} else if change {
			set = append(set, Setting{"host_ip", ip.String()})
		}
	}
	if (d.HostIP == "" || IsLoopback(d.HostIP)) && !ip.Is4() {
		own, _, err := HostAddress()
		if err != nil {
			return nil, err
		}
		if own.IsValid() {
			set = append(set, Setting{"host_ip", own.String()})
		}
	}
	return set, nil
}

// quoted puts an IPv6 address into quotes, which YAML needs for its brackets.
func quoted(addr string) string {
	if strings.ContainsAny(addr, "[") || strings.Count(addr, ":") > 1 {
		return strconv.Quote(addr)
	}
	return addr
}
