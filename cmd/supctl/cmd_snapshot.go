package main

import (
	"bytes"
	"context"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
)

func (a *app) snapshotCommand() *cobra.Command {
	cmd := group(&cobra.Command{
		Use:     "snapshot",
		Short:   "Save, inspect and restore snapshots of the cluster state",
		Example: "  supctl cluster snapshot save monday.supd\n  supctl cluster snapshot restore monday.supd --dry-run",
	})
	cmd.AddCommand(a.snapshotSaveCommand(), a.snapshotInspectCommand(), a.snapshotRestoreCommand())
	return cmd
}

func (a *app) snapshotSaveCommand() *cobra.Command {
	var stale bool
	cmd := &cobra.Command{
		Use:   "save FILE",
		Short: "Save the cluster state to a file",
		Long: `Save the cluster state to a file (mode 0600), including sets, members, volumes, nodes and
events. The snapshot does not include the data in volumes. It contains only hashes of the
cluster's keys, but it does contain every definition as applied, including environment variables.

To rebuild a cluster from scratch, you also need the pki directory from the data directory of
one voter.

If FILE is -, the snapshot is written to standard output. For inspect and restore, - means
standard input.

Exit status: 0 success, 1 failure, 5 no leader (use --stale to save the node's local copy).`,
		Example:     "  supctl cluster snapshot save monday.supd",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{outputs: "json yaml"},
	}
	cmd.Flags().BoolVar(&stale, "stale", false, "save the connected node's copy of the state, even if there is no leader")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		if args[0] == "-" && (a.isData() || isTerminal(a.stdout)) {
			return usagef("to write a snapshot to standard output, redirect the output to a file or a pipe and omit -o")
		}
		c, err := a.client()
		if err != nil {
			return err
		}
		defer c.Close()
		var b bytes.Buffer
		if err := c.SaveSnapshot(cmd.Context(), &b, stale); err != nil {
			return err
		}
		meta, counts, err := state.CheckFile(bytes.NewReader(b.Bytes())) // the daemon may be newer than supctl
		if err != nil {
			return spec.Errorf(spec.CodeInternal, "cannot save the snapshot because the daemon sent invalid data: %v", err)
		}
		if args[0] == "-" {
			a.printf("%s", drawn(b.String()))
			return nil
		}
		if err := durable.WriteFile(args[0], b.Bytes(), 0o600); err != nil {
			return spec.Errorf(spec.CodeInternal, "cannot save the snapshot: %v", err)
		}
		if a.isData() {
			return a.writeValue(inspection(counts, meta, b.Len()))
		}
		a.printf("snapshot of Raft index %d saved to %s (%d bytes)\n", meta.Index, args[0], b.Len())
		return nil
	})
	return cmd
}

func (a *app) readSnapshot(path string) ([]byte, error) {
	if path == "-" {
		defer a.awaitInput()()
		return io.ReadAll(a.stdin)
	}
	return os.ReadFile(path)
}

// snapshotInfo is the output of inspect.
type snapshotInfo struct {
	state.SnapshotMeta
	Checksum string         `json:"checksum"`
	Bytes    int            `json:"bytes"`
	Objects  map[string]int `json:"objects"`
}

func inspection(counts map[string]int, meta state.SnapshotMeta, size int) snapshotInfo {
	return snapshotInfo{SnapshotMeta: meta, Checksum: "ok", Bytes: size, Objects: counts}
}

func (a *app) snapshotInspectCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "inspect FILE",
		Short: "Verify a snapshot file and summarize its contents",
		Long: `Verify the integrity of a snapshot file and summarize its contents. This command does not need
a daemon.

Exit status: 0 the file is intact, 1 it cannot be read, 2 it is corrupt or not a snapshot.`,
		Example:     "  supctl cluster snapshot inspect monday.supd",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{outputs: "json yaml jsonpath"},
	}
	cmd.RunE = a.do(func(_ *cobra.Command, args []string) error {
		b, err := a.readSnapshot(args[0])
		if err != nil {
			return spec.Errorf(spec.CodeInternal, "cannot read the snapshot: %v", err)
		}
		v, meta, err := state.ReadFile(bytes.NewReader(b))
		if err != nil {
			return spec.Errorf(spec.CodeInvalid, "cannot use %s: %v", args[0], err)
		}
		info := inspection(v.Counts(), meta, len(b))
		if a.isData() {
			return a.writeValue(info)
		}
		d := &describer{app: a}
		d.field("Cluster", "%s", meta.ClusterID)
		d.field("Incarnation", "%s", meta.Incarnation)
		d.field("Index", "%d (term %d)", meta.Index, meta.Term)
		d.field("Saved", "%s by node %s, supd %s", meta.Time.UTC().Format(time.RFC3339), meta.Node, dash(meta.Version))
		d.field("Checksum", "ok")
		d.field("Hash", "%s", meta.Hash)
		for _, k := range []string{"statefulsets", "members", "volumes", "services", "programs", "revisions", "nodes", "events"} {
			d.field(strings.ToUpper(k[:1])+k[1:], "%d", info.Objects[k])
		}
		return nil
	})
	return cmd
}

func (a *app) snapshotRestoreCommand() *cobra.Command {
	var confirm string
	var dry bool
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore the desired state from a snapshot file",
		Long: `Restore the desired state from a snapshot of this cluster: sets, their templates, services and
Programs. Nodes, member assignments, directories and accounts do not change.

Members converge on the restored state under the usual rules. A set that was created after the
snapshot is stopped, and its volumes are retained. No volume directory is deleted. If a directory
was deleted after the snapshot, supd reports it and does not create an empty replacement.

The leader saves the previous state in a new file next to its scheduled snapshots, and the
output shows the path. To undo the restore, restore that file.

With --dry-run, the command only shows what would change and which sets would be missing
directories. Otherwise, type the cluster ID at the prompt or pass --confirm ID.

If the cluster has lost quorum, use supd recover instead.

Exit status: 0 restored, 2 invalid or incomplete snapshot, 4 refused, 5 no leader.`,
		Example: `  supctl cluster snapshot restore monday.supd --dry-run
  supctl cluster snapshot restore monday.supd --confirm "$(supctl cluster status -o jsonpath={.clusterID})"`,
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{outputs: "json yaml", writes: "yes"},
	}
	cmd.Flags().StringVar(&confirm, "confirm", "", "confirm with the cluster ID and skip the prompt")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "show what would change without changing anything")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error { return a.restore(cmd.Context(), args[0], confirm, dry) })
	return cmd
}

func (a *app) restore(ctx context.Context, path, confirm string, dry bool) error {
	b, err := a.readSnapshot(path)
	if err != nil {
		return spec.Errorf(spec.CodeInternal, "cannot read the snapshot: %v", err)
	}
	_, meta, err := state.ReadFile(bytes.NewReader(b))
	if err != nil {
		return spec.Errorf(spec.CodeInvalid, "cannot use %s: %v", path, err)
	}

	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	if confirm == "" && !dry {
		if confirm, err = a.askCluster(meta); err != nil {
			return err
		}
	}

	done, err := c.RestoreSnapshot(ctx, client.RestoreRequest{File: b, Confirm: confirm}, dry, a.writeOptions())
	if err != nil {
		return err
	}
	if a.isData() {
		return a.writeValue(done)
	}

	for _, change := range slices.Concat(done.Changes, done.Missed) {
		a.printf("%s\n", change)
	}
	switch {
	case dry && len(done.Changes) == 0:
		a.printf("the desired state would not change\n")
	case dry:
	default:
		a.printf("cluster restored to the desired state at Raft index %d (%s)\n", done.Index, done.Time.UTC().Format(time.RFC3339))
	}
	if done.Before != "" {
		a.notef("The previous state is saved on node %s. To undo the restore, run on that node: supctl cluster snapshot restore %s",
			done.BeforeNode, spec.ShellWord(done.Before))
	}
	return nil
}

func (a *app) askCluster(meta state.SnapshotMeta) (string, error) {
	if !a.canAsk() {
		return "", needsConfirmation("restore the snapshot", meta.ClusterID)
	}
	a.notef("Cluster %s will be restored to its desired state as of %s.", meta.ClusterID, meta.Time.UTC().Format(time.RFC3339))
	return a.ask("Type the cluster ID to confirm: ")
}
