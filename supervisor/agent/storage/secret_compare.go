package storage

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"

	"supd/supervisor/agent/render"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// FetchedSecrets holds values of the cluster in memory, by "NAME/KEY", so that each is fetched only once.
type FetchedSecrets map[string]api.SecretValue

// CompareSecrets compares the node's own files with the secrets that they override. It returns the first few results,
// with the differences first, and the values to pass to the next call.
func (mb *Member) CompareSecrets(ctx context.Context, fetched FetchedSecrets) ([]spec.SecretComparison, FetchedSecrets, error) {
	v, ns := mb.opts.Views.View(), mb.part.Key.Namespace
	uses := mb.part.Template.SecretUses(ns)
	overridden := map[string]bool{}
	for _, use := range uses {
		if _, onNode := mb.renderer.NodeSecret(use.Source); onNode && v.Secret(ns, use.Name) != nil {
			overridden[use.Name] = true
		}
	}
	uses = xslices.Filter(uses, func(use spec.SecretUse) bool { return overridden[use.Name] })

	want := stamps{}
	for _, use := range uses {
		maps.Copy(want, mb.clusterStamps(v, use))
	}
	if !maps.EqualFunc(want, fetched, func(stamp string, value api.SecretValue) bool { return stamp == value.Stamp }) {
		var err error
		if fetched, err = mb.fetchSecrets(ctx, slices.Sorted(maps.Keys(want))); err != nil {
			return nil, nil, err
		}
	}

	var results []spec.SecretComparison
	for _, use := range uses {
		files, err := mb.renderer.NodeValues(use)
		if err != nil {
			return nil, fetched, err
		}
		clusterKeys := slices.Sorted(maps.Keys(v.SecretValues(ns, use.SecretRef)))
		results = append(results, compareUse(use, files, clusterKeys, fetched)...)
	}

	order := []spec.ComparisonResult{spec.ValueDiffers, spec.ValueOnlyInCluster, spec.ValueSame}
	slices.SortFunc(results, func(a, b spec.SecretComparison) int {
		byResult := cmp.Compare(slices.Index(order, a.Result), slices.Index(order, b.Result))
		return cmp.Or(byResult, cmp.Compare(a.Secret, b.Secret), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Path, b.Path))
	})
	results = slices.Compact(results)
	return results[:min(len(results), maxOverrides)], fetched, nil
}

// compareUse compares what a member receives from the node's files with what it would receive from the cluster.
func compareUse(use spec.SecretUse, files map[string]render.NodeValue, clusterKeys []string, cluster FetchedSecrets) (results []spec.SecretComparison) {
	for _, key := range slices.Sorted(maps.Keys(files)) {
		stored, isStored := cluster[use.Name+"/"+key]
		ours, theirs := files[key].Content, stored.Value
		if use.Source.Variable {
			ours, theirs = spec.VariableValue(ours), spec.VariableValue(theirs)
		}

		result := spec.ValueDiffers
		if isStored && bytes.Equal(ours, theirs) {
			result = spec.ValueSame
		}
		results = append(results, spec.SecretComparison{Secret: use.Name, Key: key, Path: files[key].Path, Result: result})
	}

	required := use.Key != "" && !use.Source.Optional
	for _, key := range clusterKeys {
		if _, onNode := files[key]; !onNode && !required {
			results = append(results, spec.SecretComparison{Secret: use.Name, Key: key, Result: spec.ValueOnlyInCluster})
		}
	}
	return results
}
