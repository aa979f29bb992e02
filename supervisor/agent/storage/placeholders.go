package storage

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"time"

	"supd/supervisor/agent/render"
	"supd/supervisor/spec"
)

// A file outside the member's directories is mounted. Where the host has no file at that path, the keeper creates an
// empty placeholder to mount on. It is removed when the last member that has used it leaves the node.

// placeholderTimeout bounds the removal of all placeholders of one member.
const placeholderTimeout = 2 * time.Second

// notePlaceholders records where the member's files are mounted. It runs before the member starts.
func (mb *Member) notePlaceholders(r *render.Rendering, known []string) error {
	var added []string
	if t := mb.part.Template; !slices.ContainsFunc(t.Execs(), func(e spec.Exec) bool { return e.Runtime() != spec.PulledImage }) {
		return nil // all mount points are in layers
	}
	for _, m := range slices.Concat(r.Views()...) {
		if m.IfPossible || slices.Contains(r.Hiding, m) || slices.Contains(known, m.Target) || slices.Contains(added, m.Target) {
			continue
		}
		if source, err := os.Lstat(m.Source); err != nil || !source.IsDir() { // a rendered file is not written yet
			added = append(added, m.Target)
		}
	}
	if len(added) == 0 {
		return nil
	}
	mb.placeholders.RLock()
	defer mb.placeholders.RUnlock()
	return mb.Save(func(m *SavedState) { m.Placeholders = append(m.Placeholders, added...) })
}

// removePlaceholders removes the paths that no other member on this node uses. A failure is only logged, because it must
// not hold up a deletion.
func (mb *Member) removePlaceholders(ctx context.Context, paths []string) {
	if len(paths) == 0 {
		return
	}
	mb.placeholders.Lock()
	defer mb.placeholders.Unlock()

	// After an error, it is as if no other member had a saved state.
	others, _ := filepath.Glob(filepath.Join(render.RunDir(mb.opts.DataDir), "*", "*", filepath.Base(mb.savedFile())))
	for _, file := range others {
		var m SavedState
		if b, err := os.ReadFile(file); err != nil || json.Unmarshal(b, &m) != nil {
			continue // if that member runs, its mount protects the placeholder
		}
		if paths = slices.DeleteFunc(paths, func(p string) bool { return slices.Contains(m.Placeholders, p) }); len(paths) == 0 {
			return
		}
	}

	ctx, cancel := context.WithTimeout(ctx, placeholderTimeout)
	defer cancel()
	for _, path := range paths {
		if err := mb.opts.Keeper.RemovePlaceholder(ctx, path); err != nil { // supd's unit may not write there
			mb.opts.Logger.Warn("failed to remove a member's empty placeholder file from the host", "member", mb.part.Key.String(), "err", err)
		}
	}
}
