package server

import (
	"context"
	"net/http"

	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// upgradeKeeper upgrades any node's keeper to the binary on that node's disk.
func (s *Server) upgradeKeeper(w http.ResponseWriter, r *http.Request) error {
	node := r.PathValue("name")
	if s.opts.Store.View().Node(node) == nil {
		return spec.Errorf(spec.CodeNotFound, "node %s not found", node)
	}
	if node == s.opts.Node {
		return s.nodeUpgradeKeeper(w, r)
	}

	c, err := s.nodeClientWithTimeout(node, client.UpgradeTimeout)
	if err != nil {
		return err
	}
	done, err := c.NodeUpgradeKeeper(r.Context(), s.opts.Node, who(r))
	if err != nil {
		if e := asError(err); e.Code == spec.CodeNoLeader && (e.Reason == api.ReasonNoDaemon || e.Reason == api.ReasonUnknown) {
			return unreachable("cannot upgrade the keeper on node "+node, err)
		}
		return err
	}
	return writeJSON(w, http.StatusOK, done)
}

func unreachable(what string, err error) error {
	e := asError(err)
	return withReason(spec.CodeNoLeader, e.Reason, "%s because the node is not responding: %s", what, e.Message)
}

// nodeUpgradeKeeper upgrades this node's keeper to the binary on disk.
func (s *Server) nodeUpgradeKeeper(w http.ResponseWriter, r *http.Request) error {
	// The outcome must be logged even if the client hangs up.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), client.UpgradeTimeout)
	defer cancel()
	done, err := s.opts.Keeper.Upgrade(ctx)
	if err != nil {
		s.log.Warn("failed to upgrade the keeper", "who", who(r), "err", err)
		return err
	}
	done.Node = s.opts.Node
	s.log.Info("keeper upgraded", "who", who(r), "from", done.From, "version", done.Version, "pid", done.PID)
	return writeJSON(w, http.StatusOK, done)
}

// nodeKeeper responds with the status of this node's keeper.
func (s *Server) nodeKeeper(w http.ResponseWriter, r *http.Request) error {
	k, err := s.opts.Keeper.Status(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, k)
}

// keeperStatus returns the status of a node's keeper.
func (s *Server) keeperStatus(ctx context.Context, node string) (*spec.KeeperStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()
	if node == s.opts.Node {
		k, err := s.opts.Keeper.Status(ctx)
		if err != nil {
			return nil, err
		}
		return &k, nil
	}
	c, err := s.nodeClient(node)
	if err != nil {
		return nil, err
	}
	k, err := c.NodeKeeper(ctx)
	if err != nil {
		return nil, err
	}
	return &k, nil
}
