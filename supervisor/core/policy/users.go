package policy

import (
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// Users chooses the user for processes whose definition specifies none. A set keeps its current user even if the rules
// have changed, because that user owns its data.
type Users struct {
	// Default is the namespace's own user, or "" for the daemon's.
	Default string

	rules *Rules   // nil if all users are allowed
	has   []string // the users of the stored set
}

// UsersOf returns the Users of a definition.
func UsersOf(v *state.View, in *spec.StatefulSet, by Author) Users {
	var u Users
	m := in.Metadata
	if old := v.Set(m.Namespace, m.Name); old != nil {
		if rev := v.Revision(m.Namespace, m.Name, old.Revision); rev != nil {
			for _, e := range rev.Template.Execs() {
				u.has = append(u.has, e.User)
			}
		}
	}
	if r := Of(v, m.Namespace, isLimited(v, m, &in.Spec, by)); r != nil && !r.Privileged {
		u.rules = r
	}
	if own := spec.NamespaceUser(m.Namespace); !slices.Contains(u.has, "") && (u.rules != nil || slices.Contains(u.has, own)) {
		u.Default = own
	}
	return u
}

// BuiltIn makes a built-in Program run as the namespace's own user if its package's is not allowed, in place.
func (u Users) BuiltIn(p *spec.ProgramSpec) *spec.ProgramSpec {
	if u.Default == "" || slices.Contains(u.has, p.User) {
		return p
	}
	if slices.Contains(u.has, u.Default) || !u.rules.AllowsUser(p.User) {
		p.User = u.Default
		p.MountUsers = nil
		p.Capabilities = nil
	}
	return p
}

// ResolveOwnName replaces the name of the namespace's own user with its number, in place, because no host can resolve
// that name. It changes nothing if the name may refer to an account on the hosts.
func (u Users) ResolveOwnName(set *spec.StatefulSetSpec) {
	if u.rules == nil {
		return
	}
	name := spec.NamespaceUserName(u.rules.Namespace)
	if slices.Contains(u.has, name) || u.rules.AllowsUser(name) || u.rules.AllowsGroup(name) {
		return
	}

	resolve := func(ids ...*string) {
		for _, id := range ids {
			if *id == name {
				*id = u.rules.OwnUser()
			}
		}
	}

	for i := range set.Processes {
		resolve(&set.Processes[i].User, &set.Processes[i].Group)
	}
	for i := range set.Init {
		resolve(&set.Init[i].User, &set.Init[i].Group)
	}
	for i := range set.Volumes {
		ids := strings.Split(set.Volumes[i].Owner, ":")
		for j := range ids {
			resolve(&ids[j])
		}
		set.Volumes[i].Owner = strings.Join(ids, ":")
	}
}
