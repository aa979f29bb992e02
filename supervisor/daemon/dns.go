package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"supd/configs"
	"supd/netid"
	"supd/netid/dns"
	"supd/supervisor/node/standin"
)

// nameServer is a node's DNS server.
type nameServer struct {
	*dns.Server
	// members is the loopback address whose port 53 members query, or "". noMembers is why a root daemon has none.
	members   string
	noMembers error
	// standIn is the link to the stand-in, or nil. tookOver is true if the stand-in was answering.
	standIn  *standin.Link
	tookOver bool
	// standInErr is the result of the latest attempt to reach the stand-in.
	standInErr atomic.Pointer[error]
	started    time.Time // set before Run
	hosts      hostChecks
}

// listenDNS binds the DNS server at its configured address and, as root, at port 53 of the addresses for members. It
// shares the sockets of a stand-in, so that no query is lost. o provides the View and what is known about its age.
func listenDNS(c configs.Daemon, o dns.Options, log *slog.Logger) (*nameServer, error) {
	link, inherited, err := standin.Dial(c.Socket)
	unresponsive := err != nil && !errors.Is(err, standin.ErrAbsent) // it may still hold the sockets
	if unresponsive {
		log.Warn("cannot take over the DNS sockets from the standby DNS server (supd-names)", "err", err)
	}
	n := &nameServer{standIn: link, tookOver: len(inherited) > 0}

	listen := []string{c.DNS}
	if os.Geteuid() == 0 {
		n.members, n.noMembers = memberDNS(c, n.tookOver || unresponsive)
		if n.noMembers != nil {
			log.Warn("cannot set up a DNS server for members, so they will use the host's name servers", "err", n.noMembers)
		} else {
			listen = append(listen, net.JoinHostPort(n.members, "53"), net.JoinHostPort(netid.Gateway(n.members).String(), "53"))
		}
	}

	host := netid.NewHostDNS("/etc/resolv.conf")
	if len(host.Upstreams()) == 0 {
		log.Warn("no name servers in /etc/resolv.conf, so only cluster names will resolve until one is added")
	}

	o.Listen, o.Inherited = listen, inherited
	o.Patience = queryHoldTimeout
	o.Upstreams = host.Upstreams
	o.Logger = log
	n.Server, err = dns.New(o)
	if err != nil {
		link.Close()
		return nil, err
	}
	return n, nil
}

// memberDNS returns the address for members. It stays the same while another program has port 53 of every address,
// because running members keep using it. held means that the caller or a stand-in has the previous sockets.
func memberDNS(c configs.Daemon, held bool) (string, error) {
	o := netid.MemberDNSOptions{File: filepath.Join(c.DataDir, "member-dns"), Unchecked: held}
	addr, err := netid.MemberDNS(o)
	if errors.Is(err, netid.ErrPort53) {
		o.Unchecked = true
		addr, err = netid.MemberDNS(o)
	}
	if err != nil {
		return "", err
	}
	return addr.String(), nil
}

// close undoes listenDNS if the server never ran.
func (n *nameServer) close() error {
	n.standIn.Close()
	return n.Close()
}

// trouble describes which DNS listeners have failed, why, and what to do. It is "" if all listeners work.
func (n *nameServer) trouble() string {
	listeners := dnsTrouble(n.Addr(), n.Failures(), n.noMembers)
	if err := n.standInErr.Load(); err != nil && *err != nil {
		return joinClauses(listeners, fmt.Sprintf("DNS will be unavailable whenever supd is stopped (%v). "+
			"To fix this, run on the node: systemctl restart supd-names", *err))
	}
	return listeners
}

// dnsTrouble describes the failures of the configured address and of the members' addresses.
func dnsTrouble(configured string, failures []dns.Failure, noMembers error) string {
	var out []string
	if noMembers != nil {
		out = append(out, fmt.Sprintf("Members on this node cannot resolve cluster names: %v. "+
			"Fix the cause and restart supd (systemctl restart supd)", noMembers))
	}
	reportedMembers := false
	for _, f := range failures {
		switch {
		case f.Addr.String() == configured:
			out = append(out, fmt.Sprintf("DNS is unavailable at %s: %s, "+
				"or set the dns key in supd.yaml to another address and restart supd", f.Addr, bindAdvice(f)))
		case !reportedMembers:
			reportedMembers = true
			out = append(out, fmt.Sprintf("Members on this node cannot reach supd's DNS server at %s: %s", f.Addr, bindAdvice(f)))
		}
	}
	if len(failures) > 0 {
		out = append(out, "supd retries automatically")
	}
	return strings.Join(out, ". ")
}

// bindAdvice gives the cause of a listener's failure, and then its remedy.
func bindAdvice(f dns.Failure) string {
	switch {
	case errors.Is(f.Err, syscall.EADDRINUSE):
		return fmt.Sprintf("another program is using the port (to find it, run ss -lntup sport = :%d). "+
			"Stop that program or bind it to specific addresses", f.Addr.Port())
	case errors.Is(f.Err, syscall.EADDRNOTAVAIL):
		return "this host does not have that address. Add it to an interface"
	case errors.Is(f.Err, fs.ErrPermission):
		return "supd is not permitted to use the port. Give supd CAP_NET_BIND_SERVICE"
	}
	return f.Err.Error() + ". Fix this error"
}

// A daemon that has just started has an old View, in which a name may lead to what is now another set's address. It
// answers from that View only when no leader is available.
const (
	// leaderWait is how long it waits for a leader. electionWait applies instead if most voters are up.
	leaderWait   = 3 * time.Second
	electionWait = 10 * time.Second
	// queryHoldTimeout is how long a query is held meanwhile. The C library times out after 5 s.
	queryHoldTimeout = 4 * time.Second
)

// catchUp describes a daemon whose View has not caught up with a leader's.
type catchUp struct {
	age       time.Duration // since the daemon started
	leader    bool          // a leader is known, or has refused this node
	majority  bool          // gossip sees most voters
	continues bool          // the stand-in was already answering from this state
}

// viewIsOld reports whether other nodes are expected to have a newer View.
func (c catchUp) viewIsOld() bool {
	leaderExpected := c.majority && c.age < electionWait
	justStarted := !c.continues && c.age < leaderWait
	return c.leader || leaderExpected || justStarted
}

// namesBehind reports whether queries for cluster names must wait for a newer View.
func (d *Daemon) namesBehind() bool {
	if !d.behind() {
		return false
	}
	voters, up := 0, 0
	for _, s := range d.store.Servers() {
		if !s.Voter {
			continue
		}
		voters++
		if n, ok := d.gossip.Node(s.ID); s.ID == d.id.ID || (ok && n.Alive) {
			up++
		}
	}

	leader, _ := d.store.Leader()
	return catchUp{
		age: time.Since(d.dns.started), leader: leader != "" || d.agent.Forgotten() != "",
		majority: 2*up > voters, continues: d.dns.tookOver && d.store.View().Cluster.ID != "",
	}.viewIsOld()
}

// reachedDNS returns the address at which others reach the DNS server: bound, unless that is a wildcard.
func reachedDNS(c configs.Daemon, bound string) (string, error) {
	at, err := netip.ParseAddrPort(bound)
	if err != nil || !at.Addr().IsUnspecified() {
		return bound, err
	}
	ip, err := c.AdvertiseFor(bound)
	if err != nil { // none is configured
		ip = c.MemberIP()
	}
	return net.JoinHostPort(ip, strconv.Itoa(int(at.Port()))), nil
}
