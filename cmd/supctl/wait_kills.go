package main

import (
	"context"
	"fmt"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// showKills warns of each member that was killed at its stop timeout during the wait. Such a member may have lost data, although
// the change has succeeded. Only the events still show the kill, because the member has since been started again or removed.
func (r *waitReport) showKills(ctx context.Context) {
	options, hasMembers := eventsAbout(r.object)
	if r.progress == nil || r.since == 0 || !hasMembers {
		return
	}

	lookup, cancel := context.WithTimeout(context.WithoutCancel(ctx), causeTimeout)
	defer cancel()
	events, _, err := client.List[spec.Event](lookup, r.client, client.Events, options)
	if err != nil {
		if r.isDone { // otherwise the wait reports its own failure, which usually has the same cause
			r.progress.printLine(fmt.Sprintf("warning: cannot check whether a member was killed at its stop timeout: %v. Run: %s",
				err, spec.WithNamespace("supctl events", r.object.Namespace)))
		}
		return
	}

	for _, e := range events {
		isKill := e.State == spec.MemberStopped && e.Cause == spec.ReasonStopTimeout
		isElsewhere := r.object.Kind == client.RefNode && e.Node != r.object.Name
		if isKill && !isElsewhere && e.Metadata.ResourceVersion > r.since {
			r.progress.printLine(describeKill(e))
		}
	}
}

// eventsAbout selects the events that include those of an object's members. It reports false for an object without members.
func eventsAbout(object client.Ref) (_ client.ReadOptions, hasMembers bool) {
	switch object.Kind {
	case client.RefNode:
		return client.ReadOptions{}, true
	case client.RefSet, client.RefMember: // a member's stop can make its set restart another member
		return client.ReadOptions{Namespace: object.Namespace, Set: setOfRef(object).Name}, true
	}
	return client.ReadOptions{}, false
}

func describeKill(e spec.Event) string {
	return fmt.Sprintf("warning: %s did not stop within its stop timeout and was killed, so it may have lost unsaved data. "+
		"To give it more time, raise stop.timeout. For details, run: %s", e.Object, spec.WithNamespace("supctl events --for "+e.Object, e.Metadata.Namespace))
}
