package storage

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/render"
)

// leftovers records since when each directory has been waiting for its deletion. The times stay in memory and are
// monotonic, so no step of the host's clock shortens a wait.
type leftovers map[string]time.Time

// sweep deletes the directories that every call has listed for the time keep.
func (l *leftovers) sweep(dirs []string, keep time.Duration, now time.Time) (err error) {
	waiting := leftovers{}
	for _, dir := range dirs {
		since, known := (*l)[dir]
		if !known {
			since = now
		}
		waiting[dir] = since
		if now.Sub(since) >= keep {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	*l = waiting
	return err
}

// unusedLogs returns the log directories of the members that have neither a place nor a volume on the node.
func unusedLogs(v *state.View, node, dataDir string) (dirs []string, _ error) {
	used := map[string]bool{}
	for m := range v.Members("") {
		if m.Node == node {
			used[path.Join(m.Namespace, m.Name())] = true
		}
	}
	for vol := range v.Volumes("") {
		if vol.Node == node {
			used[path.Join(vol.Namespace, vol.Member())] = true
		}
	}

	root := render.LogsDir(dataDir)
	members, err := fs.Glob(os.DirFS(root), "*/*-[0-9]*")
	for _, member := range members {
		if !used[member] {
			dirs = append(dirs, filepath.Join(root, member))
		}
	}
	return dirs, err
}

// sweepLeftovers deletes the expired layers and logs, if a sweep is due.
func (t *trash) sweepLeftovers(v *state.View, now time.Time) {
	if now.Before(t.sweepAt) {
		return
	}
	t.sweepAt = now.Add(min(t.opts.TrashKeep/24, time.Hour))

	layers, err := layersInLastDay(t.opts.DataDir, now)
	if err = errors.Join(err, t.oldLayers.sweep(layers, layerTrashKeep, now)); err != nil {
		t.opts.Logger.Warn("failed to delete the old layers of members, will retry", "err", err)
	}

	if v.Cluster.Frozen != nil { // after a recovery, the log may not know all members that run here
		t.oldLogs = nil
		return
	}
	logs, err := unusedLogs(v, t.opts.Node, t.opts.DataDir)
	if err = errors.Join(err, t.oldLogs.sweep(logs, t.opts.TrashKeep, now)); err != nil {
		t.opts.Logger.Warn("failed to delete the logs of removed members, will retry", "err", err)
	}
}
