package server

import (
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// workerRoutes are the routes between nodes that a worker may use: those about itself, its members or a volume that moves to
// it, and those that show what any viewer sees. A new route is closed to workers until it is listed.
var workerRoutes = []string{
	"certificate", "heartbeat", "report", "register", "gossip-keys", "admission",
	"leases", "trouble", "keeper", "usage", "probes", "stats", "copy", "copy-progress", "secret", "connections", "member-certificate",
	"image-blob",
}

// onWorker limits a caller whose request is made on a worker or forwarded by one.
func (c Caller) onWorker(node string) Caller {
	c.worker = node
	if c.Role.Includes(spec.RoleViewer) {
		c.Role = spec.RoleViewer
	}
	return c
}

// workerMay reports whether a route is open to a caller on a worker. Other nodes show it only what its own copy of the
// log holds anyway.
func workerMay(c Caller, rt Route) bool {
	switch {
	case rt.Access == NodeOnly:
		return slices.Contains(workerRoutes, strings.TrimPrefix(rt.Pattern, internalPath))
	case strings.HasSuffix(rt.Pattern, "/logs"):
		return c.peer == "" // only local requests, because a worker gets no logs from other nodes
	}
	return rt.Access == Read
}

// onHost appends the host to the name of a local user, unless it is already present: "unix:root@n1".
func onHost(who, node string) string {
	return strings.TrimSuffix(who, "@"+node) + "@" + node
}
