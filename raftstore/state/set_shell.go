package state

import (
	"slices"

	"supd/supervisor/spec"
)

// Shells records which shell serves as sh in the containers of a member.
type Shells struct {
	// Definition is a digest of the scripts for which the shells were chosen.
	Definition string `json:"definition,omitempty"`
	// ByContainer has a value of shell.Shell for each process and init step that emulates an image.
	ByContainer map[string]string `json:"byContainer,omitempty"`
}

// Recorded reports whether s holds a choice.
func (s Shells) Recorded() bool { return s.Definition != "" }

// recordShells gives a member's set the shells that the member has just reported for the first time.
func (t *tx) recordShells(old, m *Member) {
	reported := m.Seen.Shells
	if !reported.Recorded() || same(reported, old.Seen.Shells) {
		return
	}
	if set := t.Set(m.Namespace, m.Set); set != nil && !same(reported, set.Shells) {
		s := *set
		s.Shells = reported
		t.noteSet(&s)
	}
}

// inheritedShells returns the shells of the deleted set whose retained volumes a new set takes over.
func (t *tx) inheritedShells(ns, name string) Shells {
	if previous := t.predecessor(ns, name); previous != nil {
		for vol := range t.SetVolumes(ns, name) {
			if vol.Phase == spec.VolumeRetained {
				return previous.Shells
			}
		}
	}
	return Shells{}
}

// ShellIsUnknown reports whether the containers of a set have run under an earlier version, and may have had bash. A
// member whose node cannot tell either gets bash, which runs most scripts of both shells.
func (v *View) ShellIsUnknown(s *Set) bool {
	if !s.Formed || s.Shells.Recorded() {
		return false
	}
	ran := v.Revision(s.Meta.Namespace, s.Meta.Name, s.Current)
	isEmulated := func(e spec.Exec) bool { return e.Runtime() == spec.EmulatedImage }
	if ran == nil || !slices.ContainsFunc(ran.Template.Execs(), isEmulated) || v.wasCreatedAfterAlwaysBash(s) {
		return false
	}

	// No set has a record while a node runs an earlier version. Of those versions, only 0.3.0 always uses bash.
	least, _, _ := v.Level()
	return least.Supports(ShellRecords) || least.Fields == FieldsWithFailover
}

// wasCreatedAfterAlwaysBash reports whether the set is known to be newer than release 0.3.0, so that its scripts have chosen
// its shell. A set does not record its release, but only later releases create a service with MayOpen.
func (v *View) wasCreatedAfterAlwaysBash(s *Set) bool {
	for service := range v.Services(s.Meta.Namespace) {
		created := service.Meta.CreatedAt
		isAsCreated := service.Meta.Generation == 1
		if service.MayOpen && isAsCreated && created != nil && s.Meta.CreatedAt != nil && !created.After(*s.Meta.CreatedAt) {
			return true
		}
	}
	return false
}
