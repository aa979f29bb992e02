package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"time"

	"supd/supervisor/spec"
)

// RestoreRequest restores a snapshot file. Confirm must be the cluster ID.
type RestoreRequest struct {
	File    []byte `json:"file"`
	Confirm string `json:"confirm"`
}

// Restored describes the result of a restore.
type Restored struct {
	// Index and Time identify the snapshot.
	Index       uint64    `json:"index"`
	Time        time.Time `json:"time"`
	Incarnation string    `json:"incarnation"`
	Epoch       uint64    `json:"epoch"`
	// Changes describes each set whose desired state changed.
	Changes []string `json:"changes"`
	// Missed describes the directories in the snapshot that no longer exist, and the effect on their sets.
	Missed  []string `json:"missed,omitempty"`
	Message string   `json:"message"`
	// Before is the file, on node BeforeNode, with the state from before the restore.
	Before     string `json:"before,omitempty"`
	BeforeNode string `json:"beforeNode,omitempty"`
}

// snapshotTimeout bounds the transfer of a snapshot file.
const snapshotTimeout = time.Minute

// SaveSnapshot writes a snapshot of the leader's state to w. If stale is set, it uses the called daemon's own state.
func (c *Client) SaveSnapshot(ctx context.Context, w io.Writer, stale bool) error {
	ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()
	q := url.Values{}
	if !stale {
		q.Set("consistent", "1")
	}
	body, err := c.stream(ctx, "/v1/cluster/snapshot", q)
	if err != nil {
		return err
	}
	defer body.Close()
	if _, err := io.Copy(w, body); err != nil {
		return spec.Errorf(spec.CodeInternal, "the snapshot download is incomplete: %v", err)
	}
	return nil
}

// RestoreSnapshot restores a snapshot file. If dry is set, it only reports what would change.
func (c *Client) RestoreSnapshot(ctx context.Context, req RestoreRequest, dry bool, o WriteOptions) (Restored, error) {
	q := o.query()
	if dry {
		q.Set("dryRun", "1")
	}
	ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()
	// Do not retry if the outcome is unknown: a second restore would be rejected as stale.
	return doOnce[Restored](ctx, c, call{method: http.MethodPost, path: "/v1/cluster/restore", query: q, body: req})
}
