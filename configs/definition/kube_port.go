package definition

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/spec"
)

// port translates a container's port. A pod can repeat port names and numbers, but a member cannot. A port whose name is
// in use is renamed, and the result is nil for a port whose number is already listed.
func (w *workload) port(n *node) *node {
	f := w.in(n, "ContainerPort")
	out := n.derive(object)
	name, port := f.take("name"), f.take("containerPort")
	out.set("port", port)
	out.set("protocol", f.take("protocol"))
	switch h := f.take("hostPort"); {
	case h == nil || port == nil || h.text == "0":
	case h.text != port.text:
		w.errorf(h, "hostPort must equal containerPort (%s), got %s. supd does not forward ports", port.text, h.text)
	case w.body.get("network").get("mode") == nil:
		w.warnf(h, "supd does not forward ports, so a member that has its own address is not reachable at its node's address. "+
			"To use the node's address, set hostNetwork: true")
	}
	f.end()

	if port == nil {
		w.errorf(n, "containerPort is required")
		return nil
	}
	if number, err := strconv.Atoi(port.text); err == nil && name != nil && w.portNumbers[name.text] == 0 {
		w.portNumbers[name.text] = number
	}
	if slices.ContainsFunc(w.ports, func(o *node) bool { return samePort(o, out) }) {
		return nil
	}

	// The port gets the first of these names that is not in use.
	auto := "p" + port.text           // like spec.AutoPortName, but for any text
	if spec.CheckLabel(auto) != nil { // the decoder reports the number
		auto = "port" + strconv.Itoa(len(w.ports))
	}
	for _, name := range []*node{name, port.str(auto), port.str(auto + "-" + strings.ToLower(protocolOf(out)))} {
		if name != nil && w.portNamed(name.text) == nil {
			out.set("name", name)
			break
		}
	}
	w.ports = append(w.ports, out)
	return out
}

func protocolOf(port *node) string { return cmp.Or(port.get("protocol").word(), spec.ProtocolTCP) }

// samePort reports whether two native ports have the same fixed number and protocol.
func samePort(a, b *node) bool {
	number := a.get("port").word()
	return number == b.get("port").word() && number != "0" && number != "" && protocolOf(a) == protocolOf(b)
}

func (w *workload) portNamed(name string) *node { return itemNamed(&node{items: w.ports}, name) }

// itemNamed returns the item of a list that has that name, or nil.
func itemNamed(list *node, name string) *node {
	if list != nil {
		for _, it := range list.items {
			if it.get("name").word() == name {
				return it
			}
		}
	}
	return nil
}

// portRef translates the port of a probe or hook. A name refers to the container's own port, so it becomes a number if
// that port was renamed.
func (w *workload) portRef(n *node) *node {
	if n == nil || n.kind != str {
		return n
	}
	own := itemNamed(w.current.get("ports"), n.text).get("containerPort")
	if own != nil && own.text != w.portNamed(n.text).get("port").word() {
		return own
	}
	return n
}
