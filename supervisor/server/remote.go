package server

import (
	"context"
	"net/http"
	"sync"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// ownerTimeout limits a request to another node for information that is not in the log.
const ownerTimeout = 2 * time.Second

// nodeClient returns a client for another node's API.
func (s *Server) nodeClient(node string) (*client.Client, error) {
	return s.nodeClientWithTimeout(node, ownerTimeout)
}

func (s *Server) nodeClientWithTimeout(node string, timeout time.Duration) (*client.Client, error) {
	if s.opts.Store.View().Node(node).Evicted() {
		return nil, refused("NodeEvicted", "node %s is evicted, so no requests are sent to it. For details, run: supctl explain node/%s", node, node)
	}
	addr, ok := s.opts.Cluster.NodeAPI(node)
	if !ok {
		return nil, withReason(spec.CodeNoLeader, spec.ReasonNodeUnknown, "the address of node %s is unknown", node)
	}
	return client.New(s.opts.Scheme+"://"+addr, client.Options{Transport: s.opts.TransportTo(node), RequestTimeout: timeout})
}

// askUsage fetches the disk usage of each volume from its node, concurrently.
func askUsage(s *Server, r *http.Request, objects []object) {
	ctx, cancel := context.WithTimeout(r.Context(), ownerTimeout)
	defer cancel()

	measured := sync.OnceValue(func() map[string]api.Measured { return s.measureNodes(ctx, s.reading()) })
	var wg sync.WaitGroup
	for i := range objects {
		vol, ok := objects[i].value.(spec.Volume)
		if !ok {
			continue
		}
		wg.Go(func() {
			n, err := s.usage(ctx, vol)
			if err != nil {
				vol.Status.UsedBytesReason = err.Error()
			} else {
				vol.Status.UsedBytes, vol.Status.UsedBytesReason = &n, ""
			}
			if class := vol.Spec.StorageClass; class != "" && len(callerOf(r).Namespaces) == 0 { // a limited account sees no node's figures
				vol.Status.ClassFreeBytes = freeBytesOf(class, measured()[vol.Spec.Node])
			}
			objects[i].value = vol
		})
	}
	wg.Wait()
}

func (s *Server) usage(ctx context.Context, vol spec.Volume) (int64, error) {
	if vol.Status.Path == "" {
		return 0, spec.Errorf(spec.CodeNotFound, "the volume has no directory yet")
	}
	if vol.Spec.Node == s.opts.Node {
		return s.opts.Agent.Usage(ctx, vol.Metadata.Namespace, vol.Metadata.Name)
	}
	c, err := s.nodeClient(vol.Spec.Node)
	if err != nil {
		return 0, err
	}
	return c.NodeUsage(ctx, vol.Metadata.Namespace, vol.Metadata.Name)
}

// askNodes fills in the leases, and for a single node also its keeper and trouble. A list only marks the
// voters that cannot vote.
func askNodes(s *Server, r *http.Request, objects []object) {
	if r.PathValue("name") == "" {
		askVotes(s, r, objects)
		askLeases(s, r, objects)
		return
	}

	var k *spec.KeeperStatus
	var err error
	var wg sync.WaitGroup
	wg.Go(func() { k, err = s.keeperStatus(r.Context(), r.PathValue("name")) })
	askTroubles(s, r, objects)
	askLeases(s, r, objects)
	wg.Wait()

	for i := range objects {
		n, ok := objects[i].value.(spec.Node)
		if !ok {
			continue
		}
		n.Status.Keeper, n.Status.KeeperReason = k, ""
		if err != nil {
			n.Status.KeeperReason = err.Error()
		}
		objects[i].value = n
	}
}

// askLeases fetches the expiry times of the nodes' leases from the leader.
func askLeases(s *Server, r *http.Request, objects []object) {
	ctx, cancel := context.WithTimeout(r.Context(), ownerTimeout)
	defer cancel()
	until, err := s.leaseTable(ctx)

	for i := range objects {
		n, ok := objects[i].value.(spec.Node)
		if !ok {
			continue
		}
		t, has := until[n.Metadata.Name]
		switch {
		case err != nil:
			n.Status.LeaseUntilReason = err.Error()
		case !has:
			n.Status.LeaseUntilReason = "NoLease: the leader has not granted this node a lease"
		default:
			n.Status.LeaseUntil, n.Status.LeaseUntilReason = new(t.UTC()), ""
		}
		objects[i].value = n
	}
}

func (s *Server) leaseTable(ctx context.Context) (map[string]time.Time, error) {
	rs := s.opts.Cluster.Status()
	if rs.Leading {
		return s.opts.Control.Leases(), nil
	}
	if rs.Leader == "" || rs.LeaderAPI == "" {
		return nil, spec.Errorf(spec.CodeNoLeader, "NoLeader: there is no leader to grant leases")
	}
	c, err := client.New(s.opts.Scheme+"://"+rs.LeaderAPI, client.Options{Transport: s.opts.TransportTo(rs.Leader), RequestTimeout: ownerTimeout})
	if err != nil {
		return nil, err
	}
	return c.LeaseTable(ctx)
}

// nodeUsage responds with the disk usage of a volume on this node.
func (s *Server) nodeUsage(w http.ResponseWriter, r *http.Request) error {
	q := r.URL.Query()
	n, err := s.opts.Agent.Usage(r.Context(), q.Get("namespace"), q.Get("volume"))
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, api.Usage{UsedBytes: n})
}
