package main

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/client"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// anyNode stands for a node's address in a connection string, if no usable address is known.
const anyNode = "NODE_ADDRESS"

// entrance is where applications reach a set's primary.
type entrance struct {
	// host is "" for a node port.
	host string
	port int
	// via describes the entrance.
	via string
}

// connection writes the connection string of a set with failover. services are the open services that select the set.
func (d *describer) connection(ctx context.Context, s *spec.StatefulSet, services []spec.Service) error {
	if s.Status == nil || s.Status.Replication == nil {
		return nil
	}
	ns, name := s.Metadata.Namespace, s.Metadata.Name

	members, err := membersOfRef(ctx, d.client, client.Ref{Kind: client.RefSet, Namespace: ns, Name: name})
	if err != nil || len(members) == 0 {
		return err
	}
	primary := slices.IndexFunc(members, func(m spec.Member) bool { return m.Metadata.Name == s.Status.Replication.Primary })
	member := members[max(primary, 0)]

	// Only a revision has the port that a Program adds to the definition.
	revisionName := cmp.Or(member.Spec.Revision, s.Status.UpdateRevision)
	revision, _, err := client.Get[spec.Revision](ctx, d.client, client.Revisions, ns, revisionName, client.ReadOptions{})
	if err != nil && spec.CodeOf(err) == spec.CodeNotFound { // a rollout or a deletion has just removed it
		return nil
	}
	if err != nil || revision.Template.Replication() == nil {
		return err
	}

	port, hasTLS := revision.Template.Replication().Port, revision.Template.TLS != spec.TLSOff
	if hasTLS && member.Spec.Ports[port+spec.TLSPortSuffix] != 0 {
		port += spec.TLSPortSuffix
	}
	at := entranceToPrimary(member.Spec, port, services)
	if at.port == 0 {
		return nil
	}
	if at.host == "" {
		if at.host, err = d.nodeAddress(ctx); err != nil {
			return err
		}
	}
	url := builtin.ConnectionURL(revision.Template.Processes[0].Exec, s.Spec.Configuration(), net.JoinHostPort(at.host, strconv.Itoa(at.port)))
	if hasTLS {
		url = builtin.SecureURL(url)
	}
	d.field("Connect", "%s", url)
	d.field("Connect via", "%s", at.via)
	return nil
}

// entranceToPrimary chooses how to reach a port of the primary of m's set. It prefers a service's address, then a node
// port, then the DNS name.
func entranceToPrimary(m spec.MemberSpec, portName string, services []spec.Service) entrance {
	_, domain, _ := strings.Cut(m.FQDN, ".")
	byName := entrance{spec.RolePrimary + "." + domain, m.Ports[portName], "the primary's DNS name, for clients that use the cluster's DNS"}

	var byNodePort entrance
	for _, s := range services {
		followsPrimary := s.Spec.Selector[spec.SelectRole] == spec.RolePrimary && s.Spec.Selector[spec.SelectMember] == ""
		if !followsPrimary {
			continue
		}

		for _, p := range xslices.Filter(s.Status.Ports, func(p spec.Port) bool { return leadsTo(p, m.Ports, portName) }) {
			if s.Status.Address != "" {
				return entrance{s.Status.Address, p.Port, "the address of service " + s.Metadata.Name}
			}
			via := "the node port of service " + s.Metadata.Name + ". Any node's address works. A client on another host needs timeouts, or it hangs when that node fails"
			byNodePort = cmp.Or(byNodePort, entrance{port: p.NodePort, via: via})
		}
	}
	return cmp.Or(byNodePort, byName)
}

// leadsTo reports whether a service's port is forwarded to the member's port with a name.
func leadsTo(p spec.Port, memberPorts map[string]int, name string) bool {
	if _, named := memberPorts[p.Name]; named && p.TargetPort == 0 {
		return p.Name == name
	}
	return cmp.Or(p.TargetPort, p.Port) == memberPorts[name]
}

// nodeAddress returns the address of the node that supctl is connected to, or anyNode if the account may not see it.
// Node ports are not open on loopback addresses.
func (d *describer) nodeAddress(ctx context.Context) (string, error) {
	who, err := d.client.Whoami(ctx)
	if err != nil || len(who.Namespaces) > 0 {
		return anyNode, err
	}
	nodes, _, err := client.List[spec.Node](ctx, d.client, client.Nodes, client.ReadOptions{})
	if err != nil {
		return "", err
	}

	node, _ := xslices.Find(nodes, func(n spec.Node) bool { return n.Metadata.Name == who.Node })
	if ip, err := netip.ParseAddr(node.Spec.Address); err == nil && ip.Is4() && !ip.IsLoopback() {
		return ip.String(), nil
	}
	return anyNode, nil
}
