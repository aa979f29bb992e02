package definition

import (
	"maps"
	"slices"
	"strings"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// service is a Service in a manifest. Its set is looked up after all files are read.
type service struct {
	object *spec.Service
	// at is its spec. ports holds the named targetPorts, by port index.
	at    *node
	ports []*node
	diag  func(n *node, format string, args ...any) Diagnostic
	// refusal reports an error, or with OnlySets a part that is skipped.
	refusal func(n *node, format string, args ...any) Diagnostic
	// skipsForwarding is Options.OnlySets. A ClusterIP service then stays a DNS name, which needs no address pool.
	skipsForwarding bool
	// headless means that clusterIP is None.
	headless bool
	// external means that the type is NodePort or LoadBalancer.
	external   bool
	selector   *node
	forwarding *forwarding
}

func (k *kube) service(n *node) {
	f, doc, body := k.document(n, spec.KindService)
	s := k.in(f.take("spec"), "ServiceSpec")
	f.end()
	if s.node == nil {
		k.errorf(n, "spec is required")
		return
	}

	ip, t := s.take("clusterIP"), s.take("type")
	svc := service{at: s.node, headless: ip != nil && ip.text == "None", diag: k.at, refusal: k.unsupported, skipsForwarding: k.options.OnlySets}
	known := true
	svc.external = t.word() == spec.ServiceNodePort || t.word() == spec.ServiceLoadBalancer
	svc.forwarding = k.forwardingOf(s, t, svc.external)
	switch {
	case t != nil && t.text != spec.ServiceClusterIP && !svc.external:
		k.diags = append(k.diags, k.unsupported(t, "services of type %s are %s. Clients connect to the members by their DNS names", t.text, notYet))
		known = k.options.OnlySets
	case ip != nil && ip.text != "None" && ip.text != "":
		k.diags = append(k.diags, k.unsupported(ip, "a fixed clusterIP is not supported because supd has no range of cluster IPs. "+
			"Remove clusterIP or set it to None. The service name resolves directly to the addresses of the ready members"))
		svc.forwarding.obstacle = "it has a fixed clusterIP"
		known = k.options.OnlySets
	}

	body.set("publishNotReadyAddresses", s.boolean("publishNotReadyAddresses"))
	svc.selector = s.take("selector")
	body.set("selector", svc.selector)
	var ports []*node
	for _, p := range s.objects("ports", "ServicePort") {
		out, target := k.servicePort(p, svc)
		if slices.ContainsFunc(ports, func(o *node) bool { return samePort(o, out) }) {
			svc.forwarding.duplicates = append(svc.forwarding.duplicates,
				warning(k.at(p, "this port gets no SRV record because another port of the service also targets port %s", out.get("port").word())))
			continue
		}
		ports, svc.ports = append(ports, out), append(svc.ports, target)
	}
	if len(ports) > 0 {
		body.set("ports", s.node.get("ports").list(ports...))
	}
	s.end()

	k.define(spec.KindService, doc)
	if o, ok := k.defs[len(k.defs)-1].Object.(*spec.Service); ok && known {
		svc.object = o
		k.services = append(k.services, svc)
	}
}

// servicePort translates a port. It also returns the targetPort if that is a name.
func (k *kube) servicePort(n *node, svc service) (out, target *node) {
	f := k.in(n, "ServicePort")
	out = n.derive(object)
	out.set("name", f.take("name"))
	port := f.take("port")
	out.set("port", port)
	out.set("protocol", f.take("protocol"))
	t, nodePort := f.take("targetPort"), f.take("nodePort")
	f.end()

	if nodePort != nil && !svc.external {
		if nodePort.text != "0" {
			k.ignored = append(k.ignored, nodePort.path)
		}
		nodePort = nil
	}
	svc.forwarding.ports = append(svc.forwarding.ports, forwardedPort{out.get("name"), out.get("protocol"), port, t, nodePort})

	switch {
	case t == nil || port == nil:
		return out, nil
	case t.kind == number && t.text != port.text && t.text != "0":
		svc.noteMismatch(t, port.text, t.text)
		out.set("port", t)
	case t.kind == str:
		return out, t
	}
	return out, nil
}

// checkServices finds the set whose members each service lists. A set's members are listed by the service in its
// serviceName. Any other service must refer to a set through spec.SelectSet, or to a member through
// spec.SelectMember.
func (x *setIndex) checkServices(services []service) []Diagnostic {
	var out []Diagnostic
	for _, s := range services {
		m := s.object.Metadata
		governed := x.byService[docName{x.options.namespace(m.Namespace), m.Name}]
		if member, of := x.selectedMember(m.Namespace, s.selector); member != "" && len(governed) == 0 {
			out = append(out, s.pointAtMember(member, of)...)
			continue
		}

		selected, role := x.selectedBy(s)
		if x.isIncomplete && len(governed)+len(selected) == 0 {
			continue
		}
		of := governed
		if len(governed) == 0 {
			of = selected
			if d := s.choose(selected, role); d != nil {
				out = append(out, *d)
			} else if len(selected) == 0 && len(x.byLabel) > 0 {
				out = append(out, warning(s.diag(s.at, "no StatefulSet in these files is fully matched by this service's selector. "+
					"The service lists no members until a set names it in serviceName")))
			}
		}

		for _, d := range of {
			x.work.Spend(template.Work(len(selected)) + template.Work(len(d.positions)+len(s.ports))*lookupWork)
			out = append(out, s.resolveTargets(d)...)
			if d.podLabels != nil && len(keysOf(s.selector)) > 0 && !slices.Contains(selected, d) {
				out = append(out, warning(s.diag(s.at, "the selector does not match the template of %s. "+
					"The service still lists all members of that set, because the set's serviceName refers to this service",
					d.set().Metadata.Name)))
				s.forwarding.obstacle = "connections would reach members that its selector does not match"
			}
		}

		out = append(out, s.open(of)...)
		isPlainName := !s.headless && !s.external && !s.object.Spec.Forwards()
		if isPlainName && (len(governed) > 0 || len(selected) == 1) {
			out = append(out, warning(s.diag(s.at, "this service has no cluster IP because it forwards no port. "+
				"Each DNS lookup returns the current addresses of the ready members of %s", of[0].set().Metadata.Name)))
		}
	}
	return out
}

// selectedBy returns the sets that a service's selector matches, and the role that it asks for in addition, or "". Only
// spec.SelectRole means a role. The meaning of any other label depends on the program that sets it in Kubernetes.
func (x *setIndex) selectedBy(s service) (sets []*Definition, role string) {
	matching := func(entries []entry) []*Definition {
		if len(entries) == 0 {
			return nil
		}
		labels, selector := s.at.derive(object), s.at.derive(object)
		labels.keys = entries
		selector.set("matchLabels", labels)
		return x.selected(s.object.Metadata.Namespace, selector)
	}

	sets, role = matching(keysOf(s.selector)), s.selector.get(spec.SelectRole).word()
	if len(sets) > 0 || role == "" {
		return sets, ""
	}
	return matching(xslices.Filter(s.selector.keys, func(e entry) bool { return e.key != spec.SelectRole })), role
}

// choose points the service at the one selected set, or returns an error. A headless service may select none, because its
// set can be applied later.
func (s service) choose(selected []*Definition, role string) *Diagnostic {
	switch {
	case len(selected) == 1:
		s.object.Spec.Selector = map[string]string{spec.SelectSet: selected[0].set().Metadata.Name}
		if role != "" {
			s.object.Spec.Selector[spec.SelectRole] = role
		}
		return nil
	case len(selected) > 1:
		names := xslices.Map(selected, func(d *Definition) string { return d.set().Metadata.Name })
		return new(s.diag(s.at, "this service selects several sets (%s). "+
			"Selecting more than one is %s unless each set uses the service as its serviceName", strings.Join(names, ", "), notYet))
	case s.headless:
		return nil
	}
	if len(keysOf(s.selector)) == 0 {
		return new(s.diag(s.at, "this service would list no members, because it has no selector and is not the serviceName of any StatefulSet in these files"))
	}
	if s.selector.get(revisionLabel) != nil {
		return new(s.diag(s.at, "services that select members by revision are %s", notYet))
	}
	return new(s.diag(s.at, "this service does not select any StatefulSet in these files. "+
		"Apply it together with its set, and make sure that the selector matches the labels of the set's template"))
}

// noteMismatch records that a port differs from its target. A headless service forwards nothing in Kubernetes either.
func (s service) noteMismatch(at *node, port, target any) {
	const format = "supd does not forward port %v to %v. Clients connect directly to the members, so they must use port %[2]v"
	switch f := s.forwarding; {
	case s.headless:
	case s.external:
		f.mismatches = append(f.mismatches, warning(s.diag(at, format, port, target)))
	default:
		f.mismatches = append(f.mismatches, s.refusal(at, format, port, target))
	}
}

// resolveTargets gives the ports with a named targetPort the number that the name has in a set.
func (s service) resolveTargets(d *Definition) (out []Diagnostic) {
	set, numbers := d.set(), d.portNumbers()
	ports := s.object.Spec.Ports
	for i, target := range s.ports {
		if target == nil || i >= len(ports) {
			continue
		}
		target.spend(template.Work(len(numbers))*5*lookupWork + template.Work(len(ports))*compareWork)
		switch number, ok := numbers[target.text]; {
		case !ok:
			out = append(out, warning(s.diag(target, "no container in %s has a port named %q%s", set.Metadata.Name, target.text,
				spec.DidYouMean(target.text, slices.Sorted(maps.Keys(numbers))))))
		case number != ports[i].Port && number != 0:
			s.noteMismatch(target, ports[i].Port, number)
			if !slices.ContainsFunc(ports, func(p spec.Port) bool { return p.Port == number }) { // port numbers must be unique
				ports[i].Port = number
			}
		}
	}
	return out
}

func warning(d Diagnostic) Diagnostic {
	d.Warning = true
	return d
}
