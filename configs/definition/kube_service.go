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
	// unsupported reports a port that would have to be forwarded.
	unsupported func(n *node, format string, args ...any) Diagnostic
	// headless means that clusterIP is None.
	headless bool
	// external means that the type is NodePort or LoadBalancer.
	external bool
	selector *node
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
	svc := service{at: s.node, headless: ip != nil && ip.text == "None", diag: k.at, unsupported: k.unsupported}
	known := true
	svc.external = t.word() == "NodePort" || t.word() == "LoadBalancer"
	if svc.external {
		k.warnf(t, "supd opens no node ports and has no load balancer, so this %s service is only a DNS name. "+
			"Clients must connect directly to the members' addresses", t.text)
		svc.unsupported = func(n *node, format string, args ...any) Diagnostic { return warning(k.at(n, format, args...)) }
	}
	switch {
	case t != nil && t.text != "ClusterIP" && !svc.external:
		k.diags = append(k.diags, k.unsupported(t, "services of type %s are %s. Clients connect to the members by their DNS names", t.text, notYet))
		known = k.options.OnlySets
	case ip != nil && ip.text != "None" && ip.text != "":
		k.diags = append(k.diags, k.unsupported(ip, "a fixed clusterIP is not supported because supd has no service proxy. "+
			"Remove clusterIP or set it to None. The service name resolves directly to the addresses of the ready members"))
		known = k.options.OnlySets
	}

	body.set("publishNotReadyAddresses", s.boolean("publishNotReadyAddresses"))
	svc.selector = s.take("selector")
	body.set("selector", svc.selector)
	var ports []*node
	for _, p := range s.items("ports") {
		out, target := k.servicePort(p, svc)
		if slices.ContainsFunc(ports, func(o *node) bool { return samePort(o, out) }) {
			k.warnf(p, "this port gets no SRV record because another port of the service also targets port %s", out.get("port").word())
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
	t := f.take("targetPort")
	f.end()

	switch {
	case t == nil || port == nil:
		return out, nil
	case t.kind == number && t.text != port.text && t.text != "0":
		if !svc.headless { // a headless service forwards nothing in Kubernetes either
			k.diags = append(k.diags, svc.unsupported(t, notForwarded, port.text, t.text))
		}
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

		var selected []*Definition
		if len(keysOf(s.selector)) > 0 {
			selector := s.at.derive(object)
			selector.set("matchLabels", s.selector)
			selected = x.selected(m.Namespace, selector)
		}
		of := governed
		if len(governed) == 0 {
			of = selected
			if d := s.choose(selected); d != nil {
				out = append(out, *d)
			} else if len(selected) == 0 && len(x.byLabel) > 0 {
				out = append(out, warning(s.diag(s.at, "no StatefulSet in these files is fully matched by this service's selector. "+
					"The service lists no members until a set names it in serviceName")))
			}
		}

		for _, d := range of {
			x.work.Spend(template.Work(len(selected)) + template.Work(len(d.positions)+len(s.ports))*lookupWork)
			out = append(out, s.resolveTargets(d.set(), d.podPorts)...)
			if d.podLabels != nil && len(keysOf(s.selector)) > 0 && !slices.Contains(selected, d) {
				out = append(out, warning(s.diag(s.at, "the selector does not match the template of %s. "+
					"The service still lists all members of that set, because the set's serviceName refers to this service",
					d.set().Metadata.Name)))
			}
		}
		if !s.headless && !s.external && (len(governed) > 0 || len(selected) == 1) {
			out = append(out, warning(s.diag(s.at, "this service has no cluster IP because supd has no service proxy. "+
				"Each DNS lookup returns the current addresses of the ready members of %s", of[0].set().Metadata.Name)))
		}
	}
	return out
}

// choose points the service at the one selected set, or returns an error. A headless service may select none, because its
// set can be applied later.
func (s service) choose(selected []*Definition) *Diagnostic {
	switch {
	case len(selected) == 1:
		s.object.Spec.Selector = map[string]string{spec.SelectSet: selected[0].set().Metadata.Name}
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

const notForwarded = "supd does not forward port %v to %v. Clients connect directly to the members, so they must use port %[2]v"

// resolveTargets gives the ports with a named targetPort the number that the name has in a set.
func (s service) resolveTargets(set *spec.StatefulSet, podPorts map[string]int) (out []Diagnostic) {
	numbers := map[string]int{}
	for _, p := range (spec.Template{Processes: set.Spec.Processes}).Ports() {
		numbers[p.Name] = p.Port
	}
	maps.Copy(numbers, podPorts)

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
			if !s.headless {
				out = append(out, s.unsupported(target, notForwarded, ports[i].Port, number))
			}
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
