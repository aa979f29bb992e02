package client

import (
	"context"
	"strconv"
)

// Verbs of an Action.
const (
	ActionRestart  = "restart"  // a set or a member
	ActionUndo     = "undo"     // a set
	ActionScale    = "scale"    // a set
	ActionPause    = "pause"    // a set
	ActionResume   = "resume"   // a set
	ActionDelete   = "delete"   // a member
	ActionDrain    = "drain"    // a node
	ActionCordon   = "cordon"   // a node
	ActionUncordon = "uncordon" // a node
)

// Action is a write that can be previewed with PlanAction.
type Action struct {
	Verb string
	// Replicas and AcceptUnhealthy are for ActionScale.
	Replicas        int
	AcceptUnhealthy []string
	// ToRevision is for ActionUndo. 0 means the previous revision.
	ToRevision uint64
}

// PlanAction returns what an action on a set, member or node would cause, or the error that it would fail with. It
// changes nothing and requires only the viewer role. The Preview has no Object.
func (c *Client) PlanAction(ctx context.Context, r Resource, ns, name string, a Action) (*Preview, error) {
	q := WriteOptions{AcceptUnhealthy: a.AcceptUnhealthy}.query()
	q.Set("action", a.Verb)
	if a.Verb == ActionScale {
		q.Set("replicas", strconv.Itoa(a.Replicas))
	}
	if a.ToRevision != 0 {
		q.Set("toRevision", strconv.FormatUint(a.ToRevision, 10))
	}
	out, err := getJSON[Preview](ctx, c, r.ObjectPath(ns, name)+"/plan", q)
	return &out, err
}
