package server

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
)

// Meter measures this node.
type Meter interface {
	// Measure returns well within ownerTimeout. The caller must not change the result's maps.
	Measure(ctx context.Context) api.Measured
	// Disks measures only the disks, which is much quicker.
	Disks(ctx context.Context) []api.DiskStats
}

// sees reports whether the caller may see a namespace.
func (c Caller) sees(ns string) bool {
	return len(c.Namespaces) == 0 || slices.Contains(c.Namespaces, ns)
}

func (s *Server) stats(w http.ResponseWriter, r *http.Request) error {
	rd := s.reading()
	c := callerOf(r)
	only := r.PathValue("ns")
	out := explain.Stats(rd.View, s.measureNodes(r.Context(), rd), func(ns string) bool { return c.sees(ns) && (only == "" || only == ns) })
	if len(c.Namespaces) > 0 {
		out.Nodes = []api.NodeStats{}
	}
	setReadHeaders(w, rd)
	return writeJSON(w, http.StatusOK, out)
}

// measureNodes queries all nodes concurrently.
func (s *Server) measureNodes(ctx context.Context, rd explain.Reading) map[string]api.Measured {
	ctx, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()
	out := map[string]api.Measured{}
	var mu sync.Mutex // guards out
	var wg sync.WaitGroup
	for n := range rd.View.Nodes() {
		wg.Go(func() {
			m, err := s.measureNode(ctx, rd, n)
			if err != nil {
				m = api.Measured{Node: api.NodeStats{Reason: err.Error()}, MembersReason: err.Error()}
			}
			mu.Lock()
			defer mu.Unlock()
			out[n.Name] = m
		})
	}
	wg.Wait()
	return out
}

// measureNode skips a node that is not responding to the leader. Without a leader, every node is tried.
func (s *Server) measureNode(ctx context.Context, rd explain.Reading, n *state.Node) (api.Measured, error) {
	if n.Name == s.opts.Node {
		return s.opts.Meter.Measure(ctx), nil
	}
	if rd.Known.View() == nil && explain.NodeState(n, rd.Known) != spec.NodeReady {
		return api.Measured{}, fmt.Errorf("node %s is not responding to the leader", n.Name)
	}
	c, err := s.nodeClient(n.Name)
	if err != nil {
		return api.Measured{}, err
	}
	m, err := c.NodeMeasure(ctx)
	switch {
	case err == nil:
		return m, nil
	case spec.CodeOf(err) == spec.CodeNotFound:
		return m, fmt.Errorf("supd on node %s is too old to report resource usage and must be upgraded", n.Name)
	}
	return m, fmt.Errorf("node %s is not responding: %w", n.Name, err)
}

func (s *Server) nodeStats(w http.ResponseWriter, r *http.Request) error {
	return writeJSON(w, http.StatusOK, s.opts.Meter.Measure(r.Context()))
}
