package ui

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// name is something that can be searched for.
type name struct {
	Link link
	Kind string
}

const maxSuggestions = 20

// names returns the names that contain text.
func (c *snapshot) names(text string) (out []name) {
	for _, s := range c.Sets {
		out = append(out, name{s.Link, "set"})
		for _, m := range s.Members {
			out = append(out, name{m.Link, "member"})
		}
	}
	for _, n := range c.Nodes {
		if n.Link.Href != "" {
			out = append(out, name{n.Link, "node"})
		}
	}
	return slices.DeleteFunc(out, func(n name) bool { return !strings.Contains(strings.ToLower(n.Link.Text), strings.ToLower(text)) })
}

// findPage lists the names that contain a text, or redirects if there is a single or exact match.
func (*Server) findPage(_ context.Context, c *snapshot, q url.Values) page {
	text := strings.TrimSpace(q.Get("name"))
	found := c.names(text)
	exact := slices.DeleteFunc(slices.Clone(found), func(n name) bool { return n.Link.Text != text })
	p := page{parts: []string{"found"}, data: map[string]any{"Text": text, "Names": found}}
	if len(exact) == 1 {
		found = exact
	}
	if len(found) == 1 {
		p.redirect = found[0].Link.Href
	}
	return p
}

func (s *Server) serveNames(w http.ResponseWriter, r *http.Request) {
	names := s.source.recent(r.Context()).names(r.URL.Query().Get("name"))
	s.respond(w, http.StatusOK, "names", names[:min(len(names), maxSuggestions)])
}
