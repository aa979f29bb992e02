package storage

import (
	"context"
	"errors"
	"os"
	"strconv"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/spec"
	"supd/volumes"
)

// claim creates or finds the member's directories and claims them for this epoch.
func (mb *Member) claim(ctx context.Context) (map[string]volumes.Dir, error) {
	ctx, cancel := context.WithTimeout(ctx, diskTimeout)
	defer cancel()

	dirs := map[string]volumes.Dir{}
	for _, vol := range mb.part.Volumes {
		if vol.Node != mb.opts.Node {
			return nil, failure.Newf(spec.ReasonVolumeElsewhere, "volume %s is on a different node (%s)", vol.Name(), vol.Node)
		}
		switch vol.Phase {
		case spec.VolumePending, spec.VolumeBound:
		default:
			return nil, failure.Newf(spec.ReasonVolumeElsewhere, "volume %s cannot be used because it is in phase %s", vol.Name(), vol.Phase)
		}

		d, err := mb.claimOne(ctx, vol)
		if err != nil {
			mb.opts.Reporter.Volume(volumeReport(vol, state.VolumeTrouble, "", failure.Of(err)))
			return nil, err
		}
		dirs[vol.Template] = d
		mb.opts.reportRun(vol, spec.RunMark{Epoch: mb.step.Epoch})
		mb.opts.reportUsable(vol, d)
	}
	return dirs, nil
}

func (mb *Member) claimOne(ctx context.Context, vol *state.Volume) (volumes.Dir, error) {
	c := ClaimOf(mb.part.Cluster, vol)
	owner, err := mb.renderer.VolumeOwner(vol)
	if err != nil {
		return volumes.Dir{}, err
	}
	if owner.Set {
		c.HasOwner = true
		c.OwnerUID = int(owner.UID)
		c.OwnerGID = int(owner.GID)
	}
	if vol.Mode != "" {
		mode, err := strconv.ParseUint(vol.Mode, 8, 12)
		if err != nil {
			return volumes.Dir{}, failure.Newf(spec.ReasonCannotStart,
				"invalid mode %q for volume %s: expected an octal mode such as 0700", vol.Mode, vol.Name())
		}
		c.Mode = os.FileMode(mode & 0o777)
		for bit, flag := range map[uint64]os.FileMode{0o4000: os.ModeSetuid, 0o2000: os.ModeSetgid, 0o1000: os.ModeSticky} {
			if mode&bit != 0 {
				c.Mode |= flag
			}
		}
	}

	// The log may not have recorded yet that this node created the volume. It must not be created a second time.
	noted := false
	if !c.Made {
		if noted, err = mb.opts.wasMade(c.UID); err != nil {
			return volumes.Dir{}, err
		}
		c.Made = noted
	}
	if !c.Made && !vol.Added {
		if err := mb.refuseIfStray(c); err != nil {
			return volumes.Dir{}, err
		}
	}

	d, err := mb.opts.Pools.For(c).Ensure(ctx, c)
	if err == nil {
		mb.opts.Pools.For(c).PrepareTrash(c)
		err = mb.fitVolume(d)
	}
	if err != nil {
		return d, err
	}

	hasDefaultAccess := vol.Owner == "" && vol.Mode == spec.DefaultVolumeMode // otherwise the user chose who has access
	if !c.Made && vol.From == "" && hasDefaultAccess {
		if err := mb.share(vol.Template, d.Data, "."); err != nil {
			return d, err
		}
	}
	if !vol.Made && !noted {
		if err := mb.opts.noteMade(c); err != nil {
			return d, err
		}
	}
	return d, mb.take(c)
}

// take claims a volume for the step's epoch. If a higher epoch holds it, that epoch is from a lost part of the log. It
// is reported, and the member waits for an even higher one.
func (mb *Member) take(c volumes.Claim) error {
	err := mb.opts.Pools.For(c).Take(c, mb.step.Epoch, mb.opts.Node)
	if refused, ok := errors.AsType[*volumes.Error](err); !ok || refused.Reason() != string(volumes.ErrOldEpoch) {
		return err
	}
	list, lerr := mb.opts.Pools.For(c).List()
	if lerr != nil {
		return errors.Join(err, lerr)
	}
	for _, f := range list {
		if f.Marker.UID == c.UID && f.Epoch >= mb.step.Epoch {
			mb.opts.Reporter.Epoch(f.Epoch)
			return &OvertakenError{Epoch: f.Epoch, err: err}
		}
	}
	return err
}

// OvertakenError means that an epoch can never start, because a higher one has claimed the member's directory.
type OvertakenError struct {
	Epoch uint64
	err   error
}

func (o *OvertakenError) Error() string { return o.err.Error() }

func (o *OvertakenError) Unwrap() error { return o.err }

// ClaimOf identifies a volume of the log to the pool.
func ClaimOf(c *state.Cluster, vol *state.Volume) volumes.Claim {
	return volumes.Claim{
		ClusterID: c.ID, Namespace: vol.Namespace, Set: vol.Set, Template: vol.Template,
		Ordinal: vol.Ordinal, Name: vol.ClaimName(), UID: vol.UID, Made: vol.Made, From: vol.From,
		Revived: vol.Revived, Class: vol.StorageClass, Path: vol.Path, Run: vol.Run,
	}
}

// claimMade returns the claim of a volume that Ensure has just found or created.
func claimMade(p reconcile.Part, name string) volumes.Claim {
	for _, vol := range p.Volumes {
		if vol.Template == name {
			c := ClaimOf(p.Cluster, vol)
			c.Made = true
			return c
		}
	}
	return volumes.Claim{}
}

func volumeReport(vol *state.Volume, event, path string, f *failure.Error) state.VolumeReport {
	r := state.VolumeReport{Namespace: vol.Namespace, Name: vol.Name(), UID: vol.UID, Event: event, Path: path}
	if f != nil {
		r.Reason, r.Message = f.Reason, f.Message
	}
	return r
}

// movedAway reports whether a volume has left the path that the member was started with, as when supd's data directory
// was moved.
func (mb *Member) movedAway(vol *state.Volume) bool {
	d, err := mb.opts.Pools.Where(ClaimOf(mb.part.Cluster, vol))
	if err != nil || !vol.Made || vol.Path == "" || vol.Path == d.Data {
		return false
	}
	_, err = os.Stat(vol.Path)
	return errors.Is(err, os.ErrNotExist)
}

// noteRunning completes the records in the volume of a running member. An earlier release may have started the member, or
// a disk may have been mounted since.
func (mb *Member) noteRunning(vol *state.Volume) {
	if !vol.Made {
		return
	}
	if err := mb.opts.Pools.Of(vol.StorageClass).NoteRunning(claimMade(mb.part, vol.Template)); err != nil {
		mb.opts.Logger.Warn("failed to record the running member in its volume, continuing anyway",
			"namespace", vol.Namespace, "volume", vol.Name(), "err", err)
	}
}

// reportMade reports a directory that an earlier agent created but did not report. It creates nothing, because the
// member is already running in it.
func (mb *Member) reportMade(ctx context.Context, vol *state.Volume) error {
	if vol.Made && vol.Reason == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, diskTimeout)
	defer cancel()
	c := ClaimOf(mb.part.Cluster, vol)
	c.Made = true
	d, err := mb.opts.Pools.For(c).Ensure(ctx, c)
	if errors.Is(err, volumes.ErrOutdated) { // the member keeps its own directory, and findReplaced reports the copy
		return nil
	}
	if err != nil {
		return err
	}
	mb.opts.reportUsable(vol, d)
	return nil
}

// Locks returns the lock files that the member's processes may hold beside its volumes. A keeper that has lost its
// records finds the processes by them.
func (mb *Member) Locks() []string {
	if mb.part.Template == nil {
		return nil
	}
	var paths []string
	for _, vol := range mb.part.Volumes { // which volume has them depends on those that existed at the start
		dir, err := mb.opts.Pools.Where(ClaimOf(mb.part.Cluster, vol))
		if err != nil { // the volume has no valid path, so nothing was started in it
			continue
		}
		for _, p := range mb.part.Template.Processes {
			paths = append(paths, dir.Lock(p.Name))
		}
	}
	return paths
}

// RunningMember returns what the log needs to adopt this start of the member after a recovery.
func (mb *Member) RunningMember() *state.RunningMember {
	m := mb.part.Member
	r := &state.RunningMember{
		Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Epoch: m.Epoch, UID: m.UID, Revision: m.Revision, IP: m.IP, Ports: m.Ports,
	}
	for _, vol := range mb.part.Volumes {
		dir, err := mb.opts.Pools.Where(ClaimOf(mb.part.Cluster, vol))
		if err != nil || (vol.Phase != spec.VolumeBound && vol.Phase != spec.VolumePending) {
			continue // the start did not use it
		}
		r.Volumes = append(r.Volumes, state.FoundVolume{
			Namespace: vol.Namespace, Set: vol.Set, Template: vol.Template, Ordinal: vol.Ordinal, UID: vol.UID, Path: dir.Data,
			StorageClass: vol.StorageClass,
		})
	}
	return r
}
