package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"supd/supervisor/spec"
)

// The route that applies multiple objects, and its limits per request.
const (
	ApplyPath       = "/v1/apply"
	MaxApplyObjects = 5000
	MaxApplyBytes   = 16 << 20
	// ApplyTimeEach is added to the request's timeout for each object after the first.
	ApplyTimeEach = 100 * time.Millisecond
)

// ApplyRequest is the body of POST /v1/apply. Each item is checked as if those before it were stored.
type ApplyRequest struct {
	Items []ApplyItem `json:"items"`
	// Plan makes a dry run also return the steps that each set would cause.
	Plan bool `json:"plan,omitempty"`
}

// ApplyItem holds exactly one definition.
type ApplyItem struct {
	Namespace   *spec.Namespace   `json:"namespace,omitempty"`
	Program     *spec.Program     `json:"program,omitempty"`
	Secret      *spec.Secret      `json:"secret,omitempty"`
	Service     *spec.Service     `json:"service,omitempty"`
	StatefulSet *spec.StatefulSet `json:"statefulSet,omitempty"`
	Webhook     *spec.Webhook     `json:"webhook,omitempty"`
	// IfVersion is the resourceVersion that the stored object must have, or 0 if the object must not exist. It
	// overrides the one in the definition.
	IfVersion *uint64 `json:"ifVersion,omitempty"`
	// Restore says what the write of a StatefulSet does about its restore: Run, Replace or Abandon.
	Restore spec.RestoreAction `json:"restore,omitempty"`
}

// Object returns the definition with its resource and metadata. meta is nil unless the item holds exactly one.
func (it ApplyItem) Object() (object any, r Resource, meta *spec.Meta) {
	n := 0
	found := func(o any, resource Resource, m *spec.Meta) {
		object = o
		r = resource
		meta = m
		n++
	}

	if o := it.Namespace; o != nil {
		found(o, Namespaces, &o.Metadata)
	}
	if o := it.Program; o != nil {
		found(o, Programs, &o.Metadata)
	}
	if o := it.Secret; o != nil {
		found(o, Secrets, &o.Metadata)
	}
	if o := it.Service; o != nil {
		found(o, Services, &o.Metadata)
	}
	if o := it.StatefulSet; o != nil {
		found(o, StatefulSets, &o.Metadata)
	}
	if o := it.Webhook; o != nil {
		found(o, Webhooks, &o.Metadata)
	}

	if n != 1 {
		return nil, "", nil
	}
	return object, r, meta
}

// Applied is the outcome of one item. An item with neither Result nor Error was skipped because another item failed.
type Applied struct {
	Result   string          `json:"result,omitempty"`
	Index    uint64          `json:"index,omitempty"`
	Object   json.RawMessage `json:"object,omitempty"`
	Plan     *Preview        `json:"plan,omitempty"`
	Warnings []string        `json:"warnings,omitempty"`
	// Risks are those of a dry run, or those that the write has confirmed.
	Risks []Risk `json:"risks,omitempty"`
	// Notes name the addresses and node ports that a service opens or closes.
	Notes []string    `json:"notes,omitempty"`
	Error *spec.Error `json:"error,omitempty"`
}

// meta returns the metadata of Object. It is empty if the object was deleted immediately after the write.
func (a Applied) meta() (spec.Meta, error) {
	var o struct{ Metadata spec.Meta }
	if a.Object == nil {
		return o.Metadata, nil
	}
	err := decodeInto(answer{body: a.Object}, &o)
	return o.Metadata, err
}

// ApplyAnswer is the response to an ApplyRequest, with one entry per item. Error is the first error among the items.
type ApplyAnswer struct {
	Items []Applied   `json:"items"`
	Error *spec.Error `json:"error,omitempty"`
}

// Apply validates all objects and then creates or updates them. It returns an outcome for each item, even together with
// an error, unless the request failed as a whole. If the daemon lacks the route or the request exceeds its limits, the
// objects are applied one at a time.
func (c *Client) Apply(ctx context.Context, req ApplyRequest, o WriteOptions) ([]Applied, error) {
	out, err := c.applyAsGiven(ctx, req, o)
	if err == nil || !strings.Contains(err.Error(), refusedAnnotations) {
		return out, err
	}

	req.Items = slices.Clone(req.Items)
	for i, it := range req.Items {
		if it.Secret != nil {
			req.Items[i].Secret = new(*it.Secret)
			req.Items[i].Secret.Metadata.Annotations = nil
		}
	}
	return c.applyAsGiven(ctx, req, o)
}

// refusedAnnotations is the answer of a daemon before 0.6.0, whose own client removes those annotations.
const refusedAnnotations = "a secret cannot have labels or annotations"

func (c *Client) applyAsGiven(ctx context.Context, req ApplyRequest, o WriteOptions) ([]Applied, error) {
	// An empty request checks that the route exists and returns the index before our changes.
	k := call{method: http.MethodPost, path: ApplyPath, query: o.query(), body: ApplyRequest{}, idempotent: true, readOnly: true}
	before, err := c.do(ctx, k, nil)
	if before.status == http.StatusNotFound {
		return c.applyEach(ctx, req, o)
	}
	if err != nil {
		return nil, err
	}

	body, err := json.Marshal(req)
	if err != nil {
		return nil, spec.Errorf(spec.CodeInternal, "cannot encode the request: %v", err)
	}
	if len(req.Items) > MaxApplyObjects || len(body) > MaxApplyBytes {
		if c.opts.Warn != nil {
			c.opts.Warn(fmt.Sprintf("the objects will be validated and applied one at a time, "+
				"because a single request is limited to %d objects and %d MiB", MaxApplyObjects, MaxApplyBytes>>20))
		}
		return c.applyEach(ctx, req, o)
	}

	k.body = json.RawMessage(body)
	k.readOnly = o.DryRun
	k.longer = time.Duration(max(0, len(req.Items)-1)) * ApplyTimeEach
	for _, it := range req.Items {
		k.idempotent = k.idempotent && it.IfVersion == nil
		k.longer += pinTimeOf(it.StatefulSet)
	}

	a, err := c.do(ctx, k, nil)
	var out ApplyAnswer
	if json.Unmarshal(a.body, &out) != nil || len(out.Items) != len(req.Items) {
		if err == nil {
			err = spec.Errorf(spec.CodeInternal, "invalid response from the daemon: expected one result per object (%d in total). "+
				"Check what was applied with supctl get", len(req.Items))
		}
		return nil, err
	}
	if a.repeated {
		err = errors.Join(err, creditLostAttempt(out.Items, before.index()))
	}
	return out.Items, err
}

// creditLostAttempt corrects the results of a retried request. Anything that changed after index before is attributed to
// the attempt whose response was lost.
func creditLostAttempt(items []Applied, before uint64) error {
	for i := range items {
		switch m, err := items[i].meta(); {
		case err != nil:
			return err
		case items[i].Error != nil:
			items[i].Error.Reason = ReasonUnknown
			items[i].Error.Message += ". The response to an earlier attempt was lost, so all objects may already have been applied. Check with supctl get"
		case items[i].Result != Unchanged || m.ResourceVersion <= before:
		case m.Generation == 1:
			items[i].Result = Created
		default:
			items[i].Result = Configured
		}
	}
	return nil
}
