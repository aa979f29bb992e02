package server

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
)

// omitPlaceholders removes the keys from an applied Secret that preview.Placeholders identifies. Versions that did not
// store Secrets accepted any values in them, and applying the same manifest again must not change what members receive.
func (s *Server) omitPlaceholders(ctx context.Context, v *state.View, p *put) {
	ns, name := p.meta.Namespace, p.meta.Name
	placeholders := preview.PlaceholdersOf(v, ns, name, slices.Sorted(maps.Keys(p.Secret.Data)))
	if len(placeholders.Candidates) == 0 {
		return
	}

	found, _ := s.askMissingFiles(ctx, v, client.Paths{Overrides: placeholders.Paths()}) // a node that does not respond counts as having no files
	for _, key := range placeholders.Confirmed(found) {
		delete(p.Secret.Data, key)
		command := spec.WithNamespace("supctl secret update "+name+" --from-file "+key+"=FILE", ns)
		warn(p, fmt.Sprintf("the optional key %s of secret %s is not stored, because its value may be a placeholder. "+
			"Members read this secret from files on their nodes, which do not have that key. To store the key, run: %s", key, name, command))
	}
}
