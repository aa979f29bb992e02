package policy

import (
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// pullRefusal explains why rules exclude images. Without user namespaces, an image's root is the host's root.
const pullRefusal = "images = Pull is not available in a namespace with rules, or to an account that is limited to namespaces, " +
	"because supd does not confine an image enough. Use images = Host, or ask an admin to make the namespace privileged"

// CheckPull refuses an author who may not make supd contact a registry, or store or run an image, in a namespace. limited is
// state.Set.Limited.
func CheckPull(v *state.View, ns string, by Author, limited bool) *spec.Error {
	r := Of(v, ns, by == Limited || limited)
	if (r == nil && by != Limited) || (r != nil && r.Privileged) {
		return nil
	}
	return notAllowed("namespace %s: %s", ns, pullRefusal)
}

func (c *checker) images(t spec.Template) {
	if t.PullsImages() {
		c.problems = append(c.problems, spec.Problem{Path: "spec.images", Message: pullRefusal})
	}
}
