package recovery

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"supd/raftstore"
	"supd/raftstore/state"
	"supd/supervisor/node/identity"
	"supd/supervisor/pki"
	"supd/supervisor/sys/durable"
)

// FromSnapshot restores a cluster from a snapshot file after all voters have lost their Raft stores, with this node as
// its only server. What remains of the node's store is moved aside. The file must come from the node's own cluster, so
// directories and running members are recognized.
func FromSnapshot(o Options, path string) (state.SnapshotMeta, error) {
	id, err := identity.ReadStopped(o.DataDir)
	if err != nil {
		return state.SnapshotMeta{}, err
	}
	v, meta, err := readSnapshotFile(path)
	if err != nil {
		return meta, err
	}
	creds, err := pki.Open(filepath.Join(o.DataDir, "pki"))
	if err != nil {
		return meta, err
	}

	dir := filepath.Join(o.DataDir, "raft")
	in, ierr := raftstore.Inspect(raftstore.Options{Dir: dir, ID: id.ServerID()})
	switch {
	case errors.Is(ierr, raftstore.ErrInUse):
		return meta, ierr
	case ierr == nil && in.Cluster.ID != "":
		return meta, fmt.Errorf("cannot recover from a snapshot: this node's Raft store is intact (position %s) "+
			"and includes changes that the snapshot may lack. "+
			"To recover from the Raft store, run supd recover without --from-snapshot",
			Found{Inspection: in}.Position())
	}
	if err := mayRecoverFromFile(id.ID, creds, v, o); err != nil {
		return meta, err
	}

	recovered := withPresentCA(v, creds).RecoveredFromFile(identity.Random(), "recover:"+id.ID, time.Now())
	fresh := dir + ".new"
	if err := os.RemoveAll(fresh); err != nil { // left by an interrupted attempt
		return meta, fmt.Errorf("cannot recover from a snapshot: %w", err)
	}
	if _, err := putAside(id, dir); err != nil {
		return meta, err
	}
	if err := raftstore.CreateFrom(raftstore.Options{Dir: fresh, ID: id.ServerID()}, v.NodeByID(id.ID).Raft, recovered, meta.Term+1); err != nil {
		return meta, err
	}

	// After a crash before the rename the node waits to rejoin, and the recovery can be repeated.
	if err := errors.Join(os.Rename(fresh, dir), durable.SyncDir(o.DataDir)); err != nil {
		return meta, fmt.Errorf("cannot install the new Raft store: %w", err)
	}
	id.Member = true
	return meta, id.Save()
}

// withPresentCA returns v with this node's CA, if that has been changed since v was saved.
func withPresentCA(v *state.View, creds *pki.Store) *state.View {
	ca, lineage := string(creds.CA()), string(creds.Lineage())
	if lineage == "" || v.Cluster.CA == ca {
		return v
	}
	next, keys := *v, creds.GossipKeys()
	next.Cluster.CA = ca
	next.Cluster.Lineage = lineage
	next.Cluster.Rotation = nil
	next.Cluster.GossipKey, next.Cluster.GossipKeyAt = keys.Generation, keys.At
	return &next
}

func readSnapshotFile(path string) (*state.View, state.SnapshotMeta, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, state.SnapshotMeta{}, fmt.Errorf("cannot read the snapshot: %w", err)
	}
	v, meta, err := state.ReadFile(f)
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, meta, fmt.Errorf("cannot use %s: %w", path, err)
	}
	return v, meta, nil
}

// mayRecoverFromFile rejects a snapshot of another cluster, and a node that could not become the leader.
func mayRecoverFromFile(node string, creds *pki.Store, v *state.View, o Options) error {
	refuse := func(format string, args ...any) error {
		return fmt.Errorf("cannot recover from a snapshot: "+format, args...)
	}
	if v.NodeByID(node) == nil || v.Cluster.Forgot(node) != nil {
		return refuse("node %s was not part of cluster %s when the snapshot was saved. Use a different node or a newer snapshot", node, v.Cluster.ID)
	}

	pin := ""
	if v.Cluster.CA != "" {
		var err error
		if pin, err = pki.PinOf([]byte(v.Cluster.CA)); err != nil {
			return refuse("the CA certificate in the snapshot is unreadable: %v", err)
		}
	}

	switch {
	case pin != "" && creds.Pin() != "" && !creds.HasHad(pin):
		return refuse("the snapshot belongs to a different cluster. This node uses CA %s, but the snapshot uses CA %s", creds.Pin(), pin)
	case creds.Seed().IsZero():
		return refuse("this node does not have the cluster's secret, which is needed to issue certificates. Use another node that is not a worker, " +
			"or copy the files seed, ca.pem and gossip from DATA/pki on such a node to DATA/pki on this node (mode 0600)")
	case !o.Alone:
		return refuse("another voter may have an intact Raft store, which would be newer than the snapshot. " +
			"Run supd recover on each voter, and recover the voter with the highest Raft log position. " +
			"If no voter has an intact store, run this command again with --alone")
	case o.Confirm != node:
		return fmt.Errorf("confirmation required, nothing was changed. Make sure that you recover only one node from the snapshot. "+
			"Then run the command again with --confirm %s", node)
	}
	return nil
}
