package agent

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"supd/supervisor/agent/probe"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/redact"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// watches are the probes that run on this node, for callers outside the loop.
type watches struct {
	mu sync.Mutex // guards of
	of map[reconcile.Key][]watched
}

type watched struct {
	process  string
	epoch    uint64
	watch    *probe.Watch
	redactor *redact.Redactor
}

func newWatches() *watches { return &watches{of: map[reconcile.Key][]watched{}} }

func (w *watches) add(k reconcile.Key, x watched) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.of[k] = append(w.of[k], x)
}

func (w *watches) drop(k reconcile.Key, watch *probe.Watch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.of[k] = slices.DeleteFunc(w.of[k], func(x watched) bool { return x.watch == watch })
	if len(w.of[k]) == 0 {
		delete(w.of, k)
	}
}

// all returns the newest watch of each process of a member, sorted by process.
func (w *watches) all(k reconcile.Key) []watched {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []watched
	for _, x := range slices.Backward(w.of[k]) {
		if !slices.ContainsFunc(out, func(o watched) bool { return o.process == x.process }) {
			out = append(out, x)
		}
	}
	slices.SortFunc(out, func(a, b watched) int { return strings.Compare(a.process, b.process) })
	return out
}

// Probes returns the newest result of each probe of a member on this node.
func (a *Agent) Probes(namespace, member string) ([]spec.ProbeStatus, error) {
	k, err := a.localKey(namespace, member)
	if err != nil {
		return nil, err
	}
	out := []spec.ProbeStatus{}
	for _, x := range a.watches.all(k) {
		for _, last := range x.watch.Results() {
			last.Message, last.Output = x.redactor.Apply(last.Message), x.redactor.Apply(last.Output)
			out = append(out, probeStatus(x.process, last))
		}
	}
	return out, nil
}

func probeStatus(process string, l probe.Last) spec.ProbeStatus {
	s := spec.ProbeStatus{
		Process: process, Probe: string(l.Kind), Passing: l.Passing, InARow: l.Run,
		Took: spec.Duration(l.Took.Round(time.Microsecond)), Message: l.Message, Output: l.Output,
	}
	switch {
	case l.At.IsZero():
		return s
	case l.OK:
		s.Result = "pass"
	case l.Void, l.Wait:
		s.Result = "void"
	default:
		s.Result = "fail"
	}
	at := l.At.UTC().Round(0)
	s.At = &at
	return s
}

// MayStop runs the mayStop probe of a member on this node now, for the epoch in q. An error means that the answer is
// unknown, which counts as no. The answer is also reported like a scheduled probe's.
func (a *Agent) MayStop(ctx context.Context, q api.MayStopRequest) (api.MayStop, error) {
	var none api.MayStop
	k, err := a.localKey(q.Namespace, q.Member)
	if err != nil {
		return none, err
	}
	began := time.Now()
	for _, x := range a.watches.all(k) {
		if x.epoch != q.Epoch || !x.watch.Has(probe.MayStop) {
			continue
		}
		st, err := x.watch.Ask(ctx)
		if err != nil {
			return none, spec.Errorf(spec.CodeRefused, "cannot run the mayStop probe of member %s: %v", q.Member, err)
		}
		return api.MayStop{MayStop: st.MayStop, Took: spec.Duration(time.Since(began))}, nil
	}
	return none, spec.Errorf(spec.CodeRefused,
		"cannot run the mayStop probe of member %s: the member is not running on this node with epoch %d", q.Member, q.Epoch)
}

// localKey returns the key of a member. It fails if the member is assigned to another node.
func (a *Agent) localKey(namespace, member string) (reconcile.Key, error) {
	k, err := reconcile.ParseKey(namespace, member)
	if err != nil {
		return reconcile.Key{}, err
	}
	if m := a.opts.Views.View().Member(namespace, k.Set, k.Ordinal); m != nil && m.Node != a.opts.Node {
		return reconcile.Key{}, spec.Errorf(spec.CodeNotFound, "member %s is on node %s, not on %s", member, m.Node, a.opts.Node)
	}
	return k, nil
}
