package sim

import (
	"slices"

	"supd/supervisor/spec"
)

// checkRecords checks that the View has one record for each directory, and that a volume in use has its claim name.
func (c *checker) checkRecords() {
	names := map[string]string{} // by UID
	for v := range c.ref.Volumes(namespace) {
		if other, recorded := names[v.UID]; recorded {
			c.fail("records", "the directory %s is recorded as %s and as %s", v.UID, other, v.Name())
		}
		names[v.UID] = v.Name()

		if v.Phase == spec.VolumeBound && !v.Current() {
			c.fail("records", "%s is Bound without its claim name", v.Name())
		}
	}
}

// checkNotInUse checks a directory that its host moves to the trash or deletes.
func (c *checker) checkNotInUse(h *host, d *dir) {
	for _, p := range h.procs {
		if slices.Contains(p.dirs, d) {
			c.fail("in use", "%s removes the directory %s while %s writes to it", h.name, d.uid, p.identity)
		}
	}
	for v := range h.view.Volumes(namespace) {
		if v.UID == d.uid && v.Phase != spec.VolumeReleasing {
			c.fail("in use", "%s removes the directory %s of the %s volume %s", h.name, d.uid, v.Phase, v.Name())
		}
	}
}
