package explain

import (
	"cmp"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// memberStop returns the stop that applies to m in its API form, or nil. A stop in effect takes precedence over a
// pending one.
func memberStop(v *state.View, m *state.Member) *spec.Stopped {
	holding := v.HoldingStop(m)
	if holding == nil {
		return stopAsked(v.StopOf(m), true)
	}
	return stopAsked(holding, holding == m.Stopped && m.Ready())
}

// stopAsked returns a stop in its API form, or nil.
func stopAsked(stop *state.Stop, pending bool) *spec.Stopped {
	if stop == nil {
		return nil
	}
	return &spec.Stopped{Name: stop.Name, Pending: pending, Asked: askedOf(stop.Asked)}
}

// stoppedCondition returns the Progressing condition for a set that is incomplete only because an operator stopped it
// or some of its members. It reports false for any other set.
func (d *diagnosis) stoppedCondition() (spec.Condition, bool) {
	s, ns := d.set, d.set.Meta.Namespace
	switch {
	case s.Deleting:
	case s.Stopped != nil:
		out := condition(spec.ConditionProgressing, true, s.Stopped.Asked.Since)
		out.Reason, out.Summary = spec.ReasonStoppedByUser, "the set is stopped"+requested(s.Stopped.Asked)
		out.Message = out.Summary + startHint(ns, s.Stopped.Name)
		if len(d.running) > 0 {
			out.Reason, out.Summary = spec.ReasonStopping, "not stopped yet: "+strings.Join(d.running, ", ")
			out.Message = out.Summary + ". The set is being stopped" + requested(s.Stopped.Asked) + startHint(ns, s.Stopped.Name)
		}
		return out, true
	case len(d.stops) > 0 && d.available+len(d.stops) == d.wanted && len(slices.Concat(d.leaving, d.outdated, d.due, d.crashing)) == 0:
		out := condition(spec.ConditionProgressing, true, d.stops[0].Asked.Since)
		each := xslices.Map(d.stops, func(stop *state.Stop) string { return stop.Name + " is stopped" + requested(stop.Asked) })
		names := xslices.Map(d.stops, func(stop *state.Stop) string { return stop.Name })
		out.Reason, out.Message = spec.ReasonMembersStopped, strings.Join(each, ". ")+startHint(ns, names...)
		return out, true
	}
	return spec.Condition{}, false
}

// requested returns a parenthetical remark about who requested a stop or a pause, when and why.
func requested(f state.Request) string {
	return " (requested by " + cmp.Or(f.Who, "an unknown user") + " at " + FormatTime(f.Since) + state.Because(f.Why) + ")"
}

// startHint returns an extra sentence with the command that cancels the stop of a set or of members.
func startHint(ns string, names ...string) string {
	return ". To undo the stop, run: " + spec.WithNamespace("supctl start "+strings.Join(names, " "), ns)
}

// explainStop notes in x that an operator stopped the object. Unless the stop itself is waiting, it suggests a start.
func explainStop(x *api.Explanation, stop *state.Stop, ns string, waits bool) {
	x.Wanted, x.Since = "stopped"+requested(stop.Asked)+startHint(ns, stop.Name), timePtr(stop.Asked.Since)
	if !waits {
		advise(x, spec.ReasonStoppedByUser, map[string]string{"ns": ns, "member": stop.Name})
	}
}
