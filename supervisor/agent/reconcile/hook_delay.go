package reconcile

import (
	"slices"
	"strings"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// signalPatience is how long a signal waits for a process that may need it to become ready, as after a change of its peers.
const signalPatience = time.Minute

// HookDelay returns how long after its exec a process can be given a hook that announces a change. Until a program has installed its
// handler, a signal kills it. started and wasReady describe that exec.
func (p Part) HookDelay(proc spec.Process, hook string, started, wasReady bool) time.Duration {
	isProbed := proc.Startup != nil || proc.Readiness != nil
	namesPID := func(word string) bool { return strings.Contains(word, keeper.MainPIDVariable) }
	signals := proc.Hooks[hook].Signal != "" || slices.ContainsFunc(proc.Hooks[hook].Command, namesPID)

	switch {
	case (proc.Startup != nil && started) || (isProbed && wasReady):
		return 0
	case hook == spec.HookOnReload && isProbed: // the planner restarts a member that does not become ready
		return spec.DefaultProgressDeadline.D()
	case hook == spec.HookOnReload && p.Set != nil:
		return p.Set.Spec.ProvenAfter()
	case signals && isProbed:
		return signalPatience
	case signals:
		return steadyRun
	}
	return 0
}
