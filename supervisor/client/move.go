package client

import (
	"context"
	"net/http"
	"time"
)

// copyCheckTime is how long the daemon may need to ask the nodes about a move, before it responds.
const copyCheckTime = 10 * time.Second

// MoveMember begins to move a member and its volumes to another node. The result is Unchanged if that move is already in
// progress.
func (c *Client) MoveMember(ctx context.Context, ns, name string, req MoveRequest, o WriteOptions) (*MovePlan, Written, error) {
	return writeObject[MovePlan](ctx, c, call{method: http.MethodPost, path: Members.ObjectPath(ns, name) + "/move", body: req, longer: copyCheckTime}, o)
}

// RebuildMember restarts a member with empty volumes, and keeps the previous ones. The result is Unchanged if that rebuild
// is already in progress.
func (c *Client) RebuildMember(ctx context.Context, ns, name string, req RebuildRequest, o WriteOptions) (*MovePlan, Written, error) {
	return writeObject[MovePlan](ctx, c, call{method: http.MethodPost, path: Members.ObjectPath(ns, name) + "/rebuild", body: req, longer: copyCheckTime}, o)
}

// CancelMove cancels a member's move or rebuild. The member stays on its current node with its volumes.
func (c *Client) CancelMove(ctx context.Context, ns, name string, o WriteOptions) (*MovePlan, Written, error) {
	return writeObject[MovePlan](ctx, c, call{method: http.MethodPost, path: Members.ObjectPath(ns, name) + "/cancel-move"}, o)
}

// DrainMove is Drain, except that members with volumes move to other nodes, one at a time. Repeating it retries the moves
// that were cancelled.
func (c *Client) DrainMove(ctx context.Context, node string, limits MoveLimits, o WriteOptions) (*DrainPlan, Written, error) {
	path := Nodes.ObjectPath("", node) + "/drain-move"
	k := call{method: http.MethodPost, path: path, body: limits, idempotent: true, longer: copyCheckTime}
	return writeObject[DrainPlan](ctx, c, k, o)
}

// MoveVolume begins to move a retained volume, and its member's other retained volumes on that node, to another node. The
// result is Unchanged if that move is already in progress.
func (c *Client) MoveVolume(ctx context.Context, ns, name string, req MoveRequest, o WriteOptions) (*MovePlan, Written, error) {
	return writeObject[MovePlan](ctx, c, call{method: http.MethodPost, path: Volumes.ObjectPath(ns, name) + "/move", body: req, longer: copyCheckTime}, o)
}

// CancelVolumeMove cancels a move that MoveVolume or a drain has begun. The volumes stay on their node.
func (c *Client) CancelVolumeMove(ctx context.Context, ns, name string, o WriteOptions) (*MovePlan, Written, error) {
	return writeObject[MovePlan](ctx, c, call{method: http.MethodPost, path: Volumes.ObjectPath(ns, name) + "/cancel-move"}, o)
}
