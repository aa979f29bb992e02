package ui

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/rogpeppe/go-internal/diff"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// revisionChange is the difference between a revision and the one before it.
type revisionChange struct {
	From, To uint64
	Lines    []string
}

// readDefinition returns a set's definition and the differences between its revisions, which are given newest first.
// The API has already hidden what the account may not see.
func (s *Server) readDefinition(ctx context.Context, set *set, revisions []revision) (definition []string, changes []revisionChange, err error) {
	text, err := json.MarshalIndent(set.Spec, "", "  ")
	if err != nil {
		return nil, nil, err
	}
	definition = strings.Split(string(text), "\n")
	if len(revisions) < 2 {
		return definition, nil, nil
	}

	o := client.ReadOptions{Namespace: set.Metadata.Namespace, Selector: "supd/set=" + set.Metadata.Name}
	stored, _, err := client.List[spec.Revision](ctx, s.opts.Client, client.Revisions, o)
	if err != nil {
		return definition, nil, err
	}
	templates := map[string][]byte{}
	for _, r := range stored {
		if text, err = json.MarshalIndent(r.Template, "", "  "); err != nil {
			return definition, nil, err
		}
		templates[r.Metadata.Name] = append(text, '\n')
	}

	for i, newer := range revisions[:len(revisions)-1] {
		older := revisions[i+1]
		if templates[older.Name] == nil || templates[newer.Name] == nil { // it was pruned between the two requests
			continue
		}
		change := revisionChange{From: older.Revision, To: newer.Revision}
		if _, hunks, differ := strings.Cut(string(diff.Diff("", templates[older.Name], "", templates[newer.Name])), "@@"); differ {
			change.Lines = strings.Split(strings.TrimSpace("@@"+hunks), "\n")
		}
		changes = append(changes, change)
	}
	return definition, changes, nil
}
