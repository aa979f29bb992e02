package server

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// Caller is the identity and permissions of a request's sender.
type Caller struct {
	// Who names the caller and its address in events and logs: "unix:root@n1", "account:ci@10.0.0.5", "node:n1@10.0.0.7".
	Who string
	// Role is "" for a caller that may only read health and metrics.
	Role spec.Role
	// Namespaces limits the caller. Empty means all namespaces.
	Namespaces []string
	// Node and NodeID are set if the caller is a node. A node is trusted when it names the user of a forwarded
	// request.
	Node, NodeID string
	// Account is the caller's account, if any. Its open requests end when the account is revoked.
	Account string
	// peer is the node at the other end of the connection, if any.
	peer string
	// worker is the worker on which the request was made, if any.
	worker string
	// local is true for root and the daemon's own user on the socket.
	local bool
	// expired is the message for a node whose certificate has expired, or "".
	expired string
	// unregistered is true for a node that is not in the View yet (see openToUnregistered).
	unregistered bool
	// unknown explains why the caller has no role.
	unknown string
}

// callerKey holds the Caller of a request.
type callerKey struct{}

// WithCaller sets the caller of requests that neither a socket nor a certificate identifies.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// callerOf returns the caller that admit identified.
func callerOf(r *http.Request) Caller {
	c, _ := r.Context().Value(callerKey{}).(Caller)
	return c
}

// who names the caller for events and logs.
func who(r *http.Request) string { return callerOf(r).Who }

// scope is the part of the cluster that a route exposes.
type scope int

const (
	inNamespace scope = iota // the namespace of its path
	filtered                 // shows each caller only its own namespaces
	clusterWide              // the whole cluster: needs a role for all namespaces
	unscoped                 // reveals nothing about any namespace
)

// scopeOf returns the scope of a route.
func scopeOf(rt Route) scope {
	switch {
	case rt.Pattern == movePath, rt.Pattern == moveVolumePath, rt.Pattern == cancelVolumeMovePath:
		return clusterWide
	case strings.HasPrefix(rt.Pattern, webhookPath) && rt.Method != http.MethodGet: // a webhook reports on all namespaces
		return clusterWide
	case strings.Contains(rt.Pattern, "{ns}"):
		return inNamespace
	case rt.Pattern == "/v1/problems", rt.Pattern == "/v1/stats", rt.Pattern == "/v1/metrics", rt.Pattern == "/v1/prometheus/targets":
		return filtered
	case rt.Pattern == "/v1/version", rt.Pattern == "/v1/whoami", rt.Pattern == client.CAPath, rt.Pattern == openAPIPath:
		return unscoped
	case rt.Pattern == client.ApplyPath: // admitItems checks each object
		return filtered
	case rt.Method == http.MethodGet && strings.HasPrefix(rt.Pattern, "/v1/namespaces"):
		return filtered
	}
	if slices.ContainsFunc(kinds(), func(k kind) bool { return k.resource.Namespaced() && rt.Pattern == "/v1/"+string(k.resource) }) {
		return filtered
	}
	return clusterWide
}

// Role returns the minimum role for the route. Open and NodeOnly routes need none.
func (rt Route) Role() spec.Role {
	switch rt.Pattern {
	case "/v1/metrics", "/v1/prometheus/targets", "/v1/version", "/v1/whoami", client.CAPath, openAPIPath:
		return spec.RoleMetrics
	}
	switch rt.Access {
	case Read:
		return spec.RoleViewer
	case Write, Enter:
		return spec.RoleOperator
	case Admin:
		return spec.RoleAdmin
	case Open, NodeOnly:
	}
	return ""
}

// mayUse decides whether a caller may use a route. ns is the namespace in the path, if any.
func mayUse(c Caller, rt Route, ns string) *spec.Error {
	switch {
	case rt.Access == Open:
		return nil
	case c.expired != "" && rt.Pattern != renewalPath:
		return unauthenticated("%s", c.expired)
	case c.worker != "" && c.local && rt.Access == Enter: // for its own members and keeper only, because other nodes reject it
		return nil
	case c.worker != "" && !workerMay(c, rt):
		return forbidden("%s %s is not allowed from node %s, because that node is a worker and only runs members. "+
			"Use a node that is not a worker (supctl get nodes)",
			rt.Method, rt.Pattern, c.worker)
	case rt.Access == NodeOnly:
		switch {
		case c.unregistered && !openToUnregistered(rt.Pattern):
			return notRegistered(c.Node)
		case c.Node != "":
			return nil
		case c.Role == "":
			return unauthenticated("%s is an internal route that requires a node certificate", rt.Pattern)
		}
		return forbidden("%s is an internal route that requires a node certificate, and %s did not present one", rt.Pattern, c.Who)
	case c.Node != "" && c.Role == "":
		return forbidden("%s authenticated with a node certificate, which does not allow %s %s", c.Who, rt.Method, rt.Pattern)
	case c.Role == "" && c.unknown != "":
		return unauthenticated("%s", c.unknown)
	case c.Role == "":
		return unauthenticated("no credentials provided. " +
			"Over TCP, specify an account token (SUPCTL_TOKEN or --token-file) or certificate (--cert and --key). " +
			"On a node, you can use the Unix socket instead. To create an account, run: supctl auth create")
	case !c.Role.Includes(rt.Role()):
		return forbidden("%s has the %s role, but %s %s requires the %s role. Ask an admin for an account with that role (supctl auth create NAME --role %s)",
			c.Who, c.Role, rt.Method, rt.Pattern, rt.Role(), rt.Role())
	case len(c.Namespaces) == 0:
		return nil
	}

	// The role is sufficient, but the account is limited to namespaces.
	switch scopeOf(rt) {
	case inNamespace:
		if !slices.Contains(c.Namespaces, ns) {
			return forbidden("%s is limited to %s and cannot access namespace %s", c.Who, namespaceList(c.Namespaces), ns)
		}
	case clusterWide:
		return forbidden("%s is limited to %s, but %s %s is cluster-wide and requires an account with access to all namespaces",
			c.Who, namespaceList(c.Namespaces), rt.Method, rt.Pattern)
	case filtered, unscoped:
	}
	return nil
}

// openToUnregistered reports whether a node may use the route while it is not in this View, which may lag behind the
// cluster's.
func openToUnregistered(pattern string) bool {
	switch pattern {
	case renewalPath, internalPath + "register", internalPath + "heartbeat", internalPath + "seed", internalPath + "admission":
		return true
	}
	return false
}

// notRegistered is the error that makes an unregistered node try again.
func notRegistered(node string) *spec.Error {
	return withReason(spec.CodeNoLeader, api.ReasonNoLeader, "node %s is not registered in the cluster yet. Try again", node)
}

func namespaceList(namespaces []string) string {
	if len(namespaces) == 1 {
		return "namespace " + namespaces[0]
	}
	return "namespaces " + strings.Join(namespaces, ", ")
}

func unauthenticated(format string, args ...any) *spec.Error {
	return refused(api.ReasonUnauthenticated, format, args...)
}

func forbidden(format string, args ...any) *spec.Error {
	return refused(spec.ReasonForbidden, format, args...)
}
