package resolve

import (
	"fmt"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/core/closed"
	"supd/supervisor/core/policy"
	"supd/supervisor/spec"
)

// ServiceRequest is a request to store a valid service.
type ServiceRequest struct {
	// Entry holds the PutService with the definition as written.
	Entry state.Entry
	By    policy.Author
	// Closed is the service's closed form, if closed.Applies to it.
	Closed spec.ServiceSpec
	// Insists means that the definition has spec.AnnotationOpen.
	Insists bool
	// Obstacle is a reason against opening the service that the View does not show, or nil.
	Obstacle *spec.Error
}

// Service returns the command that stores a service, and warnings about differences from its definition. A NodePort or
// LoadBalancer service that cannot be opened is stored in its closed form, because earlier versions accept its manifest.
// A service that is already open is never closed that way, because that would cut off its clients.
func Service(v *state.View, req ServiceRequest) (_ *state.PutService, warnings []string, _ error) {
	cmd := *req.Entry.Cmd.(*state.PutService)
	if !closed.Applies(&cmd.Spec) {
		return &cmd, nil, req.refusalAsWritten(v, &cmd)
	}

	old := v.Service(cmd.Namespace, cmd.Name)
	isOpen := old != nil && old.Open != nil
	why := ""
	if !isOpen {
		why = req.whyNotTry(v, old)
	}
	if why == "" {
		opened, warnings, err := req.open(v, cmd)
		if err == nil || isOpen {
			return opened, warnings, err
		}
		why = "opening it failed (" + err.Error() + ")"
	}

	warning := fmt.Sprintf("this %s service is only a DNS name, because %s. Clients must connect directly to the members' addresses and ports. "+
		"To open it, %s", cmd.Spec.Type, why, req.howToOpen(why))
	cmd.Spec, cmd.MayOpen = req.Closed, false
	return &cmd, []string{warning}, nil
}

// refusalAsWritten returns the refusal of a definition without a closed form, unless Apply will report it.
func (req ServiceRequest) refusalAsWritten(v *state.View, cmd *state.PutService) error {
	if req.Obstacle != nil {
		return req.Obstacle
	}
	if cmd.Spec.Type != spec.ServiceClusterIP || cmd.Spec.Address == "" || v.Cluster.Pool.IPv4 != "" {
		return nil
	}

	i := max(0, slices.IndexFunc(cmd.Spec.Ports, func(p spec.Port) bool { return p.TargetPort != p.Port }))
	p := cmd.Spec.Ports[i]
	problem := fmt.Sprintf("spec.ports[%d]: supd does not forward port %d to %d without an address pool. "+
		"Use the same number for both, or create a pool: supctl cluster address-pool RANGE", i, p.Port, p.TargetPort)
	e := spec.Errorf(spec.CodeInvalid, "invalid definition of service %s: %s", cmd.Name, problem)
	e.Reason, e.Details = spec.ReasonInvalidDefinition, []string{problem}
	return e
}

const storedClosed = "it is already stored that way"

// whyNotTry returns a clause that explains why a service that is not open should stay closed, or "". old may be nil.
func (req ServiceRequest) whyNotTry(v *state.View, old *state.Service) string {
	switch {
	case !v.Supports(state.ServiceForwarding):
		return "a node runs a version of supd that cannot forward connections"
	case !v.CanForward():
		return "forwarding connections requires supd to run as root"
	case req.Insists:
		return ""
	}

	for n := range v.Nodes() {
		if !n.Root || n.NoMounts {
			return "supd runs without root or in an unprivileged container on a node, and may be unable to forward connections there"
		}
	}
	if old != nil && !old.Auto && !old.MayOpen {
		return storedClosed
	}
	return ""
}

func (req ServiceRequest) howToOpen(why string) string {
	annotate := fmt.Sprintf(`add the annotation %s: "true" and apply it again`, spec.AnnotationOpen)
	switch {
	case req.Insists:
		return "remove the cause and apply it again"
	case why == storedClosed:
		return annotate
	}
	return "remove the cause, " + annotate
}

// open fits the service's address to the cluster, and tries the result. A LoadBalancer gets no address without a pool, and
// any address if the one that it specifies is unavailable.
func (req ServiceRequest) open(v *state.View, cmd state.PutService) (_ *state.PutService, warnings []string, _ error) {
	if req.Obstacle != nil {
		return nil, nil, req.Obstacle
	}
	isBalancer := cmd.Spec.Type == spec.ServiceLoadBalancer
	if isBalancer && cmd.Spec.Address != "" && v.Cluster.Pool.IPv4 == "" {
		cmd.Spec.Address = ""
		warnings = append(warnings, "this LoadBalancer service gets only node ports, because the cluster has no address pool. "+
			"To give it an address, run supctl cluster address-pool RANGE and apply it again")
	}

	refusal, err := req.try(v, &cmd)
	if isBalancer && refusal != nil && refusal.Reason == spec.ReasonAddressInUse {
		warnings = append(warnings, fmt.Sprintf("supd chooses the address of this LoadBalancer service, because %s is not a free address of the pool %s",
			cmd.Spec.Address, v.Cluster.Pool.IPv4))
		cmd.Spec.Address = spec.AddressAuto
		refusal, err = req.try(v, &cmd)
	}
	if refusal != nil {
		return nil, nil, refusal
	}
	return &cmd, warnings, err
}

// try returns why Apply would refuse a command, or the error of the namespace's rules.
func (req ServiceRequest) try(v *state.View, cmd *state.PutService) (refusal *spec.Error, err error) {
	e := req.Entry
	e.Cmd = cmd
	if err := policy.Admit(v, &e, req.By); err != nil {
		return nil, err
	}
	_, res := v.Apply(v.Index+1, e)
	return res.Err, nil
}

// CheckFixedPorts refuses a set whose members could start on no node, because they would listen on a service's node port.
// The error's Details name that service.
func CheckFixedPorts(v *state.View, in *spec.StatefulSet, t spec.Template) error {
	if in.Spec.Network.Mode != spec.NetworkNode {
		return nil
	}
	for _, p := range t.Ports() {
		if s := v.ServiceOnNodePort(p.Port); s != nil {
			e := spec.Errorf(spec.CodeRefused, "statefulset %s cannot use port %d on its nodes' addresses: it is a node port of %s. "+
				"Specify another port, or 0 to let supd choose one", in.Metadata.Name, p.Port, s.NameFrom(in.Metadata.Namespace))
			e.Reason, e.Details = spec.ReasonPortInUse, []string{s.Meta.Key()}
			return e
		}
	}
	return nil
}
