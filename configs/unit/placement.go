package unit

import (
	"cmp"
	"strings"

	"supd/supervisor/spec"
)

// pin keeps the set on the hosts that have the service's program, users and configuration.
func (c *conversion) pin() {
	set := &c.Set.Spec
	set.Placement.MaxPerNode = 1 // the service keeps the host's addresses and ports
	if !c.Host.isNode() {
		c.warn(c.whole, "this computer is not a node, so the set may run on any node. Each needs the program, its users and its configuration files. "+
			"To import a running service, convert its unit on its node")
		return
	}

	if len(set.Volumes) == 0 {
		set.OnNodeLoss = spec.Keep // no other node could take over
	}

	admit := func(rule spec.LabelRule) {
		set.Placement.NodeAffinity = append(set.Placement.NodeAffinity, spec.NodeTerm{Match: []spec.LabelRule{rule}})
	}
	if node := c.Host.nodeName(); node != "" {
		admit(spec.LabelRule{Key: spec.LabelHostname, Operator: "In", Values: []string{node}})
	}
	key := spec.UnitNodeLabel(c.Namespace, c.Set.Metadata.Name)
	admit(spec.LabelRule{Key: key, Operator: "Exists"})

	c.warn(c.whole, "the set is pinned to this node, because its program, users and configuration files do not move with it. "+
		"After you have copied them to another node, run: supctl node label NODE %s=true", key)
}

// setting returns the value of a key at the top of supd's configuration, or "".
func (h Host) setting(key string) (value string) {
	for _, file := range append([]string{"/etc/supd/supd.yaml"}, h.glob("/etc/supd/supd.d/*.yaml")...) {
		value = cmp.Or(h.fact(file, key+`:[ \t]*["']?([^\s"'#]+)`), value)
	}
	return value
}

func (h Host) identityFile() string {
	return cmp.Or(h.setting("data_dir"), "/var/lib/supd") + "/node.json"
}

// isNode also works for a user who cannot read the file.
func (h Host) isNode() bool { return h.stat(h.identityFile()) != nil }

// nodeName returns the name that supd's configuration gives this node.
func (h Host) nodeName() string {
	hostName := strings.ToLower(h.fact("/proc/sys/kernel/hostname", `([^.\n]+)`))
	return cmp.Or(h.setting("name"), h.fact(h.identityFile(), `.*"name":\s*"([\w-]+)`), hostName) // the host may have been renamed
}
