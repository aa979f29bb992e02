package engine

import (
	"maps"
	"path/filepath"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/launch"
)

// revealAfter is how long a new mount point waits for all members to mount on it.
const revealAfter = 2 * time.Second

// awaitedPoint is a new mount point and the processes that have yet to mount on it.
type awaitedPoint struct {
	*launch.NewPoint
	waits map[*mainProc]*process // guarded by mountNSWatch.mu
}

// newPoint finds or creates the new mount point for path. A newly created one is passed to reveal after revealAfter.
func (w *mountNSWatch) newPoint(path string, reveal func(*launch.NewPoint)) (*launch.NewPoint, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if a := w.points[path]; a != nil {
		return a.NewPoint, nil
	}
	n, err := launch.MakePoint(path)
	if err != nil {
		return nil, err
	}
	w.points[path] = &awaitedPoint{n, maps.Clone(w.mounts[path])}
	time.AfterFunc(revealAfter, func() { reveal(n) })
	return n, nil
}

// markMounted records that a process has mounted on a new point, or has failed to. It reports whether that process was
// the last one awaited.
func (w *mountNSWatch) markMounted(n *launch.NewPoint, m *mainProc) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	a := w.points[n.Path]
	if a == nil || a.NewPoint != n { // already revealed
		return false
	}
	delete(a.waits, m)
	return len(a.waits) == 0
}

// reveal gives a new mount point its final name, and rechecks every mount namespace that has a mount there.
func (k *Keeper) reveal(n *launch.NewPoint) {
	n.Reveal(k.log, func() {
		k.mountWatch.mu.Lock()
		delete(k.mountWatch.points, n.Path)
		all := maps.Clone(k.mountWatch.mounts[n.Path])
		k.mountWatch.mu.Unlock()
		k.repairMountNamespaces(all)
	})
}

// removePlaceholder is Client.RemovePlaceholder.
func removePlaceholder(path string) error {
	if !filepath.IsAbs(path) {
		return keeper.Invalid("path %q must be absolute", path)
	}
	return launch.RemovePlaceholder(filepath.Clean(path))
}
