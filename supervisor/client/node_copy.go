package client

import (
	"context"
	"io"
	"net/http"

	"supd/supervisor/api"
)

// NodeCheckCopy asks the called node to check its part of a copy. It may take as long as a walk through the volumes.
func (c *Client) NodeCheckCopy(ctx context.Context, q api.CopyQuestion) (api.CopyCheck, error) {
	return doOnce[api.CopyCheck](ctx, c, call{method: http.MethodPost, path: "/v1/internal/copy-check", body: q, readOnly: true})
}

// NodeCopyProgress returns the passes that the called node is running.
func (c *Client) NodeCopyProgress(ctx context.Context) ([]api.CopyProgress, error) {
	return doOnce[[]api.CopyProgress](ctx, c, call{method: http.MethodGet, path: "/v1/internal/copy-progress"})
}

// NodeCopy opens the connection over which the called node sends a volume for a move. ctx limits only the opening.
func (c *Client) NodeCopy(ctx context.Context, req api.CopyRequest) (io.ReadWriteCloser, error) {
	return c.upgrade(ctx, call{method: http.MethodPost, path: "/v1/internal/copy", body: req, readOnly: true})
}
