package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"supd/configs"
	"supd/netid"
	"supd/netid/dns"
	"supd/raftstore"
	"supd/raftstore/state"
	"supd/supervisor/node/identity"
	"supd/supervisor/node/standin"
)

// NewStandIn returns the stand-in for the daemon with this configuration. The caller must run it.
func NewStandIn(c configs.Daemon, log *slog.Logger) (*standin.StandIn, error) {
	return standin.New(standin.Options{APISocket: c.Socket, Upstreams: netid.NewHostDNS("/etc/resolv.conf").Upstreams, Logger: log})
}

// feedStandIn keeps the stand-in up to date, if there is one, until ctx ends.
func (d *Daemon) feedStandIn(ctx context.Context) error {
	view := func() *state.View {
		if v := d.store.View(); inCluster(v, d.id.ID) && d.agent.Forgotten() == "" {
			return v
		}
		return nil
	}
	report := func(err error) {
		if before := d.dns.standInErr.Swap(&err); err != nil && (before == nil || *before == nil) {
			d.log.Warn("DNS will be unavailable whenever supd is stopped. To fix this, run: systemctl restart supd-names", "err", err)
		}
	}
	standin.Feed{
		APISocket: d.opts.Config.Socket, Server: d.dns.Server, View: view, Changed: d.store.Changed, Behind: d.namesBehind, Report: report, Logger: d.log,
	}.Run(ctx, d.dns.standIn)
	return nil
}

// inCluster reports whether v belongs to a cluster that the node has not left. Otherwise v will never be updated again.
func inCluster(v *state.View, node string) bool {
	return v.Cluster.ID != "" && v.Cluster.Forgot(node) == nil
}

// ServeDNS serves DNS in place of a stopped daemon, from the state in its data directory, until ctx ends. If a
// stand-in is already running, ServeDNS gives it the state and returns. It calls ready with the addresses once they
// are bound.
func ServeDNS(ctx context.Context, c configs.Daemon, log *slog.Logger, ready func(addresses []string)) error {
	id, err := identity.ReadStopped(c.DataDir)
	if err != nil {
		return err
	}
	last, err := raftstore.ReadLast(raftstore.Options{Dir: filepath.Join(c.DataDir, "raft"), ID: id.ServerID()})
	if err != nil {
		return err
	}
	if !inCluster(last.View(), id.ID) {
		return fmt.Errorf("cannot serve DNS: node %s is not in a cluster", id.ID)
	}

	s, err := NewStandIn(c, log)
	if errors.Is(err, standin.ErrRunning) {
		return primeStandIn(c, last, log, ready)
	}
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	if err = primeStandIn(c, last, log, ready); err != nil {
		cancel()
	}
	return errors.Join(err, <-done)
}

// primeStandIn gives the running stand-in sockets and a View, as a daemon does before it exits.
func primeStandIn(c configs.Daemon, views dns.Views, log *slog.Logger, ready func(addresses []string)) error {
	n, err := listenDNS(c, dns.Options{Views: views}, log)
	if err != nil {
		return err
	}
	switch {
	case n.standIn == nil:
		err = errors.New("cannot serve DNS: the standby DNS server is running but not responding. To restart it, run: systemctl restart supd-names")
	case len(n.Failures()) == len(n.Addrs()):
		err = fmt.Errorf("cannot serve DNS: %w", n.Failures()[0].Err)
	default:
		err = n.standIn.Send(n.Server, views.View())
	}
	if err := errors.Join(err, n.close()); err != nil {
		return err
	}
	ready(n.Addrs())
	return nil
}
