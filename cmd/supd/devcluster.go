package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// devCluster is the cluster that supd dev runs. Each daemon that it starts has a goroutine that records the daemon's
// exit. stop waits for these goroutines.
type devCluster struct {
	app    *app
	dir    string
	nodes  []*devNode
	detach bool
	pool   bool // whether the cluster needs an address pool
	wg     sync.WaitGroup
	ended  chan *devNode
}

// start starts the daemons that are not running yet, and waits until the cluster accepts writes.
func (c *devCluster) start(ctx context.Context) error {
	c.ended = make(chan *devNode, len(c.nodes))
	for _, n := range c.nodes {
		if err := c.startNode(n); err != nil {
			return err
		}
	}

	ctx, cancel := context.WithTimeout(ctx, devReady)
	defer cancel()
	for {
		err := c.ready(ctx)
		if err == nil {
			return nil
		}

		select {
		case n := <-c.ended:
			return fmt.Errorf("node %s exited during startup (%s):\n%s", n.name, n.status, tail(n.log(), 5))
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.Canceled) {
				return ctx.Err()
			}
			return fmt.Errorf("the cluster did not become ready within %s: %w. For details, see the supd.log files under %s", devReady, err, c.dir)
		}
	}
}

func (n *devNode) log() string { return filepath.Join(n.dir, "supd.log") }

// startNode starts a daemon in its own session, so that Ctrl-C reaches only supd dev, which stops the members first.
// It reuses a daemon left behind by a supd dev that was killed.
func (c *devCluster) startNode(n *devNode) error {
	if n.daemonPID() != 0 {
		return nil
	}

	if err := n.writeSettings(); err != nil {
		return fmt.Errorf("cannot start node %s: %w", n.name, err)
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("cannot start node %s: %w", n.name, err)
	}
	out, err := os.OpenFile(n.log(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o640)
	if err != nil {
		return fmt.Errorf("cannot start node %s: %w", n.name, err)
	}
	defer out.Close()

	cmd := exec.Command(self, "run", "--config", n.file())
	cmd.Dir = n.dir
	cmd.Stdout = out
	cmd.Stderr = out
	cmd.Env = withoutSupd(os.Environ())
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("cannot start node %s: %w", n.name, err)
	}

	n.child = cmd
	n.exited = make(chan struct{})
	c.wg.Go(func() {
		n.status = "exit status 0"
		if err := cmd.Wait(); err != nil {
			n.status = err.Error()
		}
		close(n.exited)
		c.ended <- n
	})
	return nil
}

// withoutSupd drops SUPD_ variables, so that a node is configured only by its file, as it is when restarted by hand.
func withoutSupd(env []string) []string {
	return xslices.Filter(env, func(e string) bool { return !strings.HasPrefix(e, "SUPD_") && !strings.HasPrefix(e, "NOTIFY_SOCKET=") })
}

// ready checks that all nodes belong to the cluster and that a write succeeds. The write clears the stop-all flag
// that the last Ctrl-C set.
func (c *devCluster) ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	st, err := c.nodes[0].api.Cluster(ctx)
	if err != nil {
		return err
	}

	readyNodes := map[string]bool{}
	for _, n := range st.Nodes {
		readyNodes[n.Metadata.Name] = n.Status.State == spec.NodeReady
	}
	for _, n := range c.nodes {
		if !readyNodes[n.name] {
			return fmt.Errorf("node %s has not joined the cluster yet", n.name)
		}
		if err := n.api.Ready(ctx); err != nil {
			return fmt.Errorf("node %s: %w", n.name, err)
		}
		if _, err := n.keeper.Hello(ctx); err != nil {
			return fmt.Errorf("keeper of node %s: %w", n.name, err)
		}
	}

	if len(st.Voters) < voters(len(c.nodes)) {
		return fmt.Errorf("only %d of %d voters have joined", len(st.Voters), voters(len(c.nodes)))
	}

	if c.pool {
		if err := c.addPool(ctx); err != nil {
			return err
		}
	}
	return c.nodes[0].api.Stopping(ctx, false)
}

// voters returns the number of voters in a cluster of n nodes.
func voters(n int) int {
	n = min(n, 5)
	return n - (n+1)%2
}

// reportExits reports daemons that exit, until ctx ends.
func (c *devCluster) reportExits(ctx context.Context) {
	for {
		select {
		case n := <-c.ended:
			fmt.Fprintf(c.app.stderr, "supd dev: %s exited (%s). To restart it, run: supd run --config %s\n", n.name, n.status, spec.ShellWord(n.file()))
		case <-ctx.Done():
			return
		}
	}
}

// tail returns the last lines of a file, for an error message.
func tail(path string, lines int) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimSpace(string(b)), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
