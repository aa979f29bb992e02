package reconcile

import (
	"slices"

	"supd/supervisor/agent/failure"
	"supd/supervisor/spec"
	"supd/volumes"
)

// VolumeHistory is the history of one volume, as needed to start its member.
type VolumeHistory struct {
	Template, Name string
	// Added: the volume was added to a member that had run, so the once steps were done before it existed.
	Added     bool
	UseRecord volumes.UseRecord
}

// OnceDue reports whether a once step must run. Every volume that the step refers to (all, if it refers to none) must be
// new. The step never runs on a directory that the member has used, even if it was renamed since. A Failure means that
// an operator must decide.
func OnceDue(step string, names []string, all []VolumeHistory) (bool, *failure.Error) {
	var used, fresh []VolumeHistory
	for _, v := range all {
		switch {
		case len(names) > 0 && !slices.Contains(names, v.Template):
		case v.UseRecord.Used:
			used = append(used, v)
		default:
			fresh = append(fresh, v)
		}
	}

	if len(used) == 0 {
		return !slices.ContainsFunc(fresh, func(v VolumeHistory) bool { return slices.Contains(v.UseRecord.Once, step) }), nil
	}

	for _, v := range fresh {
		// An additional volume needs nothing. One that replaces an earlier volume may.
		for _, old := range used {
			if !v.Added && slices.Contains(old.UseRecord.Beside, v.Template) {
				return false, failure.Newf(spec.ReasonInitWaits,
					"init step %s runs only on new volumes. "+
						"Volume %s is new because it replaces a released or abandoned volume, but volume %s already has data. "+
						"Reference ${volume.%s} in the step so that it applies only to the new volume, "+
						"remove the step from the definition, or release %s too",
					step, v.Name, old.Name, v.Template, old.Name)
			}
		}
	}
	return false, nil
}

// JoinedIn reports whether onJoin is recorded in each volume that the hook refers to (all, if it refers to none). Volumes
// that were added since do not count.
func JoinedIn(step string, names []string, all []VolumeHistory) bool {
	scope := slices.DeleteFunc(slices.Clone(all), func(v VolumeHistory) bool { return len(names) > 0 && !slices.Contains(names, v.Template) })
	if slices.ContainsFunc(scope, func(v VolumeHistory) bool { return !v.Added }) {
		scope = slices.DeleteFunc(scope, func(v VolumeHistory) bool { return v.Added })
	}
	return !slices.ContainsFunc(scope, func(v VolumeHistory) bool { return !slices.Contains(v.UseRecord.Once, step) })
}
