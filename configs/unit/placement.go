package unit

import (
	"cmp"
	"strings"

	"supd/supervisor/spec"
)

// NodeLabel returns the key of the label that admits a converted set to a further node, without a change to its definition.
func NodeLabel(namespace, set string) string {
	return cmp.Or(namespace, spec.DefaultNS) + ".supd/" + set
}

// pin keeps the set on the hosts that have the service's program, users and configuration.
func (c *conversion) pin() {
	set := &c.Set.Spec
	set.Placement.MaxPerNode = 1 // the service keeps the host's addresses and ports
	if len(set.Volumes) == 0 {
		set.OnNodeLoss = spec.Keep // no other node could take over
	}

	admit := func(rule spec.LabelRule) {
		set.Placement.NodeAffinity = append(set.Placement.NodeAffinity, spec.NodeTerm{Match: []spec.LabelRule{rule}})
	}
	if node := c.Host.nodeName(); node != "" {
		admit(spec.LabelRule{Key: spec.LabelHostname, Operator: "In", Values: []string{node}})
	}
	key := NodeLabel(c.Namespace, c.Set.Metadata.Name)
	admit(spec.LabelRule{Key: key, Operator: "Exists"})

	c.warn(c.whole, "the set is pinned to this node, because its program, users and configuration files do not move with it. "+
		"After you have copied them to another node, run: supctl node label NODE %s=true", key)
}

// nodeName returns the name that supd's configuration gives this node.
func (h Host) nodeName() string {
	name := strings.ToLower(h.fact("/proc/sys/kernel/hostname", `([^.\n]+)`))
	name = cmp.Or(h.fact("/var/lib/supd/node.json", `.*"name":\s*"([\w-]+)`), name) // the host may have been renamed
	for _, file := range append([]string{"/etc/supd/supd.yaml"}, h.glob("/etc/supd/supd.d/*.yaml")...) {
		name = cmp.Or(h.fact(file, `name:[ \t]*["']?([\w-]+)`), name)
	}
	return name
}
