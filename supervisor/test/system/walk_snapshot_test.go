package system

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// walkSnapshot holds the members' rows at the time when a volume snapshot was requested.
type walkSnapshot struct {
	name string
	rows map[string]string // by volume name, without those on disks that could not be read
}

// walkSetCopy is a snapshot or a restore that may have begun.
type walkSetCopy struct {
	walkSnapshot

	operation string
	earlier   *spec.SetCopy // the set's latest operation before this one, or nil
	before    []spec.Volume // the set's volumes before the operation
}

// setCopy stops the set with volumes, and begins a snapshot or a restore of the latest snapshot. It does not wait, so that
// the step's failure can interrupt the copies. The set stays stopped until startAfterSetCopy, unless the action races with
// the copies by starting it.
func (u *walkUsers) setCopy(at int, d walkAction) {
	if u.copying != nil {
		return
	}
	set := u.sets[1].name
	op := &walkSetCopy{operation: spec.OperationSnapshot, walkSnapshot: walkSnapshot{name: fmt.Sprintf("s%d", u.snapshots)}}
	args := []string{"volume", op.operation, set, "--name", op.name}
	if d.do == "restore-volumes" && u.latest.name != "" {
		op.operation, op.walkSnapshot = spec.OperationRestore, u.latest
		args = []string{"volume", op.operation, set, "--snapshot", op.name, "--confirm", set}
	}
	u.snapshots++
	u.stopped = true
	if u.supctl(at, "stop", set, "--timeout", u.w.lost().String()) != nil {
		return
	}
	before, volumes, err := u.w.setWithVolumes(at, set)
	if err != nil {
		u.w.t.Logf("%s: %v", d.do, err)
		return
	}
	op.earlier, op.before = before.Status.Copy, volumes
	switch err := u.supctl(at, append(args, "--copy", "--wait=false")...); {
	case isRefusal(err):
		return
	case status(err) == "exit status 3": // the snapshot was released, or its record was lost with the log
		u.latest = walkSnapshot{}
		return
	}
	u.copying = op
	u.noteSetCopy(at, op)
	switch d.pick % 8 {
	case 6:
		u.try(at, "volume", op.operation, set, "--cancel")
	case 7:
		u.try(at, "start", set, "--wait=false")
	}
}

// noteSetCopy records what an operation must produce. No member of the set is running.
func (u *walkUsers) noteSetCopy(at int, op *walkSetCopy) {
	if op.operation == spec.OperationSnapshot {
		op.rows = map[string]string{}
		for _, v := range op.before {
			if v.Status.Phase != spec.VolumeBound {
				continue
			}
			if rows, err := u.w.rowsOf(&v); err == nil {
				op.rows[v.Metadata.Name] = rows
			}
		}
		return
	}
	for n := 1; n <= 3; n++ {
		u.w.readBooks(n)
	}
	u.w.books.giveUpAll()
	_, volumes, err := u.w.setWithVolumes(at, u.sets[1].name)
	if err != nil {
		u.w.t.Logf("the contents of the restored volumes will not be checked: %v", err)
	}
	for _, v := range volumes {
		if rows, ok := op.rows[claimOf(v.Metadata.Name)]; ok && !hasVolume(op.before, &v) && v.Status.Phase != spec.VolumePending { // a Pending volume belongs to a rebuild
			u.w.books.expectRestored(containerOf(&v), rows)
		}
	}
}

func hasVolume(all []spec.Volume, v *spec.Volume) bool {
	return slices.ContainsFunc(all, func(other spec.Volume) bool { return other.Metadata.UID == v.Metadata.UID })
}

// startAfterSetCopy checks the outcome of a snapshot or restore, and starts the set. It fails while the operation is running.
func (u *walkUsers) startAfterSetCopy() error {
	if !u.stopped {
		return nil
	}
	set, volumes, err := u.w.setWithVolumes(1, u.sets[1].name)
	if err != nil {
		return err
	}
	switch op, now := u.copying, set.Status.Copy; {
	case now != nil && now.State == spec.SetCopyRunning:
		return errors.New(now.Summary())
	case op != nil && now != nil && now.Snapshot == op.name && (op.earlier == nil || op.earlier.ID != now.ID):
		u.w.t.Log(now.Summary())
		u.counts[op.operation+" "+now.State]++
		if now.State == spec.SetCopySucceeded {
			u.checkSetCopy(op, volumes)
		}
	}
	u.copying = nil
	err = u.supctl(1, "start", set.Metadata.Name, "--wait=false")
	u.stopped = err != nil
	return err
}

// checkSetCopy checks the set's volumes after a successful operation. The books check their contents from then on.
func (u *walkUsers) checkSetCopy(op *walkSetCopy, volumes []spec.Volume) {
	if op.operation == spec.OperationSnapshot {
		u.latest = op.walkSnapshot
	}
	for _, v := range volumes {
		switch rows, ok := op.rows[claimOf(v.Metadata.Name)]; {
		case !ok:
		case op.operation == spec.OperationRestore && v.Status.Phase == spec.VolumeBound && hasVolume(op.before, &v):
			u.w.fail("not restored: the restore of %s has succeeded, but %s is still in use", op.name, containerOf(&v))
		case v.Status.Phase == spec.VolumeSnapshot && v.Status.Snapshot.Name == op.name && u.w.nodeNumber(v.Spec.Node) > 0:
			u.w.books.expectSnapshot(containerOf(&v), snapshotCopy{node: u.w.nodeNumber(v.Spec.Node), rows: rows})
		}
	}
}

// setWithVolumes returns a set and its volumes as the leader has them.
func (w *walk) setWithVolumes(at int, name string) (set *spec.StatefulSet, volumes []spec.Volume, err error) {
	err = w.ask(at, func(ctx context.Context, api *client.Client) (err error) {
		if set, _, err = client.Get[spec.StatefulSet](ctx, api, client.StatefulSets, spec.DefaultNS, name, client.ReadOptions{Consistent: true}); err == nil {
			volumes, _, err = client.List[spec.Volume](ctx, api, client.Volumes, client.ReadOptions{Consistent: true})
		}
		return err
	})
	return set, slices.DeleteFunc(volumes, func(v spec.Volume) bool { return v.Spec.Set != name }), err
}

// nodeNumber returns the number of a node, or 0 for a forgotten one.
func (w *walk) nodeNumber(name string) int {
	return 1 + slices.Index([]string{w.world.name(1), w.world.name(2), w.world.name(3)}, name)
}

// rowsOf reads a volume's rows from its node's disk.
func (w *walk) rowsOf(v *spec.Volume) (string, error) {
	n := w.nodeNumber(v.Spec.Node)
	if n == 0 || w.world.data(n) == "" {
		return "", fmt.Errorf("the disk of node %s is not available", v.Spec.Node)
	}
	return readRows(w.world.data(n), containerOf(v))
}

// readRows reads the rows of a container below a node's data directory, in place or in the trash.
func readRows(data, container string) (string, error) {
	for _, place := range []string{"", ".trash"} {
		for _, path := range inPools(data, filepath.Join(place, spec.DefaultNS, container, "data", rowsFile)) {
			if b, err := os.ReadFile(path); err == nil { // otherwise it has just been moved to the trash
				return string(b), nil
			}
		}
	}
	return "", fmt.Errorf("cannot read the rows of %s: %w", container, fs.ErrNotExist)
}

// snapshotCopy is one directory of a complete snapshot.
type snapshotCopy struct {
	node   int
	rows   string
	missed int // consecutive scans that did not find the directory
}

// expectSnapshot records that a container must have exactly these rows until it is released.
func (w *walkBooks) expectSnapshot(container string, s snapshotCopy) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.snapshots[container] = &s
}

// expectRestored records that a member that uses this container must continue exactly these rows.
func (w *walkBooks) expectRestored(container, rows string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.restored[container] = rows[:strings.LastIndexByte(rows, '\n')+1] // a member drops a partial row
}

// snapshotsLocked reports the snapshot directories on a node that have changed or are missing.
func (w *walkBooks) snapshotsLocked(node int, data string) (wrong []string) {
	for _, container := range slices.Sorted(maps.Keys(w.snapshots)) {
		s := w.snapshots[container]
		if s.node != node || w.given[container] == givenRows {
			continue
		}
		rows, err := readRows(data, container)
		if s.missed++; err == nil {
			s.missed = 0
		}
		if (err == nil && rows != s.rows) || s.missed == 3 { // a directory that is only being renamed would have reappeared by now
			wrong = append(wrong, fmt.Sprintf("wrong snapshot: %s on node %d has %s (%v), but its member had %s", container, node, describeRows(rows), err, describeRows(s.rows)))
			delete(w.snapshots, container)
		}
	}
	return wrong
}

// restoredLocked reports the restored directories in which a member has continued other rows than the snapshot's.
func (w *walkBooks) restoredLocked(node int, now map[string]found) (wrong []string) {
	for _, f := range now {
		want, ok := w.restored[f.container]
		if !ok {
			continue
		}
		b, err := os.ReadFile(f.path)
		if err != nil {
			continue // the directory is being moved, and the next scan finds it
		}
		delete(w.restored, f.container)
		own := strings.Index(string(b), " "+f.container+"\n")
		if rows := string(b[:strings.LastIndexByte(string(b[:max(own, 0)]), '\n')+1]); rows != want {
			wrong = append(wrong, fmt.Sprintf("wrong restore: %s on node %d began with %s, but the snapshot has %s", f.container, node, describeRows(rows), describeRows(want)))
		}
	}
	return wrong
}

func describeRows(rows string) string {
	lines := strings.Split(strings.TrimSuffix(rows, "\n"), "\n")
	return fmt.Sprintf("%d bytes of rows up to %q", len(rows), lines[len(lines)-1])
}

func TestWalkBooksCheckSnapshots(t *testing.T) {
	t.Parallel()
	const live, snapshot, restored = "data-keep-0.1", "data-keep-0.2", "data-keep-0.3"
	const one, two, three = "1 x " + live, "2 x " + live, "3 x " + live
	for name, c := range map[string]struct {
		snapshot, restored []string
		given              walkGiven
		want               string
	}{
		"correct":           {[]string{one, two}, []string{one, two, "3 y", "4 y"}, givenNothing, ""},
		"not started yet":   {[]string{one, two}, []string{one}, givenNothing, ""},
		"short snapshot":    {[]string{one}, nil, givenNothing, "wrong snapshot"},
		"changed snapshot":  {[]string{one, two, three}, nil, givenNothing, "wrong snapshot"},
		"deleted snapshot":  {nil, nil, givenNothing, "wrong snapshot"},
		"released snapshot": {nil, nil, givenRows, ""},
		"too few restored":  {[]string{one, two}, []string{one, "2 y"}, givenNothing, "wrong restore"},
		"too many restored": {[]string{one, two}, []string{one, two, three, "4 y"}, givenNothing, "wrong restore"},
		"nothing restored":  {[]string{one, two}, []string{"1 y"}, givenNothing, "wrong restore"},
	} {
		w, dir := newWalkBooks(), t.TempDir()
		err := errors.Join(putRows(dir, live, one, two, three), putRows(dir, restored, c.restored...))
		if c.snapshot != nil {
			err = errors.Join(err, putRows(dir, snapshot, c.snapshot...))
		}
		if err != nil {
			t.Fatal(err)
		}
		w.expectSnapshot(snapshot, snapshotCopy{node: 1, rows: one + "\n" + two + "\n"})
		w.expectRestored(restored, one+"\n"+two+"\n")
		w.give(live, givenUp)
		w.give(snapshot, c.given)
		var wrong []string
		for range 4 {
			wrong = append(wrong, w.look(1, dir, true)...)
		}
		if got := strings.Join(wrong, "\n"); (got == "") != (c.want == "") || !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
