package storage

import (
	"path/filepath"
	"slices"

	"supd/supervisor/agent/render"
	"supd/supervisor/spec"
	"supd/volumes"
)

// makeSubPaths creates the directories that processes mount as subPaths, except where a rendered file goes. The member
// is not running, so it cannot swap one for a symbolic link after the check.
func (mb *Member) makeSubPaths(r *render.Rendering) error {
	dirs := map[string]volumes.Dir{}
	for _, vol := range mb.part.Volumes {
		d, err := mb.opts.Pools.Where(ClaimOf(mb.part.Cluster, vol))
		if err != nil {
			return err
		}
		dirs[vol.Template] = d
	}
	if err := mb.seedImageData(dirs); err != nil {
		return err
	}

	for _, e := range r.Execs {
		if err := mb.makeSubPathsOf(e, dirs, r.Files); err != nil {
			return err
		}
	}
	for _, e := range r.Execs {
		mb.makeDeclaredDirs(e, dirs, r.Files)
	}
	return nil
}

func (mb *Member) makeSubPathsOf(e spec.Exec, dirs map[string]volumes.Dir, files []render.File) error {
	for _, m := range e.Mounts {
		if m.HostPath != "" {
			continue // the keeper creates it
		}
		base, ok := mb.renderer.MountSource(m, dirs)
		if m.SubPath == "" || !ok || !filepath.IsLocal(m.SubPath) {
			continue // an invalid mount is rejected elsewhere
		}
		if slices.ContainsFunc(files, func(f render.File) bool { return f.Base == base && f.Rel == filepath.Clean(m.SubPath) }) {
			continue
		}

		acc, err := mb.renderer.AccountOf(e, e.User, e.Group, nil)
		if err != nil {
			return err
		}
		uid, gid := -1, -1
		if acc.Set {
			uid, gid = int(acc.UID), int(acc.GID)
		}

		isNew := render.IsMissing(filepath.Join(base, m.SubPath))
		if err := render.MakeSubPath(base, filepath.Clean(m.SubPath), uid, gid); err != nil {
			return render.WriteFailure(filepath.Join(base, m.SubPath), err)
		}
		if isNew {
			if err := mb.share(m.Volume, base, filepath.Clean(m.SubPath)); err != nil {
				return err
			}
		}
	}
	return nil
}
