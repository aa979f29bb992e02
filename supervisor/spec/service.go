package spec

import (
	"net/netip"
	"slices"
)

// Service gives a set's members a DNS name, and optionally an address and node ports that forward connections to them.
// The server fills in Status and ignores it on input.
type Service struct {
	// The API version. Must be supd/v1.
	APIVersion string `json:"apiVersion"`
	// The kind of object. Must be Service.
	Kind string `json:"kind"`
	// The object's name, namespace, labels and annotations.
	Metadata Meta `json:"metadata"`
	// The settings of the service.
	Spec ServiceSpec `json:"spec"`
	// Set by the server for a service that forwards connections.
	Status *ServiceStatus `json:"status,omitempty"`
}

// ServiceSpec selects members, and says how clients reach them. SelectSet, SelectMember and SelectRole are the only keys
// of Selector that have an effect.
type ServiceSpec struct {
	// If true, the service also leads to members that are not ready. Default: false.
	PublishNotReadyAddresses bool `json:"publishNotReadyAddresses,omitempty"`
	// The ports to forward, and to publish in SRV records. A service that forwards nothing defaults to the ports of the
	// set's processes.
	Ports []Port `json:"ports,omitempty"`
	// Specify {supd/set: NAME} for the ready members of that set, or {supd/member: NAME} for one member. Add
	// {supd/role: primary} or another role to select only the members with that role. The service of a set's serviceName
	// selects that set without a selector.
	Selector map[string]string `json:"selector,omitempty"`
	// An address from the cluster's address pool that forwards the service's TCP ports, or auto to let supd choose one.
	// The service's DNS name resolves to this address. Default: none.
	Address string `json:"address,omitempty"`
	// The IPv4 ranges of the clients that may connect to the address and the node ports, such as 10.0.0.0/16. Nodes and
	// members may always connect. To admit only those, specify ["cluster"].
	// Default: 10.0.0.0/8, 172.16.0.0/12 and 192.168.0.0/16.
	Allow []string `json:"allow,omitempty"`
	// The type of a Kubernetes Service. NodePort and LoadBalancer assign a node port to each TCP port that has none.
	// ClusterIP allows only nodes and members by default. If the cluster cannot forward connections, a service with a
	// type is only a DNS name. Default: none.
	Type string `json:"type,omitempty"`
}

// The keys of a Service's selector.
const (
	// SelectSet names a set. The service then leads to that set's ready members, as the set's governing service does.
	// Members do not get individual names under it.
	SelectSet = "supd/set"
	// SelectMember names one member, such as db-0. It takes the place of SelectSet, so that a node of an earlier version
	// answers with no address instead of those of the whole set.
	SelectMember = "supd/member"
	// SelectRole limits the selection to the members with a role.
	SelectRole = "supd/role"
)

// AddressAuto is the ServiceSpec.Address with which supd chooses the address.
const AddressAuto = "auto"

// AllowCluster is the entry of ServiceSpec.Allow and Network.Allow that stands for nodes and members. Earlier versions
// skip an entry that is not a range, so they admit the same clients to a service.
const AllowCluster = "cluster"

// The values of ServiceSpec.Type.
const (
	ServiceClusterIP    = "ClusterIP"
	ServiceNodePort     = "NodePort"
	ServiceLoadBalancer = "LoadBalancer"
)

// AnnotationOpen set to "true" opens the ports of a Kubernetes Service that was stored as only a DNS name.
const AnnotationOpen = "supd/open"

// Node ports are assigned from this range. Accounts that are limited to namespaces cannot use any others.
const (
	FirstNodePort = 30000
	LastNodePort  = 32767
)

// Forwards reports whether the definition asks for an address or a node port.
func (s *ServiceSpec) Forwards() bool {
	return s.Address != "" || slices.ContainsFunc(s.Ports, s.HasNodePort)
}

// HasNodePort reports whether a port of the service specifies a node port, or is assigned one.
func (s *ServiceSpec) HasNodePort(p Port) bool {
	assigns := s.Type == ServiceNodePort || s.Type == ServiceLoadBalancer
	return p.IsTCP() && (p.NodePort != 0 || assigns)
}

// IsTCP reports whether the port's protocol is TCP, which is the default.
func (p Port) IsTCP() bool { return p.Protocol != ProtocolUDP }

// Clients returns the ranges that may connect in addition to nodes and members.
func (s *ServiceSpec) Clients() []netip.Prefix {
	allow := s.Allow
	if len(allow) == 0 && s.Type != ServiceClusterIP {
		allow = []string{"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"}
	}
	return clientsOf(allow, parseServiceClients)
}

// ServiceStatus shows where a service accepts connections, and where the cluster has decided to send them. A node that
// cannot forward them reports that as its own problem.
type ServiceStatus struct {
	// The address of the service, if it has one.
	Address string `json:"address,omitempty"`
	// The node that holds the address.
	Node string `json:"node,omitempty"`
	// The forwarded ports, with the node ports that were assigned.
	Ports []Port `json:"ports,omitempty"`
	// The ranges of the clients that may connect in addition to nodes and members.
	Allow []string `json:"allow,omitempty"`
	// The names of the sets whose members the service selects.
	Sets []string `json:"sets,omitempty"`
	// The members that receive new connections.
	Targets []ServiceTarget `json:"targets,omitempty"`
	// Why the service refuses new connections, if it does.
	Refusal string `json:"refusal,omitempty"`
	// Set if the targets may be out of date, because the cluster has no leader or a target's node does not report.
	Unconfirmed *Unconfirmed `json:"unconfirmed,omitempty"`
}

// ServiceTarget is a member that receives a service's connections.
type ServiceTarget struct {
	// The name of the member.
	Member string `json:"member"`
	// The node that the member runs on.
	Node string `json:"node"`
	// The address of the member.
	IP string `json:"ip"`
}
