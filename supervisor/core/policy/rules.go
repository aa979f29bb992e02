// Package policy decides what the rules of a namespace allow. It is pure. The leader checks before a definition enters
// the log, and a node checks again before it starts a member. Apply never does, so a later version may check more.
package policy

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/spec"
)

// Rules are the rules of one namespace.
type Rules struct {
	Namespace string
	spec.NamespaceSpec
}

// OwnUser is the number of the namespace's own user and group.
func (r Rules) OwnUser() string { return spec.NamespaceUser(r.Namespace) }

// AllowsUser reports whether a definition may name a user. "" is the daemon's, which counts as root.
func (r Rules) AllowsUser(user string) bool { return r.allowsID(r.Users, cmp.Or(user, "root")) }

// AllowsGroup reports whether a definition may name a group.
func (r Rules) AllowsGroup(group string) bool { return r.allowsID(r.Groups, group) }

func (r Rules) allowsID(allowed []string, id string) bool {
	isRoot := func(id string) bool { return id == "root" || id == "0" }
	n, err := strconv.ParseUint(id, 10, 32)
	return id == r.OwnUser() || slices.ContainsFunc(allowed, func(a string) bool {
		first, last, isRange := spec.IDRange(a)
		inRange := isRange && err == nil && first <= n && n <= last
		return a == id || (isRoot(a) && isRoot(id)) || inRange
	})
}

func (r Rules) allowsCapability(name string) bool {
	allowed, _ := spec.Privileges{Capabilities: r.Capabilities}.CapabilityList()
	return slices.Contains(allowed, name)
}

// Secrets is the directory of the namespace's secrets on each node.
func (r Rules) Secrets() string { return path.Join(spec.SecretsRoot, r.Namespace) }

// allowsFile reports whether supd may read a file of the node for the namespace. A file directly in Secrets is not the
// namespace's: it is a key of a Secret that has the namespace's name, in the layout without namespaces.
func (r Rules) allowsFile(file string) bool {
	return Below(file, r.HostPaths...) || Below(path.Dir(path.Dir(path.Clean(file))), r.Secrets())
}

// Below reports whether an absolute path is one of dirs or is inside one. It does not follow symbolic links.
func Below(p string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool {
		return strings.HasPrefix(path.Clean(p)+"/", strings.TrimSuffix(path.Clean(dir), "/")+"/")
	})
}

// WhoChanges returns the last clause of a refusal: who can change the rules, and where to see them.
func (r Rules) WhoChanges() string {
	return fmt.Sprintf("a cluster admin can change the rules (supctl describe namespace %s)", r.Namespace)
}

// Allows describes what a rule allows, for a refusal.
func Allows(rule string, allowed ...string) string {
	if len(allowed) == 0 {
		return "the namespace's " + rule + " rule allows nothing"
	}
	return "the namespace's " + rule + " rule allows only " + strings.Join(allowed, ", ")
}
