package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"supd/configs"
	"supd/supervisor/client"
	"supd/supervisor/node/identity"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
)

// hostUnits are the systemd units that run supd.
var hostUnits = []string{"supd-members", "supd-keeper", "supd"}

// hostSetup is a systemd host that init, join or upgrade works on. Its configuration is in configs.DefaultDaemonFile.
type hostSetup struct {
	a   *app
	cfg configs.Daemon // the current content of the file
	ip  netip.Addr     // the address that other nodes connect to
	// chosen is set if the user specified ip.
	chosen bool
	api    *client.Client
	// changed is set if the configuration file was rewritten.
	changed bool
}

// thisHost reads the configuration. It fails if supd is not installed as a service.
func (a *app) thisHost(ctx context.Context, ip string) (*hostSetup, error) {
	h := &hostSetup{a: a}
	if ip != "" {
		var err error
		if h.ip, err = netip.ParseAddr(ip); err != nil || h.ip.IsUnspecified() || h.ip.IsLoopback() {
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
		return nil, errors.New("this command requires systemd. On a host without systemd, edit the configuration file manually and start the daemon with: supd run")
	}
	if err := execCommand(ctx, "systemctl", "daemon-reload"); err != nil {
		return nil, err
	}
	if err := execCommand(ctx, "systemctl", append([]string{"cat"}, hostUnits...)...); err != nil {
		return nil, fmt.Errorf("the systemd units of supd are not installed (install the package, or run make install): %w", err)
	}
	var err error
	if h.cfg, err = configs.LoadDaemon(configs.DaemonSources{StoredName: identity.StoredName}); err != nil {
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
	fmt.Fprintf(h.a.stdout, "other nodes will connect to this host at %s. To use another address of this host (%s), run: %s --ip ADDRESS\n", h.ip, strings.Join(words, ", "), command)
}

// editForJoin prepares the configuration that the node needs to join a cluster.
func (h *hostSetup) editForJoin() (*edited, error) {
	set, err := h.cfg.SettingsForAddress(h.ip, h.chosen)
	if err != nil {
		return nil, err
	}
	if h.cfg.BootstrapExpect > 0 { // the node would form its own cluster
		set = append(set, configs.Setting{Key: "bootstrap_expect", Value: "0"})
	}
	return h.edit(set)
}

// edited is a changed configuration in a temporary file. The host's own file is untouched until it is installed.
type edited struct {
	tmp, path string
	set       []configs.Setting
	cfg       configs.Daemon
}

// edit writes the changed configuration and loads it as the daemon will. It returns nil if there are no changes.
func (h *hostSetup) edit(set []configs.Setting) (*edited, error) {
	if len(set) == 0 {
		return nil, nil
	}
	path, mode := configs.DefaultDaemonFile, fs.FileMode(0o644)
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = os.MkdirAll(filepath.Dir(path), 0o755)
	} else if st, serr := os.Stat(path); serr == nil {
		mode = st.Mode().Perm()
	}
	if err != nil {
		return nil, fmt.Errorf("cannot change the configuration: %w", err)
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".supd.*.yaml")
	if err != nil {
		return nil, fmt.Errorf("cannot change the configuration: %w", err)
	}
	e := &edited{tmp: f.Name(), path: path, set: set}
	_, err = f.WriteString(configs.Edit(string(text), set))
	if err = errors.Join(err, f.Chmod(mode), f.Sync(), f.Close()); err == nil {
		e.cfg, err = configs.LoadDaemon(configs.DaemonSources{File: e.tmp, StoredName: identity.StoredName})
	}
	if err == nil {
		var left []configs.Setting
		if left, err = e.cfg.SettingsForAddress(h.ip, h.chosen); err == nil && len(left) > 0 {
			err = errors.New("the file is not in the format KEY: VALUE with one key per line")
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot change %s: %w. Edit the file manually and set these keys: %s", path, err, words(set)), os.Remove(e.tmp))
	}
	return e, nil
}

func words(set []configs.Setting) string {
	return strings.Join(xslices.Map(set, configs.Setting.String), ", ")
}

// install replaces the configuration file and prints the changes.
func (h *hostSetup) install(e *edited) error {
	if e == nil {
		return nil
	}
	if err := os.Rename(e.tmp, e.path); err != nil {
		return fmt.Errorf("cannot change the configuration: %w", err)
	}
	if err := durable.SyncDir(filepath.Dir(e.path)); err != nil {
		return fmt.Errorf("cannot change the configuration: %w", err)
	}
	h.cfg, h.changed = e.cfg, true
	fmt.Fprintf(h.a.stdout, "updated %s (%s)\n", e.path, words(e.set))
	return nil
}

// discard removes the temporary file.
func (e *edited) discard() error {
	if e == nil {
		return nil
	}
	return os.Remove(e.tmp)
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

// start enables the units and starts them with the current configuration.
func (h *hostSetup) start(ctx context.Context) error {
	for _, c := range [][]string{
		{"systemd-sysusers"},
		{"systemd-tmpfiles", "--create", "supd.conf"},
		append([]string{"systemctl", "-q", "enable"}, hostUnits...),
	} {
		if err := execCommand(ctx, c[0], c[1:]...); err != nil {
			return err
		}
	}
	if h.changed {
		if err := execCommand(ctx, "systemctl", "stop", "supd"); err != nil {
			return err
		}
	}
	if err := execCommand(ctx, "systemctl", append([]string{"start"}, hostUnits...)...); err != nil {
		return notStarted(ctx, err)
	}
	fmt.Fprintln(h.a.stdout, "supd is running and will start automatically at boot")
	return h.storeAddresses()
}

// storeAddresses copies the addresses to the data directory, where they outlast the configuration file. The daemon
// must have started, so that the directory exists and its disk is mounted.
func (h *hostSetup) storeAddresses() error {
	b, err := h.cfg.AddressesJSON()
	if err == nil {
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
		switch {
		case err == nil && h.isReady(st):
			return st, nil
		case err == nil && st.Waits != "":
			why = "waiting: " + st.Waits
		case err == nil:
			why = "the node is not ready yet"
		case ctx.Err() == nil:
			why = err.Error()
		}
		if !retry.Pause(ctx, 100*time.Millisecond) {
			return nil, fmt.Errorf("node %s did not become ready within %s (%s). The daemon keeps retrying. For details, check supctl cluster status and journalctl -u supd",
				h.cfg.Name, timeout, why)
		}
	}
}

// isReady reports whether the cluster has a leader and lists the node as ready at its current address.
func (h *hostSetup) isReady(st *spec.ClusterStatus) bool {
	return st.Leader != "" && slices.ContainsFunc(st.Nodes, func(n spec.Node) bool {
		return n.Metadata.Name == h.cfg.Name && n.Status.State == spec.NodeReady && n.Spec.Address == h.cfg.MemberIP()
	})
}
