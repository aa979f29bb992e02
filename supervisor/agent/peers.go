package agent

import (
	"time"

	"supd/supervisor/agent/hooks"
	"supd/supervisor/agent/storage"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
)

// hookRetry is the backoff state of a failing onPeersChanged or onCertificate hook.
type hookRetry struct {
	failures int
	at       time.Time // the earliest next attempt
}

func (r *hookRetry) failed(now time.Time) {
	r.failures++
	r.at = now.Add(retry.Backoff(r.failures, time.Second, time.Minute))
}

// peersCall returns the onPeersChanged hook that is due, if any. It is due when
//   - the process runs and is past postStart,
//   - it has not been given the current list of members, and
//   - its files have been rendered from that list.
func (r *runtime) peersCall(t *spec.Template, now time.Time) (hooks.Call, bool) {
	if r.prepared.hash != r.hash {
		return hooks.Call{}, false
	}
	for _, proc := range t.Processes {
		p := r.procs[proc.Name]
		if !spec.OnNewPeers.In(proc) || p == nil {
			continue
		}
		pastPostStart := p.pid != 0 && p.post.known && !p.post.pending
		if !pastPostStart || now.Before(p.peers.at) {
			continue
		}

		mark, ok := r.peers[proc.Name]
		if !ok || mark.Epoch != p.epoch { // the list that it was started with is no longer known
			r.peers[proc.Name] = &storage.PeersKnown{Epoch: p.epoch, Start: r.part.Peers}
			continue
		}
		if mark.By(p.exec) != r.part.Peers && r.acceptsHook(proc.Name, spec.OnNewPeers.Hook(), now) {
			return hooks.Call{Hook: spec.OnNewPeers.Hook(), Process: proc.Name, Exec: p.exec, Peers: r.part.Peers}, true
		}
	}
	return hooks.Call{}, false
}

// peersHookDone records the result of onPeersChanged. A failure is retried with backoff.
func (r *runtime) peersHookDone(p *procRuntime, c hooks.Call, status spec.HookStatus, now time.Time) {
	if status.State != spec.HookSucceeded {
		p.peers.failed(now)
		return
	}
	p.peers = hookRetry{}
	if known := r.peers[c.Process]; known != nil {
		*known = known.With(c.Exec, c.Peers)
	}
}
