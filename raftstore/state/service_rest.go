package state

import (
	"maps"
	"slices"
	"time"
)

// ServiceRest is how long the address and the node ports that a service has freed are withheld from other namespaces.
// Clients have them in their configuration, so it leaves time to open the service again.
const ServiceRest = time.Hour

// maxResting bounds the records of one namespace, which could otherwise withhold the whole pool despite its quota.
const maxResting = 16

// Resting records the address or the node ports that a service has freed.
type Resting struct {
	Namespace string    `json:"namespace"`
	Service   string    `json:"service"`
	Address   string    `json:"address,omitempty"`
	NodePorts []int     `json:"nodePorts,omitempty"`
	At        time.Time `json:"at"`
}

// Until is the time at which the rest ends.
func (r Resting) Until() time.Time { return r.At.Add(ServiceRest) }

// RestingAddress returns the newest record of an address if its rest has not ended at now. Otherwise it returns nil.
func (v *View) RestingAddress(ip string, now time.Time) *Resting {
	return v.newestResting(now, func(r Resting) bool { return ip != "" && r.Address == ip })
}

// RestingNodePort is RestingAddress for a node port.
func (v *View) RestingNodePort(port int, now time.Time) *Resting {
	return v.newestResting(now, func(r Resting) bool { return slices.Contains(r.NodePorts, port) })
}

func (v *View) newestResting(now time.Time, matches func(Resting) bool) *Resting {
	for _, r := range slices.Backward(v.Cluster.Resting) {
		if now.Before(r.Until()) && matches(r) {
			return &r
		}
	}
	return nil
}

// mayAssign returns the conditions, in order of preference, under which supd chooses an address or a node port for s.
// Each takes the record of the rest, which is nil if there is none.
func mayAssign(s *Service) []func(*Resting) bool {
	inNamespace := func(r *Resting) bool { return r == nil || r.Namespace == s.Meta.Namespace }
	unusedOrOwn := func(r *Resting) bool { return r == nil || (inNamespace(r) && r.Service == s.Meta.Name) }
	return []func(*Resting) bool{unusedOrOwn, inNamespace}
}

// restFreedOpenings records what the services of the View before the entry have freed, whichever command caused that.
func (t *tx) restFreedOpenings(before *View) {
	if t.openServices == before.openServices || !t.Supports(RestingOpenings) {
		return
	}

	for s := range before.OpenServices("") {
		freed := Resting{Namespace: s.Meta.Namespace, Service: s.Meta.Name, At: t.now}
		if t.ServiceAt(s.Open.Address) == nil {
			freed.Address = s.Open.Address
		}
		for _, port := range slices.Sorted(maps.Values(s.Open.NodePorts)) {
			if t.ServiceOnNodePort(port) == nil {
				freed.NodePorts = append(freed.NodePorts, port)
			}
		}
		if freed.Address != "" || len(freed.NodePorts) > 0 {
			t.addResting(freed)
		}
	}
}

// addResting appends a record, and drops those that have expired or exceed their namespace's limit.
func (t *tx) addResting(freed Resting) {
	kept, inNamespace := []Resting{freed}, 1
	for _, r := range slices.Backward(t.Cluster.Resting) {
		if r.Namespace == freed.Namespace {
			inNamespace++
		}
		isSurplus := r.Namespace == freed.Namespace && inNamespace > maxResting
		if t.now.Before(r.Until()) && !isSurplus {
			kept = append(kept, r)
		}
	}
	slices.Reverse(kept)
	t.Cluster.Resting = kept
}
