package server

import (
	"bytes"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
)

// maxRestoreBody bounds a request that restores a snapshot.
const maxRestoreBody = 16 << 20

// saveSnapshot responds with a snapshot file of this node's View. With ?consistent=1 it uses the leader's View, after a
// barrier.
func (s *Server) saveSnapshot(w http.ResponseWriter, r *http.Request) error {
	rd := s.reading()
	if rd.View.Cluster.ID == "" {
		return refused(spec.ReasonNoCluster, "cannot save a snapshot: the cluster has not been formed yet")
	}
	var b bytes.Buffer
	meta := state.SnapshotMeta{Term: rd.Report.Term, Time: s.opts.Now().UTC().Truncate(time.Millisecond), Version: s.opts.Version, Node: s.opts.Node}
	write := rd.View.WriteFile
	if least, _, _ := rd.View.Level(); fromEarlierClient(r) && least == state.OwnLevel() { // an older node must be able to recover from it
		write = rd.View.WriteOutlinedFile
	}
	if err := write(&b, meta); err != nil {
		return err
	}
	setIndex(w, rd.View)
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.Itoa(b.Len()))
	_, _ = w.Write(b.Bytes()) // fails only if the client has disconnected
	return nil
}

// restoreSnapshot restores the desired state from a snapshot of this cluster. With ?dryRun=1 it only reports what would
// change.
func (s *Server) restoreSnapshot(w http.ResponseWriter, r *http.Request) error {
	var in client.RestoreRequest
	if err := decode(r, &in); err != nil {
		return err
	}

	v := s.opts.Store.View()
	if in.Confirm != v.Cluster.ID && !flag(r, "dryRun") {
		return refused("NotConfirmed", "cannot restore the snapshot: the cluster ID is %s, but the confirmation was %q. "+
			"Nothing was changed. To check which cluster this is, run: supctl cluster status", v.Cluster.ID, in.Confirm)
	}
	old, meta, err := state.ReadFile(bytes.NewReader(in.File))
	if err != nil {
		return spec.Errorf(spec.CodeInvalid, "cannot restore the snapshot: %v", err)
	}
	if least, commands, fields := v.Level(); least != state.OwnLevel() {
		if commands == nil {
			commands = fields
		}
		return refused(spec.ReasonNodeTooOld, "cannot restore a snapshot while nodes run different versions. Upgrade node %s (supd %s) first",
			commands.Name, commands.Version)
	}

	cmd, err := state.NewRestore(old, newUID(), v.Cluster.Incarnation)
	if err != nil {
		return err
	}
	changes := v.RestoreChanges(old)
	missed := v.MissingAfterRestore(old)

	before := ""
	if !flag(r, "dryRun") && s.opts.KeepBefore != nil {
		if before, err = s.opts.KeepBefore(v); err != nil {
			return refused("NotKept", "cannot restore the snapshot: the leader, node %s, "+
				"could not back up the current state (%v), so there would be no way to undo the restore. Nothing was changed. "+
				"Free disk space on that node, or transfer leadership: supctl cluster transfer-leader", s.opts.Node, err)
		}
	}

	after, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}
	s.log.Warn("snapshot restored", "snapshot", meta.Index, "of", meta.Time, "dryRun", flag(r, "dryRun"))

	changes = append(changes, preview.AllOpenings(v, after, "")...)
	done := client.Restored{
		Index: meta.Index, Time: meta.Time, Incarnation: after.Cluster.Incarnation, Epoch: after.Cluster.Epoch, Changes: changes, Missed: missed,
		Message: fmt.Sprintf("restored the desired state as of index %d", meta.Index),
	}
	if flag(r, "dryRun") {
		done.Message = fmt.Sprintf("would restore the desired state as of index %d", meta.Index)
	}
	if before != "" {
		done.Before, done.BeforeNode = before, s.opts.Node
	}
	return answer(w, res, done)
}
