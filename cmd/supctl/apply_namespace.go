package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"

	"supd/configs/definition"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func isNamespace(d definition.Definition) bool {
	_, ok := d.Object.(*spec.Namespace)
	return ok
}

// withoutNamespaces takes the namespaces out of the definitions if the caller may not change them, so that an operator can
// apply the same directory as an admin. It returns them as unchanged, and fails if one differs from the cluster's.
func (a *app) withoutNamespaces(
	ctx context.Context, c *client.Client, defs []definition.Definition,
) (unchanged []applied, rest []definition.Definition, _ error) {
	if !slices.ContainsFunc(defs, isNamespace) || a.createOnly || a.ifVersion != 0 {
		return nil, defs, nil
	}
	who, err := c.Whoami(ctx)
	if err != nil || (who.Role == spec.RoleAdmin && len(who.Namespaces) == 0) { // the write retries, and reports any error
		return nil, defs, nil
	}

	for _, d := range defs {
		want, ok := d.Object.(*spec.Namespace)
		if !ok {
			rest = append(rest, d)
			continue
		}
		one, err := unchangedNamespace(ctx, c, want)
		if err != nil {
			return nil, nil, err
		}
		if one == nil {
			e := spec.Errorf(spec.CodeRefused, "%s:%d: cannot create or change namespace %s as %s (%s). This requires the admin role in all namespaces. "+
				"Ask an admin to apply this definition, or leave it out", d.File, d.Line, want.Metadata.Name, who.Who, a.appliedSoFar())
			e.Reason = spec.ReasonForbidden
			return nil, nil, e
		}
		unchanged = append(unchanged, *one)
	}
	return unchanged, rest, nil
}

// unchangedNamespace returns the result of applying a namespace that is already as defined. It returns nil if the namespace
// differs or is not visible to the caller.
func unchangedNamespace(ctx context.Context, c *client.Client, want *spec.Namespace) (*applied, error) {
	raw, index, err := c.GetRaw(ctx, client.Namespaces, "", want.Metadata.Name, client.ReadOptions{Consistent: true})
	if e, ok := errors.AsType[*spec.Error](err); ok && (e.Code == spec.CodeNotFound || e.Reason == spec.ReasonForbidden) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var got spec.Namespace
	if err := decodeObject(raw, &got); err != nil || !sameNamespace(want, &got) {
		return nil, err
	}
	return &applied{word: "namespace", meta: want.Metadata, result: client.Written{Result: client.Unchanged, Index: index}, object: raw}, nil
}

// sameNamespace reports whether applying want to got would change nothing. A definition with empty rules differs from a
// namespace without rules, unless it is the export of that namespace.
func sameNamespace(want, got *spec.Namespace) bool {
	ruleless := func(n *spec.Namespace) bool {
		return n.Status != nil && (n.Status.Rules == spec.RulesNone || n.Status.Rules == spec.RulesDefault) && reflect.ValueOf(n.Spec).IsZero()
	}
	x, errX := json.Marshal(want.Spec)
	y, errY := json.Marshal(got.Spec)
	sameRules := errX == nil && errY == nil && bytes.Equal(x, y) && ruleless(want) == ruleless(got)
	sameLabels := maps.Equal(want.Metadata.Labels, got.Metadata.Labels)
	sameAnnotations := maps.Equal(want.Metadata.Annotations, got.Metadata.Annotations)
	return sameRules && sameLabels && sameAnnotations
}
