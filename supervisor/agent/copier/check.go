package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strconv"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/agent/storage"
	"supd/supervisor/api"
	"supd/supervisor/core/preview"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
	"supd/supervisor/sys/xslices"
	"supd/volumes"
)

// A request is checked before anything is proposed. Each pass repeats the checks, because a drain's moves have no request.

const (
	// checkWalk limits the walk through the sources in Check. The pass then checks the files that Check has not reached.
	checkWalk = 2 * time.Second
	// checkLinks is the additional time for following the symbolic links that the walk has found.
	checkLinks    = 500 * time.Millisecond
	keeperTimeout = 10 * time.Second
)

// Check checks this node's part of a copy or a rebuild.
func (c *Copier) Check(ctx context.Context, q api.CopyQuestion) (api.CopyCheck, error) {
	v, err := c.viewAt(ctx, q.Index)
	if err != nil {
		return api.CopyCheck{}, err
	}
	m := v.RestoredMember(q.Namespace, q.Set, q.Ordinal, q.From)
	retained := retainedSource(v, q)
	if retained != nil {
		m = retained.FormerMember()
	}
	if m == nil {
		return api.CopyCheck{}, spec.Errorf(spec.CodeNotFound, "member %s not found on node %s. Try again",
			spec.MemberName(q.Set, q.Ordinal), c.opts.Host.Node)
	}

	var out api.CopyCheck
	var rooms []room
	switch {
	case len(q.Sources) == 0:
		err = c.checkRebuild(v, m)
	case q.ChangesClass:
		if out, err = c.checkSources(ctx, v, m, q); err == nil {
			rooms, err = c.checkClassChange(ctx, v, m, out.ClassBytes)
		}
	case q.Clones():
		if out, err = c.checkSources(ctx, v, m, q); err == nil {
			rooms, err = c.checkLocal(ctx, v, m, q.Full, out.ClassBytes)
		}
	case q.From == c.opts.Host.Node:
		if err = c.checkTool(ctx, rsyncName); err == nil {
			out, err = c.checkSources(ctx, v, m, q)
		}
	default:
		out.Bytes, out.Libc = q.Bytes, c.hostLibc(ctx)
		if q.ClassBytes == nil { // the source is an older node
			q.ClassBytes = demand{"": q.Bytes}
		}
		if rooms, err = c.checkArrival(ctx, v, m, retained, q.ClassBytes); err == nil {
			err = c.checkOwners(v, m, q.Owners)
		}
	}

	for _, room := range rooms {
		out.Free += room.Free
	}
	if self := v.Node(c.opts.Host.Node); self != nil && len(rooms) > 0 {
		disks := xslices.Map(rooms, func(r room) api.CopyDisk { return r.disk(self) })
		out.Disk, out.OtherDisks = disks[0], disks[1:]
	}
	if err != nil {
		out.Problem = c.faultOf(err).Message
	}
	return out, nil
}

// viewAt returns a View that includes index. An older one may not show that a snapshot or a move has finished.
func (c *Copier) viewAt(ctx context.Context, index uint64) (*state.View, error) {
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	for {
		changed := c.opts.Views.Changed()
		if v := c.opts.Views.View(); v.Index >= index {
			return v, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, spec.Errorf(spec.CodeTimeout, "node %s has not received the latest changes of the cluster yet. Try again", c.opts.Host.Node)
		}
	}
}

// checkSources measures and checks the sources for as long as a request can wait.
func (c *Copier) checkSources(ctx context.Context, v *state.View, m *state.Member, q api.CopyQuestion) (api.CopyCheck, error) {
	ctx, cancel := context.WithTimeout(ctx, checkWalk+checkLinks)
	defer cancel()
	walk, cancelWalk := context.WithTimeout(ctx, checkWalk)
	defer cancelWalk()

	out := api.CopyCheck{Coverage: api.CheckedAll, Tracked: true, Owners: map[string]api.Ownership{}, ClassBytes: demand{}}
	temporary, err := storage.TemporaryData(c.lastRenderer(v, m))
	if err != nil {
		return out, err
	}
	out.Temporary = temporary
	out.SortingLibc, err = c.sortingLibc(v, m)
	if err != nil {
		return out, err
	}

	var found []finding
	var refusal error
	for _, name := range q.Sources {
		vol := v.Volume(q.Namespace, name)
		if vol == nil || vol.Node != c.opts.Host.Node {
			return out, newFault(permanent, "volume %s is not on node %s", name, c.opts.Host.Node)
		}

		s, walkErr := c.opts.Pools.Of(vol.StorageClass).Inspect(walk, sourceClaim(v, vol))
		if walkErr != nil && !errors.Is(walkErr, context.DeadlineExceeded) {
			return out, walkErr
		}
		outside, err := c.outsideData(ctx, v, m, vol, s)
		if err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return out, err
		}
		if walkErr != nil || err != nil {
			out.Coverage = api.CheckedSome
		}
		out.Bytes += s.Bytes
		out.Length += s.Length
		out.Tracked = out.Tracked && s.WhyUntracked == ""
		found = append(found, outside...)

		if q.Clones() {
			out.ClassBytes[vol.StorageClass] += s.Bytes
			err = c.checkGroups(groupIDs(s))
		} else {
			out.ClassBytes[v.ClassOn(q.To, vol)] += s.Bytes
			out.Owners[name], err = c.ownership(v, m, vol, s)
		}
		refusal = cmp.Or(refusal, c.checkFiles(v, m, vol, s), err)
	}

	if q.From == q.To {
		var incidental []finding
		found, incidental = splitIncidental(found)
		if q.Clones() { // after a move on one node, the member still has those paths
			out.Omitted = pathsOf(incidental)
		}
	}
	if q.From == q.To && !v.RecordsAcceptance() {
		out.LeftOut = pathsOf(found)
		return out, refusal
	}
	out.LeftOut = leftOut(found, q.AcceptOutside)
	return out, cmp.Or(refuseOutside(c.opts.Host.Node, found, q.AcceptOutside), refusal)
}

// checkOwners checks that this node has the users and groups of the sources of a move.
func (c *Copier) checkOwners(v *state.View, m *state.Member, owners map[string]api.Ownership) error {
	for vol := range v.SetVolumes(m.Namespace, m.Set) {
		if ownership, isSource := owners[vol.Name()]; isSource {
			if _, err := c.receiverFor(v, m, vol, ownership); err != nil {
				return err
			}
		}
	}
	return nil
}

// sourceClaim returns the claim of a volume that is read. A snapshot is always marked as abandoned.
func sourceClaim(v *state.View, vol *state.Volume) volumes.Claim {
	c := storage.ClaimOf(&v.Cluster, vol)
	c.Revived = c.Revived || vol.Phase == spec.VolumeSnapshot
	return c
}

// inspect checks all files of the source of a pass, however long that takes.
func (c *Copier) inspect(ctx context.Context, v *state.View, task state.CopyTask) (volumes.Source, error) {
	s, err := c.opts.Pools.Of(task.Source.StorageClass).Inspect(ctx, sourceClaim(v, task.Source))
	if err != nil {
		return s, err
	}
	return s, c.checkSource(ctx, v, task, s)
}

// inspectStamps is inspect for a pass of a move.
func (c *Copier) inspectStamps(ctx context.Context, v *state.View, task state.CopyTask) (volumes.StampedSource, error) {
	s, err := c.opts.Pools.Of(task.Source.StorageClass).InspectStamps(ctx, sourceClaim(v, task.Source))
	if err != nil {
		return s, err
	}
	return s, c.checkSource(ctx, v, task, s.Source)
}

// checkSource refuses a source whose copy would be incomplete.
func (c *Copier) checkSource(ctx context.Context, v *state.View, task state.CopyTask, s volumes.Source) error {
	if task.Target.Copy.Purpose != state.ForMove && !v.RecordsAcceptance() {
		return c.checkFiles(v, task.Member, task.Source, s)
	}

	found, err := c.outsideData(ctx, v, task.Member, task.Source, s)
	if err != nil {
		return err
	}
	if task.Target.Node == task.Source.Node {
		found, _ = splitIncidental(found) // the request has warned about the others
	}
	return cmp.Or(refuseOutside(c.opts.Host.Node, found, task.Target.Copy.AcceptOutside), c.checkFiles(v, task.Member, task.Source, s))
}

// checkFiles refuses a volume that its owner cannot copy completely.
func (c *Copier) checkFiles(v *state.View, m *state.Member, vol *state.Volume, s volumes.Source) error {
	switch {
	case s.Foreign.Count > 0 && !c.keepsIDs(v, m) && !c.mayHaveSeveralUsers(v, m):
		return newFault(permanent, "volume %s is copied as its owner (UID %d), but has files that belong to other users (%s). "+
			"supd keeps several owners only for a member that runs as root with the capability CHOWN, and only if all nodes have 0.9.0 or later. "+
			"If the member can work with one owner, run on node %s: chown -hR %d %s",
			vol.Name(), s.UID, listPaths(s.Foreign), c.opts.Host.Node, s.UID, spec.ShellWord(s.Data))
	case s.Special.Count > 0:
		return newFault(permanent, "volume %s contains devices, which cannot be copied (%s). Remove them from %s on node %s",
			vol.Name(), listPaths(s.Special), s.Data, c.opts.Host.Node)
	}
	return nil
}

func listPaths(p volumes.Paths) string {
	var names []string
	for _, path := range p.First {
		names = append(names, fmt.Sprintf("%.60q", path))
	}
	if more := p.Count - len(p.First); more > 0 {
		names = append(names, strconv.Itoa(more)+" more")
	}
	return human.List(names)
}

// checkTool checks that this node can run a program for a copy.
func (c *Copier) checkTool(ctx context.Context, program string) error {
	if _, err := exec.LookPath(program); err != nil {
		return newFault(permanent, "%s is not installed on node %s. Install it there, then try again", program, c.opts.Host.Node)
	}
	ctx, cancel := context.WithTimeout(ctx, keeperTimeout)
	defer cancel()
	info, err := c.opts.Keeper.Hello(ctx)
	if err == nil && info.Protocol < keeper.ToolProtocol {
		return newFault(permanent, "the keeper on node %s is too old to copy volumes. "+
			"To upgrade it without restarting members, run: supctl node upgrade-keeper %[1]s", c.opts.Host.Node)
	}
	return err
}

// room is the destination's disk, and the space that a copy needs on it.
type room struct {
	volumes.Space
	needed int64
}

// disk describes the room on node n. The nodes of a development cluster share one disk.
func (r room) disk(n *state.Node) api.CopyDisk {
	id := fmt.Sprintf("%s/%d", cmp.Or(n.Boot, n.Name), r.Device)
	return api.CopyDisk{ID: id, Needed: r.needed, Available: r.Free - spec.DiskReserve(r.Size)}
}

// demand holds the bytes that copies have yet to write, by storage class.
type demand map[string]int64

// checkSpace checks that the disks have room for bytes more. Several classes may share a disk.
func (c *Copier) checkSpace(bytes demand) (rooms []room, _ error) {
	for _, class := range slices.Sorted(maps.Keys(bytes)) {
		s, err := c.opts.Pools.Of(class).Space()
		if err != nil {
			return nil, err
		}

		i := slices.IndexFunc(rooms, func(r room) bool { return r.Device == s.Device })
		if i < 0 {
			i, rooms = len(rooms), append(rooms, room{Space: s})
		}
		rooms[i].needed += bytes[class]
		if err := roomFor(c.nodeAndClass(class), s, rooms[i].needed); err != nil {
			return rooms, err
		}
	}
	return rooms, nil
}

// nodeAndClass names this node in a message about the disk of a class.
func (c *Copier) nodeAndClass(class string) string {
	if class == "" {
		return c.opts.Host.Node
	}
	return c.opts.Host.Node + " (storage class " + class + ")"
}

func roomFor(node string, s volumes.Space, bytes int64) error {
	reserve := spec.DiskReserve(s.Size)
	switch {
	case s.Free < reserve:
		return newFault(permanent,
			"a copy must leave %s of the disk on node %s free, but only %s of %s is free. Free up space on that node",
			human.Bytes(reserve), node, human.Bytes(s.Free), human.Bytes(s.Size))
	case s.Free-bytes < reserve:
		return newFault(permanent,
			"the copy needs %s on node %s, but only %s is available, because %s of the disk must stay free. Free up space on that node",
			human.Bytes(bytes), node, human.Bytes(s.Free-reserve), human.Bytes(reserve))
	}
	return nil
}

// checkArrival checks the destination of a move that has bytes left to copy. source may be nil unless it is retained.
func (c *Copier) checkArrival(ctx context.Context, v *state.View, m *state.Member, source *state.Volume, bytes demand) ([]room, error) {
	err := c.checkTool(ctx, rsyncName)
	if memberMoves := source == nil || source.Phase != spec.VolumeRetained; memberMoves {
		err = cmp.Or(err, c.checkStart(v, m))
	}
	if err != nil {
		return nil, err
	}
	return c.checkSpace(bytes)
}

// checkClassChange checks a move on this node. A volume may leave its own disk only for another class.
func (c *Copier) checkClassChange(ctx context.Context, v *state.View, m *state.Member, bytes demand) ([]room, error) {
	if err := c.checkOwnDisk(v, slices.DeleteFunc(v.MemberVolumes(m.Namespace, m.Set, m.Ordinal), v.InOtherClass)); err != nil {
		return nil, err
	}
	return c.checkArrival(ctx, v, m, nil, bytes)
}

// checkLocal checks a snapshot or a restore that has bytes left to copy.
func (c *Copier) checkLocal(ctx context.Context, v *state.View, m *state.Member, full bool, bytes demand) ([]room, error) {
	if err := cmp.Or(c.checkTool(ctx, cpName), c.checkOwnDisk(v, v.MemberVolumes(m.Namespace, m.Set, m.Ordinal))); err != nil {
		return nil, err
	}

	written := maps.Clone(bytes)
	for _, class := range slices.Sorted(maps.Keys(bytes)) {
		switch clones, err := c.opts.Pools.Of(class).CanClone(); {
		case err != nil:
			return nil, err
		case clones:
			written[class] = 0
		case !full:
			return nil, newFault(permanent,
				"the file system on node %s cannot clone files. To copy all data instead, which takes more time and space, add --copy",
				c.nodeAndClass(class))
		}
	}
	return c.checkSpace(written)
}

// checkRebuild does not examine a volume that changes its class, because the old disk may be dead.
func (c *Copier) checkRebuild(v *state.View, m *state.Member) error {
	own := v.MemberVolumes(m.Namespace, m.Set, m.Ordinal)
	if err := cmp.Or(c.checkStart(v, m), c.checkOwnDisk(v, slices.DeleteFunc(slices.Clone(own), v.InOtherClass))); err != nil {
		return err
	}
	for _, vol := range own {
		if _, err := c.opts.Pools.Of(v.ClassOn(c.opts.Host.Node, vol)).Space(); err != nil {
			return err
		}
	}
	return nil
}

// checkOwnDisk refuses a second directory on this node for a volume that has its own disk here.
func (c *Copier) checkOwnDisk(v *state.View, replaced []*state.Volume) error {
	for _, vol := range replaced {
		if vol.Node != c.opts.Host.Node {
			continue
		}
		if own, err := c.opts.Pools.Of(vol.StorageClass).HasOwnDisk(storage.ClaimOf(&v.Cluster, vol)); err != nil {
			return err
		} else if own {
			return newFault(permanent, "volume %s has its own disk on node %s, and a second directory on that node would not be on that disk",
				vol.Name(), vol.Node)
		}
	}
	return nil
}

// checkStart checks that this node has the users, programs and secrets for the member's next start.
func (c *Copier) checkStart(v *state.View, m *state.Member) error {
	rd, err := c.renderer(v, m)
	if err != nil {
		return err
	}
	set := rd.Part.Set
	next := v.Revision(m.Namespace, m.Set, set.NextRevision(m))
	if next != nil {
		rd.Part.Template = &next.Template
	}

	err = rd.CheckStart()
	execs := rd.Part.Template.Execs()
	for _, e := range execs {
		if e.Runtime() != spec.PulledImage { // the planner waits for the checks of an image
			_, missing := rd.FindAccount(e.User, e.Group, e.SupplementaryGroups)
			err = cmp.Or(err, missing)
		}
	}
	for _, vol := range rd.Part.Volumes {
		if !rd.Part.Template.PullsImages() {
			_, missing := rd.VolumeOwner(vol)
			err = cmp.Or(err, missing)
		}
	}

	if m.Node != c.opts.Host.Node && set.NextRevision(m) == set.Revision { // NeededFiles reads that revision
		for _, f := range preview.NeededFiles(v, set) {
			if err == nil && !slices.ContainsFunc(f.Paths, func(path string) bool { return !rd.Root().Lacks(path) }) {
				err = fmt.Errorf("the %s %s does not exist there. Install it first", f.Noun(), f.Paths[0])
			}
		}
	}

	if err != nil {
		return newFault(permanent, "member %s could not start on node %s: %v", m.Name(), c.opts.Host.Node, err)
	}
	return nil
}

// renderer resolves the users of a member's definition on this node, wherever the member is assigned.
func (c *Copier) renderer(v *state.View, m *state.Member) (render.Renderer, error) {
	part := reconcile.PartOfMember(v, &v.Cluster, m, v.Set(m.Namespace, m.Set))
	part.Template = cmp.Or(part.Template, part.Newest)
	if part.Set == nil || part.Template == nil {
		return render.Renderer{}, newFault(permanent, "the set of member %s no longer exists", m.Name())
	}
	return render.Renderer{Host: c.opts.Host, Part: part}, nil
}
