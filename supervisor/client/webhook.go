package client

import (
	"context"
	"net/http"
	"time"

	"supd/supervisor/spec"
)

// PutWebhook creates or updates a webhook.
func (c *Client) PutWebhook(ctx context.Context, w *spec.Webhook, o WriteOptions) (*spec.Webhook, Written, error) {
	path := Webhooks.ObjectPath(w.Metadata.Namespace, w.Metadata.Name)
	return writeObject[spec.Webhook](ctx, c, call{method: http.MethodPut, path: path, body: w, idempotent: true}, o)
}

// ListWebhooks returns the webhooks of a namespace, or of all if ns is empty. A daemon of an earlier release has none.
func (c *Client) ListWebhooks(ctx context.Context, ns string) ([]spec.Webhook, error) {
	webhooks, _, err := List[spec.Webhook](ctx, c, Webhooks, ReadOptions{Namespace: ns})
	if spec.CodeOf(err) == spec.CodeNotFound {
		return nil, nil
	}
	return webhooks, err
}

// TestWebhook makes the leader send a test message. It returns an error only if the receiver has not answered.
func (c *Client) TestWebhook(ctx context.Context, ns, name string) (answer WebhookAnswer, err error) {
	_, err = c.do(ctx, call{method: http.MethodPost, path: Webhooks.ObjectPath(ns, name) + "/test", longer: 15 * time.Second}, &answer)
	return answer, err
}
