package reconcile

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/sys/xslices"
)

// BackupsRequested returns the backups that the log expects the member to be running. nodeRun identifies this start of
// supd, so a run that an earlier start may have begun is never repeated.
func (p Part) BackupsRequested(nodeRun string) (out []state.Backup) {
	if p.Member == nil || p.Member.Desired != state.DesiredRun {
		return nil
	}
	if p.Set == nil || p.Template == nil || p.Newest == nil {
		return nil
	}

	for _, r := range p.Set.Backups {
		requestedHere := r.Running != nil && r.Running.On(p.Member) && r.Running.NodeRun == nodeRun
		if b, defined := p.Newest.Backup(r.Name); defined && requestedHere {
			out = append(out, state.Backup{BackupRecord: r, Definition: b})
		}
	}
	return out
}

// HasBackup reports whether a run has a result.
func (r HookResults) HasBackup(run uint64) bool {
	return slices.ContainsFunc(r.Backups, func(b state.BackupResult) bool { return b.Run == run })
}

// WithBackup returns r with the result of a run. It keeps only the results of requested runs, because the log has
// ended the others.
func (r HookResults) WithBackup(result state.BackupResult, requested []state.Backup) HookResults {
	r.Backups = xslices.Filter(append(slices.Clip(r.Backups), result), func(b state.BackupResult) bool { return HasRun(requested, b.Run) })
	return r
}

// HasRun reports whether a run is among those that BackupsRequested returned.
func HasRun(requested []state.Backup, run uint64) bool {
	return slices.ContainsFunc(requested, func(b state.Backup) bool { return b.Running.ID == run })
}
