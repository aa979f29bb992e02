package explain

import (
	"fmt"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/sys/xslices"
)

// The problems in this file affect members that appear healthy but would be harmed by their next start.

const (
	reasonDataAtRisk  = "DataAtRisk"
	reasonOutsidePool = "OutsidePool"
)

// addDataAtRisk lists a set that an earlier release started with its data outside its volumes.
func (t *setTracer) addDataAtRisk() {
	r := t.View.Revision(t.ref.Namespace, t.ref.Name, t.set.Revision)
	if r == nil || t.ready == 0 || len(t.set.Spec.Volumes) == 0 {
		return
	}
	if risk := builtin.DataAtRisk(&t.set.Spec, r.Template); risk != "" {
		t.entry(t.ref, reasonDataAtRisk, func(p *problem) {
			p.Severity = api.SeverityError
			p.Title = t.ref.Name + " will lose its data at the next restart"
			p.Message = risk
			p.Next = "export the data, apply a corrected definition, then import the data again"
			p.offer(t.command("describe statefulset " + t.ref.Name))
		})
	}
}

// addOutsidePool lists the members whose addresses come from a pool setting that was lost in a recovery.
func (t *setTracer) addOutsidePool() {
	if t.View.Cluster.Recovered == "" {
		return
	}
	for _, m := range t.View.SetMembers(t.ref.Namespace, t.ref.Name) {
		if m.Desired != state.DesiredRun || !t.View.OutsidePool(m) {
			continue
		}
		p := t.entry(t.ref, reasonOutsidePool, func(p *problem) {
			p.Severity, p.verb = api.SeverityError, verb{"has an address outside the pool", "have addresses outside the pool"}
			p.Message = fmt.Sprintf("%s has the address %s, which is outside the address pool. "+
				"The change that set or enlarged the address pool was lost when the cluster was recovered", m.Name(), m.IP)
			p.Next = "configure the address pool again and apply your latest definitions before you unfreeze the cluster. " +
				"Otherwise, the members will get different addresses"
			p.offer("supctl cluster address-pool RANGE")
		})
		p.subjects = xslices.AppendNew(p.subjects, m.Name())
	}
}
