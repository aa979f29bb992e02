package storage

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/quota"
	"supd/volumes"
)

// projects is the part of the pool that assigns directories to projects.
type projects interface {
	Project(c volumes.Claim) (volumes.Project, error)
	SetProject(ctx context.Context, c volumes.Claim, project uint32) error
}

// limitTask brings the project quota of one volume in line with its size. The directory's tag and the kernel's limit
// are the only state, so the task can be repeated after any interruption.
type limitTask struct {
	pool   projects
	keeper Keeper
	log    *slog.Logger

	claim volumes.Claim
	size  spec.Quantity
	// template is the member's, or nil.
	template *spec.Template
	// last is the previous outcome.
	last state.SizeLimit
	// starting means that the member is about to start. Only then can its files change their project.
	starting bool
}

// projectChoices is how many project IDs a volume can choose from.
const projectChoices = 8

// projectsOf returns the project IDs that a volume may use. They follow from its UID, so a copy of the volume has others,
// and a directory that was moved here from another volume is recognized.
func projectsOf(uid string) (ids []uint32) {
	first := crc32.ChecksumIEEE([]byte(uid))
	for i := range uint32(projectChoices) {
		ids = append(ids, quota.FirstID+(first+i)%quota.IDs)
	}
	return ids
}

// owns reports whether the directory has one of the volume's own project IDs.
func (t limitTask) owns(p volumes.Project) bool {
	return slices.Contains(projectsOf(t.claim.UID), p.Tag.Project)
}

// assigned reports whether all of the volume's files are in its project.
func (t limitTask) assigned(p volumes.Project) bool { return t.owns(p) && p.Tag.Inherit }

func (t limitTask) advisory(reason, format string, args ...any) state.SizeLimit {
	return state.SizeLimit{Size: t.size, Reason: reason, Message: failure.OneLine(fmt.Sprintf(format, args...))}
}

// enforce sets the limit if it can, and returns the outcome. An error is part of the outcome, and is returned too.
func (t limitTask) enforce(ctx context.Context) (state.SizeLimit, error) {
	p, err := t.pool.Project(t.claim)
	if err != nil {
		return t.advisory(spec.SizeFailed, "%v", err), err
	}
	out, err := t.limit(ctx, p)
	switch {
	case err == nil:
		return out, nil
	case errors.Is(err, keeper.ErrNoQuota):
		return t.advisory(spec.SizeNoProjectQuota, "project quotas are not enabled on the volume's %s file system", p.FileSystem), nil
	case errors.Is(err, keeper.ErrDown) && !t.starting && t.last.Size == t.size && t.last.Reason != "":
		return t.last, err // a restart of the keeper must not hide the known cause
	}
	return t.failed(p, "failed to set the limit", err), err
}

// failed returns the outcome after an error. It includes the earlier limit if the file system still reports it.
func (t limitTask) failed(p volumes.Project, what string, err error) state.SizeLimit {
	out := t.advisory(spec.SizeFailed, "%s: %v", what, err)
	if t.assigned(p) && p.Size == t.last.Bytes {
		out.Bytes = p.Size
	}
	return out
}

// limitStep is what limit must do for a volume.
type limitStep int

const (
	// keepLimit changes nothing.
	keepLimit limitStep = iota
	// liftLimit removes the limit.
	liftLimit
	// changeLimit sets the limit of the project that the volume's files are in.
	changeLimit
	// assignProject puts the volume's files into a project first.
	assignProject
)

// decide returns the step for a volume that should be limited to size bytes. The outcome is set for keepLimit and liftLimit.
func (t limitTask) decide(p volumes.Project, size int64) (limitStep, state.SizeLimit) {
	assigned := t.assigned(p)
	switch {
	case size == 0:
		return liftLimit, t.advisory(spec.SizeUnspecified, "the volume has no size, so it can fill the disk")
	case assigned && p.Size == size:
		return keepLimit, t.enforced(p)
	case assigned && !t.starting && t.last.Reason == spec.SizeExceeded && t.last.Size == t.size:
		return keepLimit, t.last // a running member must not get a limit just because its usage has dipped below it
	case assigned:
		return changeLimit, state.SizeLimit{}
	case p.OwnDisk && p.Size <= size:
		return keepLimit, t.smallDisk(p)
	case p.FileSystem == "":
		return keepLimit, t.advisory(spec.SizeNoProjectQuota, "the volume is not on XFS or ext4, so it cannot have a project quota")
	case p.Tag.Project != 0 && !quota.Managed(p.Tag.Project):
		return keepLimit, t.advisory(spec.SizeForeignProject, "the directory is in project %d, which supd did not assign. "+
			"To let supd manage its quota, stop the member and run on the node: chattr -p 0 -P %s",
			p.Tag.Project, spec.ShellWord(p.Path))
	case !t.starting && t.owns(p) && t.last.Reason == spec.SizeFailed:
		return keepLimit, t.last // it has the reason why the last start could not assign all files
	}
	return assignProject, state.SizeLimit{}
}

func (t limitTask) limit(ctx context.Context, p volumes.Project) (state.SizeLimit, error) {
	size, err := t.size.Bytes()
	if err != nil {
		return state.SizeLimit{}, err
	}
	if block := p.BlockSize; block > 0 { // XFS would round the limit up, and ext4 down
		size = (size + block - 1) / block * block
	}
	switch step, outcome := t.decide(p, size); step {
	case liftLimit:
		return outcome, t.lift(ctx, p)
	case changeLimit:
		return t.setLimit(ctx, p, p.Tag.Project, size)
	case assignProject:
		return t.assign(ctx, p, size)
	default:
		return outcome, nil
	}
}

// assign puts the volume's files into a project and limits it, if the member is about to start.
func (t limitTask) assign(ctx context.Context, p volumes.Project, size int64) (state.SizeLimit, error) {
	project, err := t.choose(ctx, p)
	if err != nil {
		return state.SizeLimit{}, err
	}
	if !t.starting {
		return t.advisory(spec.SizeNextStart, "the limit is set when the member next starts"), nil
	}
	if _, err := t.quota(ctx, p, project, new(int64(0))); err != nil { // an earlier user of the ID may have left a limit
		return state.SizeLimit{}, err
	}
	if err := t.setProject(ctx, project); err != nil {
		return state.SizeLimit{}, err
	}
	return t.setLimit(ctx, p, project, size)
}

// choose returns the project that an interrupted attempt has chosen, or else one that has no files.
func (t limitTask) choose(ctx context.Context, p volumes.Project) (uint32, error) {
	ids := projectsOf(t.claim.UID)
	if t.owns(p) {
		ids = []uint32{p.Tag.Project}
	}
	for _, id := range ids {
		if usage, err := t.quota(ctx, p, id, nil); err != nil || usage.Files == 0 || t.owns(p) {
			return id, err
		}
	}
	return 0, fmt.Errorf("all %d project IDs that the volume can use, from %d on, are in use by other files", len(ids), ids[0])
}

// setLimit limits a volume whose files are in project.
func (t limitTask) setLimit(ctx context.Context, p volumes.Project, project uint32, size int64) (state.SizeLimit, error) {
	usage, err := t.quota(ctx, p, project, nil)
	if err != nil {
		return state.SizeLimit{}, err
	}

	raisesLimit := usage.Limit > 0 && usage.Limit <= size
	if usage.Bytes >= size && !raisesLimit {
		_, err := t.quota(ctx, p, project, new(int64(0)))
		return t.advisory(spec.SizeExceeded, "the volume has already reached its size (%s), so a limit would block all writes", t.size), err
	}
	if usage.Limit != size {
		if _, err := t.quota(ctx, p, project, &size); err != nil {
			return state.SizeLimit{}, err
		}
	}

	// The file system's own report shows whether the limit is in effect.
	switch p, err = t.pool.Project(t.claim); {
	case err != nil:
		return state.SizeLimit{}, err
	case p.Size == size:
		return t.enforced(p), nil
	case p.Size < size: // the limit stays, and applies if the file system is enlarged
		return t.smallDisk(p), nil
	}
	return t.advisory(spec.SizeNoProjectQuota, "the volume's %s file system accepted the limit but does not report it", p.FileSystem), t.lift(ctx, p)
}

// enforced returns the outcome for a volume whose limit statfs reports.
func (t limitTask) enforced(p volumes.Project) state.SizeLimit {
	out := state.SizeLimit{Size: t.size}
	if p.FileSystem == volumes.Ext4 {
		if name := exemptProcess(t.template); name != "" {
			out = t.advisory(spec.SizePrivileged, "process %s has the capability SYS_RESOURCE, so ext4 lets it exceed the limit", name)
		}
	}
	out.Bytes = p.Size
	return out
}

func (t limitTask) smallDisk(p volumes.Project) state.SizeLimit {
	if p.OwnDisk {
		return t.advisory(spec.SizeOwnDisk, "the volume needs no limit, because it has its own file system, which is not larger than its size")
	}
	return t.advisory(spec.SizeSmallDisk, "the volume's size (%s) is larger than the file system that it shares with other volumes", t.size)
}

// exemptProcess returns the name of a process that has CAP_SYS_RESOURCE, or "".
func exemptProcess(template *spec.Template) string {
	if template == nil {
		return ""
	}
	for _, proc := range template.Processes {
		names, limited := proc.CapabilityList()
		if limited && !slices.Contains(names, "SYS_RESOURCE") {
			continue
		}
		if proc.Runtime() == spec.PulledImage { // it has the capability only on request
			if limited {
				return proc.Name
			}
			continue
		}

		// A process whose user is not found does not start.
		if acc, err := (render.Host{Privileged: true}).FindAccount(proc.User, "", nil); err == nil && (limited || acc.UID == 0) {
			return proc.Name
		}
	}
	return ""
}

// remove undoes enforce, for a node that does not enforce sizes. The outcome is zero unless a limit may remain.
func (t limitTask) remove(ctx context.Context) (state.SizeLimit, error) {
	p, err := t.pool.Project(t.claim)
	if err != nil && t.last.Bytes == 0 { // the next start reports an unusable directory
		return state.SizeLimit{}, nil
	}
	if err != nil {
		return t.last, err
	}
	err = t.lift(ctx, p)
	if t.starting && quota.Managed(p.Tag.Project) { // without Inherit, new files have no limit whatever the keeper did
		if err := t.setProject(ctx, 0); err != nil {
			return t.advisory(spec.SizeFailed, "failed to remove the limit: %v", err), err
		}
		return state.SizeLimit{}, nil
	}
	if err != nil {
		return t.failed(p, "failed to remove the limit", err), err
	}
	return state.SizeLimit{}, nil
}

// lift removes the limit of the volume's own project.
func (t limitTask) lift(ctx context.Context, p volumes.Project) error {
	if !t.owns(p) {
		return nil
	}
	if _, err := t.quota(ctx, p, p.Tag.Project, new(int64(0))); !errors.Is(err, keeper.ErrNoQuota) {
		return err
	}
	return nil
}

func (t limitTask) quota(ctx context.Context, p volumes.Project, project uint32, limit *int64) (quota.Usage, error) {
	ctx, cancel := context.WithTimeout(ctx, reconcile.KeeperTimeout)
	defer cancel()
	return t.keeper.Quota(ctx, keeper.Quota{Dev: p.Dev, Project: project, Limit: limit})
}

func (t limitTask) setProject(ctx context.Context, project uint32) error {
	t.log.Info("changing the quota project of the volume's files", "namespace", t.claim.Namespace, "volume", t.claim.Name, "project", project)
	ctx, cancel := context.WithTimeout(ctx, diskTimeout)
	defer cancel()
	err := t.pool.SetProject(ctx, t.claim, project)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("changing the project of the volume's files timed out after %s, and continues at the member's next start", diskTimeout)
	}
	return err
}
