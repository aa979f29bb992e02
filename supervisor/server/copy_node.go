package server

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// Copier is the part of this node's agent that copies volumes.
type Copier interface {
	// Check checks this node's part of a copy. It changes no volume.
	Check(ctx context.Context, q api.CopyQuestion) (api.CopyCheck, error)
	// Progress returns the passes that this node is running.
	Progress() []api.CopyProgress
	// Admit refuses a request for a volume unless the log shows that node peer must copy it now.
	Admit(ctx context.Context, peer string, req api.CopyRequest) error
	// Send serves a request that Admit has accepted, and closes conn.
	Send(ctx context.Context, peer string, req api.CopyRequest, conn io.ReadWriteCloser)
}

// copyPath is the route over which a node sends a volume.
const copyPath = internalPath + "copy"

// copyCheckTimeout bounds the check on one node. The source walks through its volumes for most of that time.
const copyCheckTimeout = 4 * time.Second

// copyQuestion asks whether sources, which belong to one member and are on one node, can be copied to node to.
func copyQuestion(sources []*state.Volume, to string, accepted state.OutsidePaths) api.CopyQuestion {
	first := sources[0]
	return api.CopyQuestion{
		Namespace: first.Namespace, Set: first.Set, Ordinal: first.Ordinal, From: first.Node, To: to,
		Sources: xslices.Map(sources, (*state.Volume).Name), AcceptOutside: accepted,
	}
}

// checkCopy asks the source and then the destination of a copy. An error means that a node could not be asked.
func (s *Server) checkCopy(ctx context.Context, v *state.View, q api.CopyQuestion) (api.CopyCheck, error) {
	q.Index = s.opts.Store.View().Index // v may include a command that is not proposed yet
	if len(q.Sources) == 0 || q.From == q.To {
		return s.checkCopyOn(ctx, v, q.To, q)
	}

	source, err := s.checkCopyOn(ctx, v, q.From, q)
	if err != nil || source.Problem != "" {
		return source, err
	}

	q.Bytes, q.Owners = source.Bytes, source.Owners
	q.ClassBytes = source.ClassBytes
	check, err := s.checkCopyOn(ctx, v, q.To, q)
	check.Coverage, check.LeftOut = source.Coverage, source.LeftOut
	check.Length, check.Tracked = source.Length, source.Tracked
	check.Temporary, check.SortingLibc = source.Temporary, source.SortingLibc
	return check, err
}

func (s *Server) checkCopyOn(ctx context.Context, v *state.View, node string, q api.CopyQuestion) (api.CopyCheck, error) {
	ctx, cancel := context.WithTimeout(ctx, copyCheckTimeout)
	defer cancel()

	switch {
	case v.Node(node) == nil:
		return api.CopyCheck{}, spec.Errorf(spec.CodeNotFound, "node %s not found", node)
	case s.opts.Copier == nil:
		return api.CopyCheck{Coverage: api.CheckedAll}, nil
	case node == s.opts.Node:
		return s.opts.Copier.Check(ctx, q)
	}

	c, err := s.nodeClient(node)
	if err != nil {
		return api.CopyCheck{}, err
	}
	check, err := c.NodeCheckCopy(ctx, q)
	if err != nil && asError(err).Reason == api.ReasonNoDaemon {
		return check, refused(api.ReasonNoDaemon, "cannot check the volumes on node %s, because the node is not responding: %s", node, asError(err).Message)
	}
	return check, err
}

// copyProgress fetches the progress of copies from their nodes, in the order of copies. A copy whose node is not running
// a pass is omitted. If a node does not respond, the result has the others' progress, together with the error.
func (s *Server) copyProgress(ctx context.Context, v *state.View, copies []*state.Volume) ([]api.CopyProgress, error) {
	ctx, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()

	var nodes []string
	for _, vol := range copies {
		if _, running := v.CopyTaskOf(vol); running {
			nodes = xslices.AppendNew(nodes, vol.Node)
		}
	}

	passes, errs := make([][]api.CopyProgress, len(nodes)), make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() { passes[i], errs[i] = s.copyProgressOn(ctx, node) })
	}
	wg.Wait()

	all := slices.Concat(passes...)
	var out []api.CopyProgress
	for _, vol := range copies { // the name includes a part of the UID, so it does not recur in another namespace
		if p, ok := xslices.Find(all, func(p api.CopyProgress) bool { return p.Volume == vol.Name() }); ok {
			out = append(out, p)
		}
	}
	return out, errors.Join(errs...)
}

func (s *Server) copyProgressOn(ctx context.Context, node string) ([]api.CopyProgress, error) {
	switch {
	case s.opts.Copier == nil:
		return nil, nil
	case node == s.opts.Node:
		return s.opts.Copier.Progress(), nil
	}
	c, err := s.nodeClient(node)
	if err != nil {
		return nil, err
	}
	return c.NodeCopyProgress(ctx)
}

// needCopier wraps a handler that only a node with a Copier can serve.
func needCopier(h handlerFunc) handlerFunc {
	return func(s *Server, w http.ResponseWriter, r *http.Request) error {
		if s.opts.Copier == nil {
			return spec.Errorf(spec.CodeNotFound, "node %s does not copy volumes", s.opts.Node)
		}
		return h(s, w, r)
	}
}

func (s *Server) nodeCheckCopy(w http.ResponseWriter, r *http.Request) error {
	var in api.CopyQuestion
	if err := decodeFromNode(r, &in); err != nil {
		return err
	}
	check, err := s.opts.Copier.Check(r.Context(), in)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, check)
}

func (s *Server) nodeCopyProgress(w http.ResponseWriter, _ *http.Request) error {
	return writeJSON(w, http.StatusOK, s.opts.Copier.Progress())
}

// OpenCopy opens the connection over which another node sends a volume to this one.
func (s *Server) OpenCopy(ctx context.Context, node string, req api.CopyRequest) (io.ReadWriteCloser, error) {
	c, err := s.nodeClient(node)
	if err != nil {
		return nil, err
	}
	return c.NodeCopy(ctx, req)
}

// nodeCopy sends a volume to the destination of its move. Workers may call it, so the Copier decides by the node in the
// caller's certificate.
func (s *Server) nodeCopy(w http.ResponseWriter, r *http.Request) error {
	var in api.CopyRequest
	if err := decodeFromNode(r, &in); err != nil {
		return err
	}
	peer := callerOf(r).Node
	if err := s.opts.Copier.Admit(r.Context(), peer, in); err != nil {
		return err
	}

	leave, err := s.sessions.enter()
	if err != nil {
		return err
	}
	defer leave()
	conn, from, err := s.hijack(w)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(r.Context())
	var ending sync.WaitGroup
	defer ending.Wait()
	defer cancel()
	ending.Go(func() {
		select {
		case <-s.ending:
			cancel()
		case <-ctx.Done():
		}
	})

	s.opts.Copier.Send(ctx, peer, in, struct {
		io.Reader
		io.WriteCloser
	}{from, conn})
	return nil
}
