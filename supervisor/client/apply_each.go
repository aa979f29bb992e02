package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"supd/supervisor/spec"
)

// applyEach implements Apply with the single-object routes: a dry run of each item, then the writes. A dry run does not
// see the sets that precede it in the request.
func (c *Client) applyEach(ctx context.Context, req ApplyRequest, o WriteOptions) ([]Applied, error) {
	out := make([]Applied, len(req.Items))
	fail := func(i int, err error) ([]Applied, error) {
		e, _ := errors.AsType[*spec.Error](err)
		out[i] = Applied{Error: e}
		return out, err
	}

	versions := make([]uint64, len(req.Items))
	for i, it := range req.Items {
		tried, version, err := c.checkItem(ctx, req, it, o)
		if err != nil {
			return fail(i, err)
		}
		versions[i] = version
		if o.DryRun {
			out[i] = tried
		}
	}
	if o.DryRun {
		return out, nil
	}

	for i, it := range req.Items {
		var err error
		o.IfVersion = versions[i]
		if out[i], err = c.putItem(ctx, it, o); err != nil {
			return fail(i, err)
		}
	}
	return out, nil
}

// checkItem dry-runs an item and returns the resourceVersion that its write must be conditional on. Older daemons need
// this because they ignore the resourceVersion in a definition.
func (c *Client) checkItem(ctx context.Context, req ApplyRequest, it ApplyItem, o WriteOptions) (Applied, uint64, error) {
	_, _, m := it.Object()
	switch {
	case m == nil:
		return Applied{}, 0, spec.Errorf(spec.CodeInvalid, "each item must contain exactly one definition")
	case it.IfVersion == nil:
	case *it.IfVersion == 0:
		return Applied{}, 0, spec.Errorf(spec.CodeRefused, "cannot apply %s in create-only mode. "+
			"This mode requires a newer supd on all nodes, and all objects must fit in one request", m.Name)
	default:
		o.IfVersion = *it.IfVersion
	}

	tried, err := c.tryItem(ctx, req, it, o)
	if err != nil || o.IfVersion != 0 || tried.Result != Configured {
		return tried, o.IfVersion, err
	}
	stored, err := tried.meta()
	if err == nil && m.ReadFrom(stored) {
		o.IfVersion = m.ResourceVersion
		tried, err = c.tryItem(ctx, req, it, o)
	}
	return tried, o.IfVersion, err
}

func (c *Client) tryItem(ctx context.Context, req ApplyRequest, it ApplyItem, o WriteOptions) (Applied, error) {
	o.DryRun = true
	if it.StatefulSet == nil {
		return c.putItem(ctx, it, o)
	}
	p, err := c.Preview(ctx, req.PreviewOf(it.StatefulSet), o)
	if err != nil {
		return Applied{}, err
	}
	object, err := json.Marshal(p.Object)
	return Applied{Result: p.Result, Object: object, Plan: p, Warnings: p.Warnings, Risks: p.Risks}, err
}

func (c *Client) putItem(ctx context.Context, it ApplyItem, o WriteOptions) (Applied, error) {
	object, r, m := it.Object()
	var stored json.RawMessage
	w, err := c.write(ctx, call{method: http.MethodPut, path: r.ObjectPath(m.Namespace, m.Name), body: object, idempotent: true, longer: pinTimeOf(it.StatefulSet)}, o, &stored)
	return Applied{Result: w.Result, Index: w.Index, Object: stored, Warnings: w.Warnings, Risks: w.Risks}, err
}

// PreviewOf returns a preview request for a set that includes the Programs and namespace rules of req.
func (req ApplyRequest) PreviewOf(set *spec.StatefulSet) PreviewRequest {
	out := PreviewRequest{StatefulSet: set}
	for _, it := range req.Items {
		if p := it.Program; p != nil && p.Metadata.Namespace == set.Metadata.Namespace {
			out.Programs = append(out.Programs, p)
		}
		if n := it.Namespace; n != nil && n.Metadata.Name == set.Metadata.Namespace {
			out.Namespace = n
		}
	}
	return out
}
