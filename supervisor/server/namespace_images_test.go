package server_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
)

func TestRulesRefusePulledImages(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	node := *g.n.View().Node("node-1")
	node.Root = true
	g.n.Do(&state.RegisterNode{Node: node})
	g.taken(g.apply(g.admin, shop("")))

	pulled := app(`images = "Pull"`, `image = "registry.invalid/app:1"`)
	g.refused(g.apply(g.team, pulled), "images = Pull is not available")
	g.refused(g.apply(g.admin, pulled), "images = Pull is not available")

	// A digest in the definition does not select an image either.
	digest := "sha256:" + strings.Repeat("a", 64)
	g.taken(g.apply(g.team, app("", "image = \"app\"\nimage_digest = \""+digest+"\"")))
	for revision := range g.n.View().Revisions("shop", "app") {
		if revision.Template.PullsImages() || revision.Template.Processes[0].ImageDigest != "" {
			t.Errorf("revision %d uses the digest from the definition", revision.Number)
		}
	}
}
