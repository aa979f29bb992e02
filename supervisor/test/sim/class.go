package sim

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// storageClasses returns the host's classes. Every second host has a default one, so many moves change a volume's class.
func (h *host) storageClasses() []string {
	switch {
	case !h.world.level().Supports(state.StorageClasses):
		return nil
	case slices.Index(h.world.hosts, h)%2 == 0:
		return []string{"bulk", spec.DefaultStorageClass, "fast"}
	}
	return []string{"bulk", "fast"}
}

// someClass returns a class that all hosts have, or "". It changes from step to step.
func (w *World) someClass() string {
	if !w.level().Supports(state.StorageClasses) {
		return ""
	}
	return []string{"fast", "bulk", ""}[w.step%3]
}

// inClass checks that a member looks for a directory on the disk that has it.
func (c *checker) inClass(h *host, d *dir, v *state.Volume) {
	if d.class != v.StorageClass || (d.class != "" && !slices.Contains(h.storageClasses(), d.class)) {
		c.fail("D1", "%s is recorded in class %q, but is in class %q of %s, which has %q", v.Name(), v.StorageClass, d.class, h.name, h.storageClasses())
	}
}
