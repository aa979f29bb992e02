package storage

import (
	"io/fs"
	"maps"
	"path"
	"slices"
)

// This file decides how a directory that was filled from one image follows another image.

// seedFile describes a file, directory or symbolic link.
type seedFile struct {
	Mode fs.FileMode `json:"mode"`
	UID  uint32      `json:"uid,omitempty"`
	GID  uint32      `json:"gid,omitempty"`
	Size int64       `json:"size,omitempty"`
	// Content is the hash of a file or the target of a link.
	Content string `json:"content,omitempty"`
	Binary  bool   `json:"binary,omitempty"`
}

// seedTree has the entries of a directory by their relative paths, and the directory itself as ".".
type seedTree map[string]seedFile

// agrees reports whether two trees have the same content at a path, or both lack it. Entry points often change owners and modes.
func (t seedTree) agrees(other seedTree, name string) bool {
	a, inOurs := t[name]
	b, inOther := other[name]
	return inOurs == inOther && a.Mode.Type() == b.Mode.Type() && a.Size == b.Size && a.Content == b.Content
}

// seedPlan lists the changes to a directory. The removals come first.
type seedPlan struct {
	// remove has children before their parents.
	remove []string
	// put are taken from the new image, each with everything below it.
	put []string
	// inUse is a file which shows that the directory holds a database, or "". The plan must then not be applied, because the
	// files of a database depend on each other.
	inUse string
}

func (p seedPlan) isEmpty() bool { return len(p.remove) == 0 && len(p.put) == 0 }

// planSeed replaces the files that the member has not changed. seeded is what an earlier image supplied, next is what the
// new image has, and present is the directory now.
func planSeed(seeded, next, present seedTree) (plan seedPlan) {
	all := seedTree{}
	maps.Copy(all, seeded)
	maps.Copy(all, next)

	for _, name := range slices.Sorted(maps.Keys(all)) {
		old, wasSeeded := seeded[name]
		wanted, isWanted := next[name]
		untouched := present.agrees(seeded, name)

		changedBinary := !untouched && !present.agrees(next, name) && (old.Binary || present[name].Binary)
		hasJournal := old.Binary && present[name+"-wal"].Size+present[name+"-journal"].Size > 0 // SQLite changes the file itself later
		if plan.inUse == "" && (changedBinary || hasJournal) {
			plan.inUse = name
		}

		sameInBothImages := wasSeeded == isWanted && (old == wanted || (old.Mode.IsDir() && wanted.Mode.IsDir()))
		if !untouched || sameInBothImages {
			continue
		}
		if wasSeeded && (!isWanted || old.Mode.IsDir() || wanted.Mode.IsDir()) {
			plan.remove = append(plan.remove, name)
		}
		if isWanted && (name == "." || present[path.Dir(name)].Mode.IsDir()) {
			plan.put = append(plan.put, name)
		}
	}

	slices.Reverse(plan.remove)
	return plan
}
