package reconcile

import (
	"cmp"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

// TemplateStopTimeout returns the stop timeout that a revision has stored for a process. It applies where no save is awaited: to
// init steps, and to the restart of a process that has failed a probe and may hang.
func TemplateStopTimeout(p spec.Process) time.Duration {
	return cmp.Or(p.Stop.Timeout, new(spec.DefaultStopTimeout)).D()
}

// saveTimeouts returns Part.SaveTimeouts.
//
// A set with failover and several members keeps the usual timeout. Its servers sync their append-only files before they save, and a
// hung member would otherwise delay a change of primary.
func saveTimeouts(v *state.View, p Part) (timeouts map[string]time.Duration) {
	if p.Template == nil || (p.Template.Replication() != nil && p.Set.Replicas() > 1) {
		return nil
	}

	for _, proc := range p.Template.Processes {
		if !builtin.SavesAtStop(proc.Exec) || hasChosenTimeout(v, p, proc) {
			continue
		}
		if timeouts == nil {
			timeouts = map[string]time.Duration{}
		}

		// A member that hangs in a rollout never gets the new revision, so a timeout in the latest definition must reach it too.
		timeouts[proc.Name] = builtin.SaveTimeout
		if latest := writtenTimeout(p.Set.Spec.Processes, proc.Name); latest != nil {
			timeouts[proc.Name] = latest.D()
		}
	}
	return timeouts
}

// hasChosenTimeout reports whether a user has written the stop timeout of a process's revision, in the set or in a Program. The
// template alone cannot tell the default from the same value.
func hasChosenTimeout(v *state.View, p Part, proc spec.Process) bool {
	if TemplateStopTimeout(proc) != spec.DefaultStopTimeout.D() {
		return true
	}
	if source := p.Revision.Source; source != nil && writtenTimeout(source.Processes, proc.Name) != nil {
		return true
	}

	own := spec.ByImage(func(name string) *spec.ProgramSpec {
		if program := v.Program(p.Key.Namespace, name); program != nil {
			return &program.Spec
		}
		return nil
	})(proc.Image)
	return proc.Runtime() == spec.EmulatedImage && own != nil && own.Stop.Timeout != nil
}

// writtenTimeout returns the stop timeout that a definition gives a process, or nil.
func writtenTimeout(processes []spec.Process, name string) *spec.Duration {
	if i := slices.IndexFunc(processes, func(p spec.Process) bool { return p.Name == name }); i >= 0 {
		return processes[i].Stop.Timeout
	}
	return nil
}
