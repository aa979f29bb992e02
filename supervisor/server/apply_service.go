package server

import (
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/closed"
	"supd/supervisor/core/preview"
	"supd/supervisor/core/resolve"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// serviceCommand validates a service and builds the command that stores it, which may be in its closed form.
func (s *Server) serviceCommand(r *http.Request, v *state.View, p *put) (state.Command, error) {
	in, m := p.Service, p.meta
	if err := checkKind(in.APIVersion, in.Kind, spec.KindService); err != nil {
		return nil, err
	}

	// The closed form comes first, because the default names of its ports differ.
	in.Spec.Respell()
	fallback := spec.Service{Metadata: *m}
	if closed.Applies(&in.Spec) {
		var err error
		if fallback.Spec, err = closed.Spec(in); err != nil {
			return nil, refuseProblems(p, "service "+m.Name, []spec.Problem{{Path: "metadata.annotations", Message: err.Error()}})
		}
	}
	for _, form := range []*spec.Service{in, &fallback} {
		spec.DefaultService(form)
		if err := refuseProblems(p, "service "+m.Name, spec.ValidateService(form)); err != nil {
			return nil, err
		}
	}

	// An older supctl turns every Kubernetes Service into its closed form. That must neither close a service, nor let a
	// later supctl open one by applying the same manifest.
	clientForwards := clientLevel(r).Supports(state.ServiceForwarding)
	asked := &state.PutService{
		Namespace: m.Namespace, Name: m.Name, UID: newUID(), Labels: m.Labels, Annotations: closed.WithoutRecord(m.Annotations), Spec: in.Spec,
		MayOpen: v.Supports(state.ServiceForwarding) && clientForwards,
	}
	isSurelyOlder := !clientForwards && !fromEarlierClient(r)
	if old := v.Service(m.Namespace, m.Name); isSurelyOlder && old != nil && old.Open != nil && closed.Matches(old.Spec, in.Spec) {
		warn(p, "service "+m.Name+" keeps its address and node ports, because this client cannot specify them. To change them, upgrade supctl")
		asked.Spec = old.Spec
		return asked, nil
	}

	e, err := s.entry(r, asked)
	if err != nil {
		return nil, err
	}
	cmd, warnings, err := resolve.Service(v, resolve.ServiceRequest{
		Entry: e, By: authorOf(r), Closed: fallback.Spec, Insists: strings.EqualFold(m.Annotations[spec.AnnotationOpen], "true"),
		Obstacle: p.obstacle,
	})
	if err != nil {
		return nil, err
	}
	warn(p, warnings...)
	return cmd, nil
}

// forwards reports whether the definition is a service that asks for an address or a node port.
func (p *put) forwards() bool { return p.Service != nil && p.Service.Spec.Forwards() }

// notes names the ports that the definition opens and closes, and their clients.
func (p *put) notes(before, after *state.View) []string {
	switch {
	case p.Service != nil:
		return preview.Openings(before, after, p.meta.Namespace, p.meta.Name)
	case p.StatefulSet != nil:
		return preview.ClientNotes(before, after, p.meta.Namespace, p.meta.Name)
	}
	return nil
}

// warnOfClients adds the warnings about a set's network.allow. The services among all get their own.
func (p *put) warnOfClients(before, after *state.View, all []*put) {
	if p.StatefulSet == nil {
		return
	}
	isApplied := func(service string) bool {
		return slices.ContainsFunc(all, func(other *put) bool {
			return other.Service != nil && other.meta.Namespace == p.meta.Namespace && other.meta.Name == service
		})
	}
	warn(p, preview.ClientWarnings(before, after, p.meta.Namespace, p.meta.Name, isApplied)...)
}

// checkWithServices is checkAll for a request that may open services. Some obstacles to opening one appear only after a
// pass over all definitions. The pass is then repeated, so that the service is closed or refused. Each repetition has
// more services with an obstacle than the one before.
func (s *Server) checkWithServices(r *http.Request, before *state.View, puts []*put, plan bool) (after *state.View, passed bool) {
	if !slices.ContainsFunc(puts, (*put).forwards) {
		return s.checkAll(r, before, puts, plan)
	}

	unchecked := xslices.Map(puts, (*put).clone)
	listeners := portListeners{nodes: map[int][]string{}}
	for {
		after, passed = s.checkAll(r, before, puts, plan)
		var found bool
		if passed {
			found = s.findBusyPorts(r, before, after, puts, &listeners)
		} else {
			found = yieldToSet(before, after, puts)
		}
		if !found {
			return after, passed
		}

		for i, p := range puts {
			unchecked[i].obstacle = p.obstacle
			*p = *unchecked[i].clone()
		}
	}
}

// clone returns a copy of a put that has not been checked yet. Checking changes a definition in place.
func (p *put) clone() *put {
	c := *p
	c.head = p.head.Clone()
	switch {
	case p.Service != nil:
		c.Service = new(*p.Service)
		c.Service.Spec.Ports = slices.Clone(p.Service.Spec.Ports)
	case p.StatefulSet != nil:
		c.StatefulSet = new(*p.StatefulSet)
		c.StatefulSet.Spec = p.StatefulSet.Spec.Clone()
	case p.Secret != nil:
		c.Secret = new(*p.Secret)
		c.Secret.Data = maps.Clone(p.Secret.Data)
	}
	_, _, c.meta = c.Object()
	return &c
}

// yieldToSet handles a set that was refused for a port or a quota, which the request's Kubernetes Services may have taken.
// It gives the last of those that opened an obstacle, and reports whether there was one.
func yieldToSet(before, after *state.View, puts []*put) bool {
	set, _ := xslices.Find(puts, func(p *put) bool { return p.res.Err != nil })
	refusal := set.res.Err
	if set.StatefulSet == nil || (refusal.Reason != spec.ReasonPortInUse && refusal.Reason != spec.ReasonQuotaExceeded) {
		return false
	}

	for _, p := range slices.Backward(puts) {
		if p.Service == nil || !closed.Applies(&p.Service.Spec) {
			continue
		}
		was, is := p.opening(before), p.opening(after)
		if was == nil && is != nil && competes(after.Service(p.meta.Namespace, p.meta.Name), set) {
			p.obstacle = refusal
			return true
		}
	}
	return false
}

// competes reports whether an open service may be the cause of a set's refusal.
func competes(s *state.Service, set *put) bool {
	if set.res.Err.Reason == spec.ReasonQuotaExceeded {
		return s.Meta.Namespace == set.meta.Namespace
	}
	return slices.Contains(set.res.Err.Details, s.Meta.Key())
}

// opening returns what a View has reserved for the definition, or nil.
func (p *put) opening(v *state.View) *state.Opening {
	if s := v.Service(p.meta.Namespace, p.meta.Name); s != nil && p.Service != nil {
		return s.Open
	}
	return nil
}

// newNodePorts returns the node ports of the definition that no service had before.
func (p *put) newNodePorts(before, after *state.View) []int {
	open := p.opening(after)
	if open == nil {
		return nil
	}
	return xslices.Filter(slices.Sorted(maps.Values(open.NodePorts)), func(port int) bool { return before.ServiceOnNodePort(port) == nil })
}

// portListeners is what the nodes have reported during one request.
type portListeners struct {
	// nodes has, for each port that was asked about, the nodes on which a program listens.
	nodes map[int][]string
	// unknown are the nodes that could not be checked.
	unknown []string
}

// findBusyPorts gives an obstacle to each service that would divert the connections of a program on a node. It reports
// whether there was one.
func (s *Server) findBusyPorts(r *http.Request, before, after *state.View, puts []*put, listeners *portListeners) (found bool) {
	if s.opts.PortInUse == nil {
		return false
	}
	var ports []int
	for _, p := range puts {
		ports = append(ports, p.newNodePorts(before, after)...)
	}
	s.askListeners(r, after, ports, listeners)

	for _, p := range puts {
		ports := p.newNodePorts(before, after)
		if port, busy := xslices.Find(ports, func(port int) bool { return len(listeners.nodes[port]) > 0 }); busy {
			p.obstacle = refused(spec.ReasonPortInUse, "cannot give service %s the node port %d: a program listens on that port on %s. "+
				"Stop the program, or specify another node port", p.meta.Name, port, nameNodes(r, listeners.nodes[port]))
			found = true
		} else if len(ports) > 0 && len(listeners.unknown) > 0 {
			warn(p, "could not check whether a program already listens on the service's node ports on "+nameNodes(r, listeners.unknown)+
				". If one does, supctl status will report it")
		}
	}
	return found
}

// nameNodes lists nodes for a message. A limited account does not learn their names.
func nameNodes(r *http.Request, nodes []string) string {
	if len(callerOf(r).Namespaces) > 0 {
		return "at least one node"
	}
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(nodes))), ", ")
}

// askListeners adds the ports to listeners that it does not have yet.
func (s *Server) askListeners(r *http.Request, v *state.View, ports []int, listeners *portListeners) {
	ports = slices.DeleteFunc(ports, func(port int) bool { _, asked := listeners.nodes[port]; return asked })
	for some := range slices.Chunk(ports, maxFilesChecked) {
		for _, port := range some {
			listeners.nodes[port] = nil
		}

		found, failed := s.askMissingFiles(r.Context(), v, client.Paths{Ports: some})
		for n := range v.Nodes() {
			findings, asked := found[n.Name]
			if !asked || findings.PortsError != "" || slices.Contains(failed, n.Name) {
				listeners.unknown = append(listeners.unknown, n.Name)
			}
			if findings.PortsError != "" {
				s.log.Warn("cannot check node ports", "node", n.Name, "err", findings.PortsError)
			}
			for _, port := range findings.BusyPorts {
				listeners.nodes[port] = append(listeners.nodes[port], n.Name)
			}
		}
	}
}

// ownBusyPorts returns those of the ports on which a program listens on this node.
func (s *Server) ownBusyPorts(ports []int) (busy []int, _ error) {
	for _, port := range ports {
		if s.opts.PortInUse == nil || port < 1 || port > math.MaxUint16 {
			continue
		}
		inUse, err := s.opts.PortInUse(uint16(port))
		if err != nil {
			return busy, err
		}
		if inUse {
			busy = append(busy, port)
		}
	}
	return busy, nil
}
