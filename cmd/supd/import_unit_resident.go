package main

import (
	"context"
	"fmt"
	"os"

	"supd/supervisor/client"
	"supd/supervisor/node/takeover"
	"supd/supervisor/spec"
)

// This file has the import of a unit for a member that a move or a scale-up has already put on this host. The member keeps its
// data, and the unit's own server only makes way for it.

// isResident reports whether the member that --member names is already on this node with its volumes.
func (m *unitMove) isResident(ctx context.Context) (bool, error) {
	if m.flags.member == "" || !m.isWanted() || m.Replaces {
		return false, nil
	}
	member, err := lookUp[spec.Member](ctx, m, client.Members, m.Member())
	if err != nil || member == nil || member.Spec.Node != m.node {
		return false, err
	}

	records, err := takeover.LoadAll(m.cfg.DataDir)
	for _, r := range records {
		if r.Namespace == m.Namespace && r.Member() == m.Member() {
			return false, fmt.Errorf("%s already controls member %s", r.Service(), m.Member())
		}
	}
	return true, err
}

// findResidentDirs records the member's volumes as if the import had adopted them.
func (m *unitMove) findResidentDirs(ctx context.Context) error {
	for _, v := range m.set.Spec.Volumes {
		d, err := takeover.Inspect(v.MountPath)
		if err != nil {
			return fmt.Errorf("cannot find the old path of volume %s: %w. Create that directory", v.Name, err)
		}
		d.Volume, d.State, d.Listed = v.Name, takeover.Adopted, true
		m.Dirs = append(m.Dirs, d)
	}
	if err := m.locateVolumes(ctx); err != nil {
		return err
	}

	for _, d := range m.Dirs {
		info, err := os.Stat(d.Data)
		if err != nil {
			return fmt.Errorf("volume %s is not on this node yet: %w. Wait until the member has started", m.VolumeName(d), err)
		}
		d.Mode = info.Mode() // an undo must not give the data the mode of a bare mount point
	}
	return nil
}

// coverOldPaths keeps the files of the unit's own server, which the mounts would hide.
func (m *unitMove) coverOldPaths(context.Context) error {
	for _, d := range m.Dirs {
		kept, err := d.SetFilesAside(d.Source)
		if kept != "" {
			fmt.Fprintf(m.stderr, "warning: the member keeps its own data. The files that were in %s are now in %s\n", d.Path, kept)
		}
		if err != nil {
			return err
		}
	}
	return m.ShowPaths()
}
