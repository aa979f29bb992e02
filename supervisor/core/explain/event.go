package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// Reasons of a member's events that also name its state after the event.
const (
	eventReady   = "Ready"
	eventRemoved = "Removed"
)

// Other reasons of a member's events.
const (
	eventStarted      = "Start"
	eventRestartAsked = "RestartAsked"
)

// Event returns the API object for e.
func Event(e *state.Event) spec.Event {
	out := spec.Event{
		APIVersion: spec.APIVersion, Kind: spec.KindEvent,
		Metadata: spec.Meta{
			Namespace: e.Namespace, Name: fmt.Sprintf("event-%d", e.Seq), ResourceVersion: e.Index,
			CreatedAt: timePtr(e.At),
		},
		At:      e.At.UTC(),
		Object:  e.Object,
		Type:    "Normal",
		Reason:  e.Reason,
		Message: spec.HintsIn(e.Namespace, e.Message),
		Who:     e.Who,
		Set:     setOfEvent(e),
	}
	if e.Warning {
		out.Type = "Warning"
	}

	switch kind, name, _ := strings.Cut(e.Object, "/"); kind {
	case api.RefMember:
		out.State, out.Cause = memberStateAfter(e)
		out.Node = e.Facts.Node
	case api.RefNode:
		out.Node = name
		if e.Reason == spec.NodeReady || e.Reason == spec.NodeSuspect || e.Reason == spec.NodeLost {
			out.State = e.Reason
		}
	}
	return out
}

// setOfEvent returns the set that an event's object is or belongs to, or "".
func setOfEvent(e *state.Event) string {
	switch kind, name, _ := strings.Cut(e.Object, "/"); kind {
	case api.RefSet:
		return name
	case api.RefMember:
		set, _, _ := spec.SplitMember(name)
		return set
	}
	return ""
}

func memberStateAfter(e *state.Event) (is, cause string) {
	switch e.Reason {
	case eventReady, spec.ReasonNotReady, eventRemoved:
		return e.Reason, ""
	case "Reserved":
		return spec.MemberPending, ""
	case eventStarted, spec.ReasonHeld:
		return spec.MemberStarting, ""
	case state.TakenOver:
		return spec.MemberStopped, e.Reason
	}
	return e.Facts.State, e.Facts.Cause
}

// Starts lists m's starts, newest first. The current one is listed even if its events have been dropped.
func Starts(v *state.View, m *state.Member) []api.Start {
	out, object := []api.Start{}, "member/"+m.Name()
	for e := range v.EventsOf(m.Namespace) {
		if e.Object != object {
			continue
		}
		if len(out) > 0 {
			noteInStart(&out[len(out)-1], e)
		}
		if f := e.Facts; f.Epoch != 0 {
			out = append(out, api.Start{Epoch: f.Epoch, Node: f.Node, Revision: spec.RevisionName(m.Set, f.Revision), At: timePtr(e.At)})
		}
	}
	if m.Epoch != 0 && (len(out) == 0 || out[len(out)-1].Epoch != m.Epoch) {
		out = append(out, presentStart(m))
	}

	slices.Reverse(out)
	for i := 1; i < len(out); i++ { // a start with no reported end had ended by the next start
		out[i].EndedAt = cmp.Or(out[i].EndedAt, out[i-1].At)
	}
	return out
}

func presentStart(m *state.Member) api.Start {
	s := api.Start{Epoch: m.Epoch, Node: m.Node, Revision: spec.RevisionName(m.Set, m.Revision)}
	if m.Seen.Epoch == m.Epoch {
		s.At, s.Restarts = timePtr(m.Seen.StartedAt), m.Seen.Restarts
	}
	if m.Down() {
		s.EndedAt, s.Ended = timePtr(m.UnreadySince), string(m.Why)
	}
	return s
}

// noteInStart updates the start s from a later event of the member.
func noteInStart(s *api.Start, e *state.Event) {
	if s.EndedAt != nil {
		return
	}
	s.Restarts = cmp.Or(e.Facts.Restarts, s.Restarts)
	switch is, cause := memberStateAfter(e); is {
	case spec.MemberStopping:
		s.Ended = cmp.Or(s.Ended, cause)
	case spec.MemberStopped, eventRemoved:
		s.EndedAt, s.Ended = timePtr(e.At), cmp.Or(s.Ended, cause, is)
	}
}
