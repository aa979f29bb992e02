package storage

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/volumes"
)

// Prepare checks that the member may start, claims its volumes and creates its directories and files.
func (mb *Member) Prepare(ctx context.Context) (*render.Rendering, error) {
	if err := mb.renderer.CheckStart(); err != nil {
		return nil, err
	}
	owner, err := mb.renderer.MainAccount()
	if err != nil {
		return nil, err
	}

	dirs, err := mb.claim(ctx)
	if err != nil {
		return nil, err
	}
	if err := mb.limitSizes(ctx); err != nil {
		return nil, err
	}

	// Each start gets empty scratch directories. Those that may hold a server's data are set aside first.
	if err := mb.keepScratch(); err != nil {
		return nil, err
	}
	if err := mb.discardScratch(); err != nil {
		return nil, err
	}
	if err := mb.makeDirs(owner); err != nil {
		return nil, err
	}
	if mb.step.Init { // otherwise a process may be running on its layer
		if err := resetRestoreTest(mb.renderer.RestoreTestDir(dirs), owner); err != nil {
			return nil, err
		}
		if err := mb.updateSeeds(dirs); err != nil {
			return nil, err
		}
		mb.applyFSGroup(dirs, owner)
		if err := mb.retireLayers(); err != nil {
			return nil, err
		}
	}
	if err := mb.markUnused(); err != nil {
		return nil, err
	}

	if err := mb.provideSecrets(ctx); err != nil {
		return nil, err
	}
	if err := mb.provideCertificate(ctx); err != nil {
		return nil, err
	}
	if err := mb.provideDBManager(ctx); err != nil {
		return nil, err
	}
	if err := mb.provideReloadable(); err != nil {
		return nil, err
	}
	if err := mb.providePaths(dirs); err != nil {
		return nil, err
	}
	r, err := mb.renderer.Render(mb.step.Epoch, dirs)
	if err != nil {
		return nil, err
	}

	// No rendered file is written until the rendering has passed its checks.
	if err := mb.renderer.CheckSecretVariables(r); err != nil {
		return nil, err
	}
	if err := mb.renderer.CheckMountPoints(r); err != nil {
		return nil, err
	}
	if err := cmp.Or(mb.makeLayers(r), mb.writeAll(r, true)); err != nil {
		return nil, err
	}
	return r, mb.renderer.MakeNestedPoints(r)
}

// Adopt recovers how a running member was prepared, and rewrites only the files whose inputs have changed since.
func (mb *Member) Adopt(ctx context.Context) (*render.Rendering, *SavedState, error) {
	for _, vol := range mb.part.Volumes {
		if mb.step.Do == reconcile.DoAdopt {
			mb.noteRunning(vol)
		}
		err := mb.reportMade(ctx, vol)
		if vol.Added && !vol.Made && errors.Is(err, volumes.ErrMissing) {
			continue // the volume was added later, and the next start creates it
		}
		if err != nil {
			return nil, nil, err
		}
	}

	r, err := mb.RenderAgain()
	if err != nil {
		return nil, nil, err
	}
	if err := mb.writeAll(r, false); err != nil {
		return nil, nil, err
	}
	if err := mb.deliverReload(ctx, r); err != nil {
		return nil, nil, err
	}

	saved, err := mb.Load()
	if err != nil {
		return nil, nil, err
	}
	if saved.Start == nil || saved.Start.Epoch != mb.part.Member.Epoch { // for example, 0.1.0 did not save the start
		if err := mb.Save(func(m *SavedState) { m.Start = mb.RunningMember() }); err != nil {
			return nil, nil, err
		}
	}
	return r, saved, nil
}

// RenderAgain renders a prepared member without creating anything.
func (mb *Member) RenderAgain() (*render.Rendering, error) {
	dirs := map[string]volumes.Dir{}
	for _, vol := range mb.part.Volumes {
		d, err := mb.opts.Pools.Where(ClaimOf(mb.part.Cluster, vol))
		if err != nil {
			return nil, err
		}
		if vol.Added && !vol.Made {
			if _, err := os.Stat(d.Data); errors.Is(err, os.ErrNotExist) {
				continue // the next start creates it
			}
		}
		dirs[vol.Template] = d
	}

	saved := &SavedState{}
	if len(dirs) > 0 || render.HasSecrets(mb.part.Template) {
		var err error
		if saved, err = mb.Load(); err != nil {
			return nil, err
		}
	}

	rd := mb.renderer
	rd.Paths = saved.givenPaths(mb.part.Member.Epoch, dirs)
	return rd.RenderAgain(mb.step, dirs, saved.givenSecrets(mb.part.Member.Epoch))
}

// Moved reports whether one of the member's volumes has left the path that the member was started with.
func (mb *Member) Moved() bool { return slices.ContainsFunc(mb.part.Volumes, mb.movedAway) }
