package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"supd/raftstore/state"
	"supd/supervisor/node/trust"
	"supd/supervisor/server"
	"supd/supervisor/sys/durable"
)

// Run runs the daemon until ctx ends. It then transfers leadership, announces that the shutdown is intentional, and
// returns. The keeper and all members keep running, except for those that hand over before a shutdown of the host.
func (d *Daemon) Run(ctx context.Context) error {
	d.closers = nil // from here on each part closes what it has opened
	pid := filepath.Join(d.opts.Config.DataDir, "supd.pid")
	if err := durable.WriteFile(pid, []byte(strconv.Itoa(os.Getpid())+"\n"), 0o644); err != nil {
		d.log.Warn("failed to write the PID file", "err", err)
	}
	d.abstainIfMoved()
	d.pools.CheckClasses(firstWriteWait)

	// The parts do not stop when ctx ends, because the shutdown below still needs them.
	base, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	g, base := errgroup.WithContext(base)
	agentCtx, stopAgent := context.WithCancel(base)
	defer stopAgent()
	agentDone := make(chan struct{})

	g.Go(func() error { defer close(agentDone); return d.runOnDisks(agentCtx, d.agent.Run) })
	g.Go(func() error { return adviseOnCopy(d.store.Run(base)) })
	d.runMembership(g, base)
	g.Go(func() error { return d.untilLeft(base) })
	g.Go(func() error { return d.untilCopied(base) })
	g.Go(func() error { return d.control.Run(base) })
	g.Go(func() error {
		return d.creds.Run(base, trust.Cluster{Gossip: d.gossip, AskLeader: d.leader.ask, Renewed: d.leader.close})
	})
	g.Go(func() error { return d.cluster.confirmations.run(base) })
	g.Go(func() error { return d.digests.run(base) })
	d.dns.started = time.Now()
	g.Go(func() error { return d.dns.Run(base) })
	g.Go(func() error { return d.feedStandIn(base) })
	g.Go(func() error { return d.webhooks.Run(base) })
	g.Go(func() error { return freeMemoryWhenIdle(base, d.store.View) })
	g.Go(func() error { return d.watchdog(base) })

	// These parts open files outside the data directory. The server does so when it sends a volume.
	for _, run := range []func(context.Context) error{d.meter.Run, d.server.Run, d.snapshots.run, d.cluster.host.run} {
		g.Go(func() error { return d.runOnDisks(base, run) })
	}

	d.serve(g, base, d.socket)
	d.serve(g, base, tls.NewListener(d.tcp, d.creds.Files().APIServer()))
	d.log.Info("supd started", "version", d.opts.Version, "api", d.meta.API, "socket", d.opts.Config.Socket)
	if d.opts.Ready != nil {
		d.opts.Ready()
	}

	// The agent stops while Raft and gossip still run, so that it can announce the shutdown to the leader.
	g.Go(func() error {
		select {
		case <-base.Done(): // something failed
			return nil
		case <-ctx.Done():
		}
		if d.store.View().Supports(state.HostShutdowns) && d.membersStopNext(base) {
			d.leaveHost(base)
		}
		d.handOver(base)
		stopAgent()
		<-agentDone
		d.leaveGossip(base)
		stop()
		return nil
	})

	err := g.Wait()
	if cerr := d.closeShared(); cerr != nil {
		d.log.Debug("failed to close some connections cleanly", "err", cerr)
	}
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		err = nil
	}
	if err == nil {
		if rerr := removeOwn(pid, d.opts.Config.Socket); rerr != nil {
			d.log.Debug("failed to remove the PID file or the socket", "err", rerr)
		}
		d.log.Info("supd stopped, members were left running")
	}
	return err
}

// runMembership starts the goroutines that bring this node into its cluster. Gossip and the formation begin once the
// node has a certificate. A node with a token gets its keeper only then, since that would outlive a refusal.
func (d *Daemon) runMembership(g *errgroup.Group, ctx context.Context) {
	setWaiting := func(why string) { d.cluster.waits.Store(&why) }
	j := &joiner{config: d.opts.Config, id: d.id, creds: d.creds, setWaiting: setWaiting, log: d.log}
	f := &formation{
		id: d.id, expect: d.opts.Config.BootstrapExpect, store: d.store, gossip: d.gossip, creds: d.creds,
		loopback: &d.loopback, meta: d.metaNow, setWaiting: setWaiting, log: d.log,
	}

	runKeeper := sync.OnceFunc(func() { g.Go(func() error { return d.keeper.run(ctx) }) })
	if !needsToken(d.opts.Config, d.creds) {
		runKeeper()
	}
	g.Go(func() error {
		if err := j.awaitCertificate(ctx); err != nil {
			if ctx.Err() != nil {
				err = nil
			}
			return cmp.Or(err, d.gossip.Close())
		}
		runKeeper()
		g.Go(func() error { return d.gossip.Run(ctx) })
		return f.run(ctx)
	})
}

// handOver transfers leadership and waits for the new leader, so that the agent can announce the restart to it. It
// times out after a second.
func (d *Daemon) handOver(ctx context.Context) {
	if _, leads := d.store.Leading(); !leads || len(d.cluster.Status().Voters) < 2 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err := d.store.Transfer(ctx); err != nil {
		d.log.Warn("failed to transfer leadership", "err", err)
		return
	}

	for {
		changed := d.store.LeaderChanged()
		if rs := d.cluster.Status(); !rs.Leading && rs.Leader != "" {
			d.log.Info("transferred leadership", "leader", rs.Leader)
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// leaveGossip notifies the other nodes that this node is shutting down intentionally.
func (d *Daemon) leaveGossip(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	if err := d.gossip.Leave(ctx); err != nil {
		d.log.Debug("failed to leave gossip cleanly", "err", err)
	}
}

// serve serves the API on a listener until ctx ends.
func (d *Daemon) serve(g *errgroup.Group, ctx context.Context, l net.Listener) {
	hs := server.NewHTTPServer(d.server.Handler())
	d.server.Watch(hs)
	hs.BaseContext = func(net.Listener) context.Context { return ctx }
	hs.ErrorLog = log.New(&httpErrorLog{log: d.log, logged: map[string]time.Time{}}, "", 0)

	g.Go(func() error {
		if err := hs.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("the API server failed: %w", err)
		}
		return nil
	})
	g.Go(func() error {
		<-ctx.Done()
		end, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		if hs.Shutdown(end) != nil {
			return hs.Close() // streams that did not end
		}
		return nil
	})
}
