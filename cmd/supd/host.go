package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"supd/configs"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/node/identity"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
)

// hostUnits are the systemd units that run supd.
var hostUnits = []string{"supd-members", "supd-keeper", "supd"}

// hostSetup is a systemd host that init, join or upgrade works on. Its configuration is in the default files.
type hostSetup struct {
	app *app
	cfg configs.Daemon // the current content of the files
	ip  netip.Addr     // the address that other nodes connect to
	// chosen is set if the user specified ip.
	chosen bool
	api    *client.Client
	output outputFormat
	// out receives the progress messages. It is standard error if standard output is reserved for JSON.
	out io.Writer
	// reconfigured is set if the configuration was rewritten.
	reconfigured bool
	// changed is set if the command changed anything at all.
	changed bool
	// fenced lists the members that stopped during an upgrade.
	fenced []string
}

// thisHost reads the configuration. It fails if supd is not installed as a service.
func (a *app) thisHost(ctx context.Context, ip string, output outputFormat) (*hostSetup, error) {
	if err := output.check(); err != nil {
		return nil, err
	}
	h := &hostSetup{app: a, output: output, out: a.stdout}
	if output.isJSON() {
		h.out = a.stderr
	}

	if ip != "" {
		var err error
		h.ip, err = netip.ParseAddr(ip)
		if err != nil || h.ip.IsUnspecified() || h.ip.IsLoopback() {
			return nil, usageError{fmt.Errorf("invalid value %q for --ip: expected an address of this host that other hosts can reach", ip)}
		}
		if here, err := configs.OnThisHost(ip); err != nil || !here {
			return nil, errors.Join(usageError{fmt.Errorf("invalid value %q for --ip: this host does not have that address", ip)}, err)
		}
		h.chosen = true
	}

	if os.Geteuid() != 0 {
		return nil, errors.New("this command changes the host's services and must be run as root")
	}
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return nil, errors.New("this command requires systemd. " +
			"On a host without systemd, edit the configuration file manually and start the daemon with: supd run")
	}
	if err := execCommand(ctx, "systemctl", "daemon-reload"); err != nil {
		return nil, err
	}
	if err := execCommand(ctx, "systemctl", append([]string{"cat"}, hostUnits...)...); err != nil {
		return nil, fmt.Errorf("the systemd units of supd are not installed (install the package, or run make install): %w", err)
	}

	var err error
	h.cfg, err = configs.LoadDaemon(configs.DaemonSources{StoredName: identity.StoredName})
	if err != nil {
		return nil, usageError{err}
	}
	h.api, err = client.New("unix://"+h.cfg.Socket, client.Options{RequestTimeout: 5 * time.Second, NoRetry: true})
	return h, err
}

// execCommand runs a command and waits for it to exit.
func execCommand(ctx context.Context, name string, args ...string) error {
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// printAddress prints which address was selected, if the host has several.
func (h *hostSetup) printAddress(others []netip.Addr, command string) {
	if len(others) == 0 || h.chosen {
		return
	}
	words := xslices.Map(others, netip.Addr.String)
	fmt.Fprintf(h.out, "other nodes will connect to this host at %s. To use another address of this host (%s), run: %s --ip ADDRESS\n",
		h.ip, strings.Join(words, ", "), command)
}

// runs reports whether the daemon's unit is active or in a restart loop.
func (h *hostSetup) runs(ctx context.Context) bool {
	state, err := activeState(ctx, "supd")
	return err == nil && state != "inactive" && state != "failed"
}

// activeState returns the state of a unit, such as "active" or "failed".
func activeState(ctx context.Context, unit string) (string, error) {
	out, err := exec.CommandContext(ctx, "systemctl", "show", "-P", "ActiveState", unit).Output()
	if err != nil {
		return "", fmt.Errorf("cannot get the state of unit %s from systemd: %w", unit, err)
	}
	return strings.TrimSpace(string(out)), nil
}

// unitsStarted reports whether all units are enabled and active.
func unitsStarted(ctx context.Context) (bool, error) {
	out, err := exec.CommandContext(ctx, "systemctl", append([]string{"show", "-P", "ActiveState,UnitFileState"}, hostUnits...)...).Output()
	if err != nil {
		return false, fmt.Errorf("cannot get the state of the units from systemd: %w", err)
	}
	return !slices.ContainsFunc(strings.Fields(string(out)), func(state string) bool { return state != "active" && state != "enabled" }), nil
}

// start enables the units and starts them with the current configuration.
func (h *hostSetup) start(ctx context.Context) error {
	if started, err := unitsStarted(ctx); err != nil {
		return err
	} else if !started {
		h.changed = true
	}

	for _, c := range [][]string{
		{"systemd-sysusers"},
		{"systemd-tmpfiles", "--create", "supd.conf"},
		append([]string{"systemctl", "-q", "enable"}, hostUnits...),
	} {
		if err := execCommand(ctx, c[0], c[1:]...); err != nil {
			return err
		}
	}

	if h.reconfigured {
		if err := execCommand(ctx, "systemctl", "stop", "supd"); err != nil {
			return err
		}
	}
	if err := execCommand(ctx, "systemctl", append([]string{"start"}, hostUnits...)...); err != nil {
		return notStarted(ctx, err)
	}

	fmt.Fprintln(h.out, "supd is running and will start automatically at boot")
	return h.storeAddresses()
}

// storeAddresses copies the addresses to the data directory, where they outlast the configuration files. The daemon
// must have started, so that the directory exists and its disk is mounted.
func (h *hostSetup) storeAddresses() error {
	b, err := h.cfg.AddressesJSON()
	if stored, readErr := os.ReadFile(h.cfg.AddressesFile()); err == nil && (readErr != nil || !bytes.Equal(stored, b)) {
		h.changed = true
		err = durable.WriteFile(h.cfg.AddressesFile(), b, 0o644)
	}
	if err != nil {
		return fmt.Errorf("cannot save the node's addresses: %w", err)
	}
	return nil
}

// notStarted adds the daemon's last log lines to systemd's error.
func notStarted(ctx context.Context, err error) error {
	last, lerr := exec.CommandContext(ctx, "journalctl", "-q", "-u", "supd", "-n", "3", "-o", "cat", "--no-pager").Output()
	return errors.Join(fmt.Errorf("supd failed to start: %w\nIts last log lines were:\n%s", err, last), lerr)
}

// ready waits until the node is ready in its cluster.
func (h *hostSetup) ready(ctx context.Context, timeout time.Duration) (*spec.ClusterStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	why := "supd has not responded yet"
	for {
		st, err := h.api.Cluster(ctx)
		ready := false
		if err == nil {
			ready, err = h.isReady(st)
		}

		switch {
		case ready:
			return st, nil
		case err == nil && h.whyTooOld(st) != "":
			return nil, fmt.Errorf("node %s cannot become ready: %s", h.cfg.Name, h.whyTooOld(st))
		case err == nil && st.Waits != "":
			why = "waiting: " + st.Waits
		case err == nil:
			why = "the node is not ready yet"
		case ctx.Err() == nil:
			why = err.Error()
		}

		if !retry.Pause(ctx, 100*time.Millisecond) {
			return nil, fmt.Errorf("node %s did not become ready within %s (%s). The daemon keeps retrying. "+
				"For details, check supctl cluster status and journalctl -u supd",
				h.cfg.Name, timeout, why)
		}
	}
}

// whyTooOld returns the node's trouble if its version has stopped applying the log, or "". Its own View then lists it as
// ready forever.
func (h *hostSetup) whyTooOld(st *spec.ClusterStatus) string {
	for _, n := range st.Nodes {
		if trouble := n.Status.Trouble; n.Metadata.Name == h.cfg.Name && trouble != nil && strings.HasPrefix(*trouble, api.TroubleTooOld) {
			return *trouble
		}
	}
	return ""
}

// isReady reports whether the cluster has a leader and lists the node as ready at its current address. It compares IDs,
// because a replacement host that is still catching up lists its predecessor, which had the same name and address.
func (h *hostSetup) isReady(st *spec.ClusterStatus) (bool, error) {
	if st.Leader == "" || h.whyTooOld(st) != "" {
		return false, nil
	}
	id, err := identity.Read(h.cfg.DataDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the unit may name another data directory, and then only the name is compared
		return false, err
	}
	return slices.ContainsFunc(st.Nodes, func(n spec.Node) bool {
		own := n.Metadata.Name == h.cfg.Name && (id == nil || n.Metadata.UID == id.ID)
		return own && n.Status.State == spec.NodeReady && n.Spec.Address == h.cfg.MemberIP()
	}), nil
}
