package preview

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// Placeholders finds the optional keys of a Secret document that members run without, while files on the nodes provide
// the rest of the secret. The document's values for those keys are unlikely to be real.
type Placeholders struct {
	// Candidates are the document's keys that the cluster lacks and that existing sets use only optionally.
	Candidates []string

	required []string            // keys
	paths    map[string][]string // the files that may provide each key in use
}

// PlaceholdersOf prepares the search among the keys of a document for the secret ns/name.
func PlaceholdersOf(v *state.View, ns, name string, keys []string) Placeholders {
	p := Placeholders{paths: map[string][]string{}}
	for _, use := range usesOfSecret(v, ns, name) {
		if !slices.Contains(keys, use.Key) {
			continue
		}
		for _, path := range overridePaths(v, use.set, use.SecretUse) {
			p.paths[use.Key] = xslices.AppendNew(p.paths[use.Key], path)
		}
		if !use.Source.Optional {
			p.required = xslices.AppendNew(p.required, use.Key)
		}
	}

	stored := v.SecretValues(ns, spec.SecretRef{Name: name})
	p.Candidates = xslices.Filter(keys, func(key string) bool {
		_, isStored := stored[key]
		return !isStored && len(p.paths[key]) > 0 && !slices.Contains(p.required, key)
	})
	return p
}

// Paths returns the files to look for on the nodes.
func (p Placeholders) Paths() (all []string) {
	for _, paths := range p.paths {
		all = append(all, paths...)
	}
	slices.Sort(all)
	return all
}

// Confirmed returns the candidates that are missing on a node whose files provide all required keys.
func (p Placeholders) Confirmed(found map[string]Findings) []string {
	return xslices.Filter(p.Candidates, func(candidate string) bool {
		for _, node := range found {
			lacks := func(key string) bool {
				return !slices.ContainsFunc(p.paths[key], func(path string) bool { return slices.Contains(node.Overriding, path) })
			}
			if len(node.Overriding) > 0 && lacks(candidate) && !slices.ContainsFunc(p.required, lacks) {
				return true
			}
		}
		return false
	})
}
