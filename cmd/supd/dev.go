package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"supd/configs"
	"supd/supervisor/spec"
)

// devOptions holds the flags of supd dev.
type devOptions struct {
	nodes       int // 0 means the existing number of nodes, or 3 for a new cluster
	dir         string
	detach      bool
	addressPlan string
	raftLog     string
	images      imageMode
}

// Timeouts of supd dev.
const (
	devReady      = 60 * time.Second
	devDaemonStop = 15 * time.Second
	devStopSlack  = 20 * time.Second
)

func (a *app) devCommand() *cobra.Command {
	var o devOptions
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a local cluster for evaluation and testing",
		Long: `Run a complete cluster on this host. Each node is a separate daemon with its own keeper. The
nodes listen on loopback addresses and store their data in DIR/node-1 to DIR/node-N. When the
cluster is ready to accept definitions, the command prints this line and stays in the foreground:
    ready: export SUPCTL_ADDR=unix://...

Press Ctrl-C to stop the members in order, then the daemons, and then the keepers. They all
start again the next time you run supd dev with the same directory. A daemon that exits is not
restarted automatically. To restart it, run: supd run --config DIR/node-K/supd.yaml

When you run supd dev as root, each member gets a network namespace and an address in
198.18.0.0/15 that is reachable only from this host. To support this, supd enables forwarding
of member traffic and creates the nftables tables supd-dev-POOL and supd-dev-POOL-absent.
Depending on the host's settings, it also adds the table supd-sources and a routing rule. These
changes last until the next reboot. To leave the host's network unchanged, use
--address-plan loopback.

If this host lacks the cgroup controller for a resource limit, members run without that limit,
and supctl apply prints a warning.`,
		Example: "  supd dev\n  supd dev --nodes 5 --dir /tmp/five",
		Args:    noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if c.Flags().Changed("nodes") && (o.nodes < 1 || o.nodes > 100) {
				return usageError{fmt.Errorf("--nodes must be between 1 and 100, not %d", o.nodes)}
			}
			if !slices.Contains([]string{"", spec.PlanPool, spec.PlanLoopback, spec.PlanNone}, o.addressPlan) {
				return usageError{fmt.Errorf("invalid value %q for --address-plan: expected pool, loopback or none", o.addressPlan)}
			}
			if o.raftLog != configs.RaftLogBolt && o.raftLog != configs.RaftLogWAL {
				return usageError{fmt.Errorf("invalid value %q for --raft-log: expected bolt or wal", o.raftLog)}
			}
			if o.images == spec.ImagesPull && os.Geteuid() != 0 {
				return usageError{errors.New("--images pull requires root, because running an image needs mounts and namespaces")}
			}
			return a.dev(o)
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.nodes, "nodes", 0, "number of nodes (default 3, or the number of existing nodes in --dir)")
	f.StringVar(&o.dir, "dir", "", "directory for the cluster's data (default ~/.local/share/supd/dev)")
	f.BoolVar(&o.detach, "detach-members", false, "leave members and keepers running on exit")
	f.StringVar(&o.addressPlan, "address-plan", "",
		"how a new cluster assigns member addresses: pool, loopback or none (default pool for root, otherwise loopback)")
	f.StringVar(&o.raftLog, "raft-log", configs.RaftLogBolt, "Raft log format for new nodes: bolt or wal")
	o.images.addFlag(cmd)
	return cmd
}

// dev runs the cluster until it receives a signal.
func (a *app) dev(o devOptions) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()

	dir, err := devDir(o.dir)
	if err != nil {
		return err
	}
	unlock, err := lockDir(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unlock()) }()

	secret, err := devSecret(dir)
	if err != nil {
		return err
	}
	pool := a.wantsPool(dir, o.addressPlan)
	if o.addressPlan != spec.PlanNone {
		o.addressPlan = spec.PlanLoopback
	}
	nodes, err := devNodes(dir, secret, o)
	if err != nil {
		return err
	}

	c := &devCluster{app: a, dir: dir, nodes: nodes, detach: o.detach, pool: pool}
	err = c.start(ctx)
	if err == nil {
		_, err = o.images.set(ctx, nodes[0].api)
	}
	if err == nil {
		fmt.Fprintf(a.stdout, "ready: export SUPCTL_ADDR=%s\n", spec.ShellWord("unix://"+nodes[0].cfg.Socket))
		c.reportExits(ctx)
	}
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		err = nil // Ctrl-C during startup is a normal exit
	}

	// The members are stopped next. A second Ctrl-C cuts that shutdown short.
	stop()
	hurry, cancel := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer cancel()
	return errors.Join(err, c.stop(hurry, err != nil))
}

// devDir creates the cluster's directory. Its mode lets the members' users reach their own directories.
func devDir(dir string) (string, error) {
	if dir == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("cannot determine the default directory: %w. Specify a directory with --dir", err)
		}
		dir = filepath.Join(home, ".local", "share", "supd", "dev")
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return "", fmt.Errorf("cannot create the cluster's directory: %w", err)
	}
	if err := os.Chmod(dir, 0o711); err != nil {
		return "", fmt.Errorf("cannot use %s: %w", dir, err)
	}
	return dir, nil
}

// lockDir prevents a second supd dev from using the directory.
func lockDir(dir string) (unlock func() error, err error) {
	path := filepath.Join(dir, "dev.lock")
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, fmt.Errorf("cannot use %s: %w", dir, err)
	}

	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		defer f.Close()
		by := ""
		b := make([]byte, 32)
		if n, rerr := f.ReadAt(b, 0); n > 0 && (rerr == nil || n < len(b)) {
			pid, _, _ := strings.Cut(string(b[:n]), "\n")
			by = " (PID " + pid + ")"
		}
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("%s is in use by another supd dev%s. Stop that process first, or specify a different --dir", dir, by)
		}
		return nil, fmt.Errorf("cannot lock %s: %w", path, err)
	}

	if err = f.Truncate(0); err == nil {
		_, err = fmt.Fprintln(f, os.Getpid())
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot write %s: %w", path, err), f.Close())
	}
	return f.Close, nil
}
