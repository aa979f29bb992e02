package storage

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"

	"supd/supervisor/agent/render"
	"supd/volumes"
)

// PrepareSession is Prepare for a session on a stopped member. It neither creates nor claims a volume, writes no
// rendered file into one, and keeps the contents of the scratch directories.
func (mb *Member) PrepareSession(ctx context.Context) (*render.Rendering, error) {
	if err := mb.renderer.CheckStart(); err != nil {
		return nil, err
	}
	owner, err := mb.renderer.MainAccount()
	if err != nil {
		return nil, err
	}

	dirs, err := mb.existingVolumes(ctx)
	if err != nil {
		return nil, err
	}

	if err := mb.makeDirs(owner); err != nil {
		return nil, err
	}
	if _, err := mb.copySecrets(ctx); err != nil { // a missing secret may belong to another process
		return nil, err
	}
	if err := mb.provideDBManager(ctx); err != nil {
		return nil, err
	}
	if mb.renderer.Paths, err = mb.choosePaths(dirs); err != nil {
		return nil, err
	}

	r, err := mb.renderer.Render(mb.part.Member.Epoch, dirs)
	if err != nil {
		return nil, err
	}
	if err := mb.renderer.CheckMountPoints(r); err != nil {
		return nil, err
	}

	for _, layer := range mb.renderer.LayersOfKind(render.SessionLayer) {
		if err := mb.discard(layer); err != nil {
			return nil, err
		}
	}
	if err := cmp.Or(mb.makeLayers(r), mb.writeRunDir(r)); err != nil {
		return nil, err
	}
	return r, mb.renderer.MakeNestedPoints(r)
}

// existingVolumes verifies that the member's directories are in place and usable, and returns them.
func (mb *Member) existingVolumes(ctx context.Context) (map[string]volumes.Dir, error) {
	dirs := map[string]volumes.Dir{}
	for _, vol := range mb.part.Volumes {
		c := ClaimOf(mb.part.Cluster, vol)
		c.Made, c.From = true, "" // only a start creates a directory, or takes over another cluster's
		d, err := mb.opts.Pools.For(c).Ensure(ctx, c)
		if err != nil {
			return nil, err
		}
		dirs[vol.Template] = d
	}
	return dirs, nil
}

// writeRunDir writes the rendered files that belong in the run directory, and creates the sources of all mounts.
func (mb *Member) writeRunDir(r *render.Rendering) error {
	saved, err := mb.Load()
	if err != nil {
		return err
	}
	if err := mb.renderer.LoadSecretFiles(r, nil); err != nil {
		return err
	}
	files := filepath.Join(mb.renderer.Dir(), "files")
	if err := errors.Join(mb.notePlaceholders(r, saved.Placeholders), mb.renderer.MakeCovers(r), mb.makeSubPaths(r), render.MakeDir(files, 0o711)); err != nil {
		return err
	}
	inVolume := func(f render.File) bool { return f.Base != files && filepath.Dir(f.Base) != mb.renderer.Scratch("") }
	for _, f := range slices.DeleteFunc(lastOfEachPlace(r.Files), inVolume) {
		if _, err := f.Put(); err != nil {
			return render.WriteFailure(f.Name, err)
		}
	}
	return mb.renderer.WriteEtc(r, true)
}
