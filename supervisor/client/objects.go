package client

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// ReadOptions filter and configure a read.
type ReadOptions struct {
	// Namespace selects one namespace. Empty means all namespaces.
	Namespace string
	// Selector is a label selector ("app=web,tier!=cache").
	Selector string
	// For selects the events of one object, such as "member/web-0".
	For string
	// Set selects the events of a set, its members and its volumes.
	Set string
	// Since and Until select events in an inclusive time range. A zero value leaves that end open.
	Since, Until time.Time
	// Consistent reads on the leader after a barrier.
	Consistent bool
	// Usage queries the nodes for disk usage (volumes only).
	Usage bool
	// Failover fills in status.failover (lists of sets only).
	Failover bool
	// MinIndex makes a watch start at this index or later.
	MinIndex uint64
}

// WriteOptions apply to every write.
type WriteOptions struct {
	// IfVersion makes the write conditional on the object's resourceVersion. 0 means unconditional.
	IfVersion uint64
	// Reason is recorded in the event.
	Reason string
	// DryRun returns the result without changing anything.
	DryRun bool
	// AcceptUnhealthy names the members that a scale-down may treat as lost.
	AcceptUnhealthy []string
	// Confirm accepts the risks of a write. It has the Name of each Risk, which a dry run returns.
	Confirm []string
	// Offline keeps a preview from contacting a registry.
	Offline bool
}

func (o WriteOptions) query() url.Values {
	q := url.Values{}
	if len(o.Confirm) > 0 {
		q.Set("confirm", strings.Join(o.Confirm, ","))
	}
	if o.Offline {
		q.Set("offline", "1")
	}
	if o.Reason != "" {
		q.Set("reason", o.Reason)
	}
	if o.DryRun {
		q.Set("dryRun", "1")
	}
	if len(o.AcceptUnhealthy) > 0 {
		q.Set("acceptUnhealthy", strings.Join(o.AcceptUnhealthy, ","))
	}
	return q
}

func (o ReadOptions) query() url.Values {
	q := url.Values{}
	if o.Selector != "" {
		q.Set("labelSelector", o.Selector)
	}
	if o.For != "" {
		q.Set("for", o.For)
	}
	if o.Set != "" {
		q.Set("set", o.Set)
	}
	if !o.Since.IsZero() {
		q.Set("sinceTime", o.Since.Format(time.RFC3339Nano))
	}
	if !o.Until.IsZero() {
		q.Set("untilTime", o.Until.Format(time.RFC3339Nano))
	}
	if o.Consistent {
		q.Set("consistent", "1")
	}
	if o.Usage {
		q.Set("usage", "1")
	}
	if o.Failover {
		q.Set("failover", "1")
	}
	if o.MinIndex != 0 {
		q.Set("minIndex", strconv.FormatUint(o.MinIndex, 10))
	}
	return q
}

// ListRaw returns a collection as raw JSON, and the index at which it was read.
func (c *Client) ListRaw(ctx context.Context, r Resource, o ReadOptions) (json.RawMessage, uint64, error) {
	a, err := c.do(ctx, call{method: http.MethodGet, path: r.Path(o.Namespace), query: o.query()}, nil)
	return a.body, a.index(), err
}

// GetRaw returns one object as raw JSON, and the index at which it was read.
func (c *Client) GetRaw(ctx context.Context, r Resource, ns, name string, o ReadOptions) (json.RawMessage, uint64, error) {
	a, err := c.do(ctx, call{method: http.MethodGet, path: r.ObjectPath(ns, name), query: o.query()}, nil)
	return a.body, a.index(), err
}

// List reads a collection: List[spec.Member](ctx, c, Members, ...).
func List[T any](ctx context.Context, c *Client, r Resource, o ReadOptions) ([]T, uint64, error) {
	var l spec.List[T]
	a, err := c.do(ctx, call{method: http.MethodGet, path: r.Path(o.Namespace), query: o.query()}, &l)
	return l.Items, a.index(), err
}

// Get reads one object: Get[spec.Member](ctx, c, Members, ...).
func Get[T any](ctx context.Context, c *Client, r Resource, ns, name string, o ReadOptions) (*T, uint64, error) {
	var v T
	a, err := c.do(ctx, call{method: http.MethodGet, path: r.ObjectPath(ns, name), query: o.query()}, &v)
	if err != nil {
		return nil, a.index(), err
	}
	return &v, a.index(), nil
}

func (c *Client) write(ctx context.Context, k call, o WriteOptions, out any) (Written, error) {
	k.ifVersion = o.IfVersion
	more := k.query
	k.query = o.query()
	maps.Copy(k.query, more)
	a, err := c.do(ctx, k, out)
	if err != nil {
		return Written{}, err
	}
	if a.repeated && !o.DryRun && a.header.Get(HeaderResult) == Unchanged {
		a.header.Add(HeaderWarning, "the response to an earlier attempt was lost, so that attempt may already have made the change")
	}
	risks, err := api.RisksIn(a.header)
	return Written{
		Risks:     risks,
		Result:    a.header.Get(HeaderResult),
		Index:     a.index(),
		Warnings:  a.header.Values(HeaderWarning),
		Undo:      a.header.Get(HeaderUndo),
		UndoUntil: a.header.Get(HeaderUndoUntil),
	}, err
}

// writeObject sends a write and decodes the object in the response.
func writeObject[T any](ctx context.Context, c *Client, k call, o WriteOptions) (*T, Written, error) {
	var out T
	w, err := c.write(ctx, k, o, &out)
	return &out, w, err
}

// PutStatefulSet creates or updates a set and returns the result.
func (c *Client) PutStatefulSet(ctx context.Context, s *spec.StatefulSet, o WriteOptions) (*spec.StatefulSet, Written, error) {
	path := StatefulSets.ObjectPath(s.Metadata.Namespace, s.Metadata.Name)
	return writeObject[spec.StatefulSet](ctx, c, call{method: http.MethodPut, path: path, body: s, idempotent: true, longer: pinTimeOf(s)}, o)
}

// PutService creates or updates a service.
func (c *Client) PutService(ctx context.Context, s *spec.Service, o WriteOptions) (*spec.Service, Written, error) {
	path := Services.ObjectPath(s.Metadata.Namespace, s.Metadata.Name)
	return writeObject[spec.Service](ctx, c, call{method: http.MethodPut, path: path, body: s, idempotent: true}, o)
}

// PutProgram creates or updates a Program.
func (c *Client) PutProgram(ctx context.Context, p *spec.Program, o WriteOptions) (*spec.Program, Written, error) {
	path := Programs.ObjectPath(p.Metadata.Namespace, p.Metadata.Name)
	return writeObject[spec.Program](ctx, c, call{method: http.MethodPut, path: path, body: p, idempotent: true}, o)
}

// Preview returns what PutStatefulSet would cause, without changing anything.
func (c *Client) Preview(ctx context.Context, req PreviewRequest, o WriteOptions) (*Preview, error) {
	var out Preview
	m := req.StatefulSet.Metadata
	path := StatefulSets.ObjectPath(m.Namespace, m.Name) + "/plan"
	_, err := c.write(ctx, call{method: http.MethodPost, path: path, body: req, idempotent: true, readOnly: true, longer: pinTimeOf(req.StatefulSet)}, o, &out)
	return &out, err
}

// Delete deletes a set, member, service, Program or secret. A set's members stop in order and its volumes are retained. A
// member is stopped gracefully and recreated with the same identity.
func (c *Client) Delete(ctx context.Context, r Resource, ns, name string, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodDelete, path: r.ObjectPath(ns, name)}, o, nil)
}

// Scale changes only the replica count and returns the updated set.
func (c *Client) Scale(ctx context.Context, ns, name string, req ScaleRequest, o WriteOptions) (*spec.StatefulSet, Written, error) {
	path := StatefulSets.ObjectPath(ns, name) + "/scale"
	k := call{method: http.MethodPut, path: path, body: req, idempotent: req.CurrentReplicas == nil}
	return writeObject[spec.StatefulSet](ctx, c, k, o)
}

// RestartSet restarts a set's members in order, respecting maxUnavailable and mayStop.
func (c *Client) RestartSet(ctx context.Context, ns, name string, req RestartRequest, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: StatefulSets.ObjectPath(ns, name) + "/restart", body: req}, o, nil)
}

// ReloadSet makes a set's members reload in order, and retries a reload that has failed.
func (c *Client) ReloadSet(ctx context.Context, ns, name string, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: StatefulSets.ObjectPath(ns, name) + "/reload", idempotent: true}, o, nil)
}

// ReloadMember runs the onReload hook of a member's main process, and waits for it. The client must be connected to the member's node.
func (c *Client) ReloadMember(ctx context.Context, ns, name string) error {
	_, err := c.write(ctx, call{method: http.MethodPost, path: Members.ObjectPath(ns, name) + "/reload"}, WriteOptions{}, nil)
	return err
}

// RequestBackup runs one of a set's backups now. The run gets an ID that is greater than the returned index.
func (c *Client) RequestBackup(ctx context.Context, ns, set string, req BackupRequest, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: StatefulSets.ObjectPath(ns, set) + "/backup", body: req, idempotent: true}, o, nil)
}

// Rollout returns the progress of a set's rollout and its revisions.
func (c *Client) Rollout(ctx context.Context, ns, name string) (*Rollout, error) {
	out, err := getJSON[Rollout](ctx, c, StatefulSets.ObjectPath(ns, name)+"/rollout", nil)
	return &out, err
}

// Stop stops a set or a member, and keeps it stopped until Start.
func (c *Client) Stop(ctx context.Context, r Resource, ns, name string, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: r.ObjectPath(ns, name) + "/stop", idempotent: true}, o, nil)
}

// Start starts a stopped set or member. Members that were stopped individually do not start with their set.
func (c *Client) Start(ctx context.Context, r Resource, ns, name string, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: r.ObjectPath(ns, name) + "/start", idempotent: true}, o, nil)
}

// LabelSet sets and removes labels of a set.
func (c *Client) LabelSet(ctx context.Context, ns, name string, l Labels, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: StatefulSets.ObjectPath(ns, name) + "/labels", body: l, idempotent: true}, o, nil)
}

// PauseRollout keeps a set's members from being restarted until ResumeRollout is called.
func (c *Client) PauseRollout(ctx context.Context, ns, name string, o WriteOptions) (*Rollout, Written, error) {
	return c.rollout(ctx, ns, name, call{path: "/pause", idempotent: true}, o)
}

// ResumeRollout resumes a paused rollout.
func (c *Client) ResumeRollout(ctx context.Context, ns, name string, o WriteOptions) (*Rollout, Written, error) {
	return c.rollout(ctx, ns, name, call{path: "/resume", idempotent: true}, o)
}

// UndoRollout rolls back to an older revision. It is not retried automatically if the outcome is unknown, because a
// second undo without a revision number would roll back again.
func (c *Client) UndoRollout(ctx context.Context, ns, name string, req UndoRequest, o WriteOptions) (*Rollout, Written, error) {
	return c.rollout(ctx, ns, name, call{path: "/undo", body: req}, o)
}

func (c *Client) rollout(ctx context.Context, ns, name string, k call, o WriteOptions) (*Rollout, Written, error) {
	k.method, k.path = http.MethodPost, StatefulSets.ObjectPath(ns, name)+"/rollout"+k.path
	return writeObject[Rollout](ctx, c, k, o)
}

// RestartMember restarts one member, respecting maxUnavailable and mayStop.
func (c *Client) RestartMember(ctx context.Context, ns, name string, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: Members.ObjectPath(ns, name) + "/restart"}, o, nil)
}

// ConfirmMembers confirms that a program's own list of members matches its set, in place of leave hooks that have not succeeded.
func (c *Client) ConfirmMembers(ctx context.Context, ns, name string, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: StatefulSets.ObjectPath(ns, name) + "/confirm-members"}, o, nil)
}

// ReleaseVolume releases a retained volume, which moves its directory to the trash.
func (c *Client) ReleaseVolume(ctx context.Context, ns, name string, req ReleaseRequest, o WriteOptions) (*spec.Volume, Written, error) {
	return writeObject[spec.Volume](ctx, c, call{method: http.MethodPost, path: Volumes.ObjectPath(ns, name) + "/release", body: req}, o)
}

// UndoRelease restores a released volume while its directory is in the trash.
func (c *Client) UndoRelease(ctx context.Context, ns, name string, o WriteOptions) (*spec.Volume, Written, error) {
	return writeObject[spec.Volume](ctx, c, call{method: http.MethodPost, path: Volumes.ObjectPath(ns, name) + "/undo-release"}, o)
}

// AdoptVolume assigns a found directory to the member that it is named after.
func (c *Client) AdoptVolume(ctx context.Context, ns, name string, o WriteOptions) (*spec.Volume, Written, error) {
	return writeObject[spec.Volume](ctx, c, call{method: http.MethodPost, path: Volumes.ObjectPath(ns, name) + "/adopt"}, o)
}

// AbandonVolume abandons a volume on a node that is Lost or forgotten.
func (c *Client) AbandonVolume(ctx context.Context, ns, name string, req ConfirmRequest, o WriteOptions) (*spec.Volume, Written, error) {
	return writeObject[spec.Volume](ctx, c, call{method: http.MethodPost, path: Volumes.ObjectPath(ns, name) + "/abandon", body: req}, o)
}

// ForgetNode removes a node whose host is permanently gone.
func (c *Client) ForgetNode(ctx context.Context, node string, req ConfirmRequest, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: Nodes.ObjectPath("", node) + "/forget", body: req}, o, nil)
}

// UnforgetNode restores a forgotten node, by name or ID.
func (c *Client) UnforgetNode(ctx context.Context, node string, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: Nodes.ObjectPath("", node) + "/unforget", idempotent: true}, o, nil)
}

// Cordon keeps new members off a node.
func (c *Client) Cordon(ctx context.Context, node string, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: Nodes.ObjectPath("", node) + "/cordon", idempotent: true}, o, nil)
}

// Uncordon allows new members on a node again.
func (c *Client) Uncordon(ctx context.Context, node string, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: Nodes.ObjectPath("", node) + "/uncordon", idempotent: true}, o, nil)
}

// Drain stops a node's members, respecting the budget of each set. Uncordon ends the drain.
func (c *Client) Drain(ctx context.Context, node string, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: Nodes.ObjectPath("", node) + "/drain", idempotent: true}, o, nil)
}

// LabelNode sets and removes labels of a node.
func (c *Client) LabelNode(ctx context.Context, node string, l Labels, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: Nodes.ObjectPath("", node) + "/labels", body: l, idempotent: true}, o, nil)
}

// SetAddressPool reserves addresses in the hosts' network for members.
func (c *Client) SetAddressPool(ctx context.Context, pool spec.AddressPool, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPut, path: "/v1/cluster/address-pool", body: pool, idempotent: true}, o, nil)
}

// RemoveAddressPool removes an address pool that no member uses.
func (c *Client) RemoveAddressPool(ctx context.Context, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodDelete, path: "/v1/cluster/address-pool", idempotent: true}, o, nil)
}

// Freeze keeps the cluster from starting, stopping or placing anything until Unfreeze.
func (c *Client) Freeze(ctx context.Context, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: "/v1/cluster/freeze", idempotent: true}, o, nil)
}

// Unfreeze ends a Freeze.
func (c *Client) Unfreeze(ctx context.Context, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: "/v1/cluster/unfreeze", idempotent: true}, o, nil)
}

// TransferLeader transfers leadership to the named voter, or to any voter if node is empty.
func (c *Client) TransferLeader(ctx context.Context, node string, o WriteOptions) (Transferred, error) {
	var out Transferred
	_, err := c.write(ctx, call{method: http.MethodPost, path: "/v1/cluster/transfer-leader", body: TransferRequest{Node: node}}, o, &out)
	return out, err
}

// Explain describes why an object is in its current state.
func (c *Client) Explain(ctx context.Context, r Resource, ns, name string) (*Explanation, error) {
	out, err := getJSON[Explanation](ctx, c, r.ObjectPath(ns, name)+"/explain", nil)
	return &out, err
}

// Cluster returns the cluster's status as seen by the daemon.
func (c *Client) Cluster(ctx context.Context) (*spec.ClusterStatus, error) {
	out, err := getJSON[spec.ClusterStatus](ctx, c, "/v1/cluster", nil)
	return &out, err
}

// ServerVersion returns the daemon's version and node name.
func (c *Client) ServerVersion(ctx context.Context) (*Version, error) {
	out, err := getJSON[Version](ctx, c, "/v1/version", nil)
	return &out, err
}

// Goroutines returns the stacks of the daemon's goroutines. The format can change in any version.
func (c *Client) Goroutines(ctx context.Context) (string, error) {
	body, err := c.stream(ctx, "/v1/goroutines", nil)
	if err != nil {
		return "", err
	}
	defer body.Close()
	stacks, err := io.ReadAll(body)
	return string(stacks), err
}

// Ready returns nil if the daemon's /readyz check succeeds.
func (c *Client) Ready(ctx context.Context) error {
	_, err := c.do(ctx, call{method: http.MethodGet, path: "/readyz"}, nil)
	return err
}

// Deleted lists the deleted definitions of a namespace that can still be restored.
func (c *Client) Deleted(ctx context.Context, ns string) ([]Deleted, error) {
	out, err := getJSON[spec.List[Deleted]](ctx, c, "/v1/namespaces/"+seg(ns)+"/deleted", nil)
	return out.Items, err
}

// Undelete restores a deleted definition.
func (c *Client) Undelete(ctx context.Context, ns string, in UndeleteRequest, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: "/v1/namespaces/" + seg(ns) + "/undelete", body: in}, o, nil)
}
