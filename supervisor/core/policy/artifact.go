package policy

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// AllowsDownload reports whether a node may request a URL for one of the namespace's artifacts.
func (r Rules) AllowsDownload(u *url.URL) bool {
	return r.Privileged || (!mayClimb(u.Path) && slices.ContainsFunc(r.ArtifactSources, func(prefix string) bool {
		p, err := url.Parse(prefix)
		return err == nil && origin(u) == origin(p) && strings.HasPrefix(u.EscapedPath()+"/", strings.TrimSuffix(p.EscapedPath(), "/")+"/")
	}))
}

// origin returns a URL's scheme, host and port in a form that can be compared.
func origin(u *url.URL) [3]string {
	return [3]string{u.Scheme, strings.ToLower(u.Hostname()), cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])}
}

// mayClimb reports whether a server could resolve a decoded path to a parent directory. Some servers treat a backslash as
// a slash, ignore what follows a semicolon, or decode twice.
func mayClimb(path string) bool {
	lower := strings.ToLower(path)
	return slices.ContainsFunc([]string{"/..", `\`, "%2e", "%2f", "%5c", "%25"}, func(s string) bool { return strings.Contains(lower, s) })
}

// artifacts checks the URLs that supd itself requests for a set.
func (c *checker) artifacts(artifacts []spec.Artifact) {
	for i, a := range artifacts {
		c.at, c.what = fmt.Sprintf("spec.artifacts[%d]", i), "artifact "+a.Name
		if u, err := url.Parse(a.URL); err != nil || !c.AllowsDownload(u) {
			withoutQuery, _, _ := strings.Cut(a.URL, "?")
			c.bad("url", "is downloaded from "+withoutQuery, Allows("artifactSources", c.ArtifactSources...))
		}
	}
}

// admitDownloads keeps a limited account from adding URLs where no rules apply, which is possible only in a cluster that is
// not restricted. The URLs in the set's history may stay.
func admitDownloads(v *state.View, c *state.PutSet, by Author) error {
	if by != Limited || v.Rules(c.Namespace, true) != nil {
		return nil
	}
	has := map[string]bool{}
	for rev := range v.Revisions(c.Namespace, c.Name) {
		for _, a := range rev.Template.Artifacts {
			has[a.URL] = true
		}
	}
	for _, a := range c.Template.Artifacts {
		if !has[a.URL] {
			return notAllowed("statefulset %s cannot download artifact %s, because namespace %s has no artifactSources rule. "+
				"A cluster admin must either apply the set or add the URL's prefix to that rule (supctl explain namespace.spec)",
				c.Name, a.Name, c.Namespace)
		}
	}
	return nil
}
