package daemon

import (
	"cmp"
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

	"supd/supervisor/api"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// Upgrade makes the keeper execute the binary on disk, in place. After a refusal (CodeRefused) nothing has changed.
func (k *keeperWatch) Upgrade(ctx context.Context) (api.KeeperUpgrade, error) {
	before, err := k.hello(ctx)
	if err != nil {
		return api.KeeperUpgrade{}, k.apiError("cannot upgrade the keeper on node "+k.node, err)
	}
	after, err := k.client.Upgrade(ctx, k.successor())
	if err != nil {
		return api.KeeperUpgrade{}, k.apiError("cannot upgrade the keeper on node "+k.node, err)
	}
	k.compare(ctx, after)
	return api.KeeperUpgrade{From: before.Version, Version: after.Version, PID: after.PID}, nil
}

// Status returns the keeper's version, and whether it can be upgraded.
func (k *keeperWatch) Status(ctx context.Context) (spec.KeeperStatus, error) {
	i, err := k.hello(ctx)
	if err != nil {
		return spec.KeeperStatus{}, k.apiError("cannot get the status of the keeper on node "+k.node, err)
	}
	return k.status(ctx, i), nil
}

func (k *keeperWatch) status(ctx context.Context, i keeper.Info) spec.KeeperStatus {
	u := spec.KeeperUpgrades{
		Binary: k.successor(), Done: i.Upgrades.Done, From: i.Upgrades.From, Refused: i.Upgrades.Refused,
	}
	u.Binary = cmp.Or(u.Binary, i.Binary)
	if at := i.Upgrades.At; !at.IsZero() {
		at = at.UTC()
		u.At = &at
	}
	if v, err := k.disk.version(ctx, u.Binary); err != nil {
		u.OnDiskReason = err.Error()
	} else {
		u.OnDisk, u.Possible = &v, v != i.Version
	}
	return spec.KeeperStatus{
		Version: i.Version, Protocol: i.Protocol, PID: i.PID, Cgroup: i.Cgroup,
		Controllers: append([]string{}, i.Controllers...), Upgrade: u,
	}
}

// compare logs that another version of the keeper is on disk. It is called once for each keeper and each upgrade.
func (k *keeperWatch) compare(ctx context.Context, i keeper.Info) {
	ctx, cancel := context.WithTimeout(ctx, keeperHello)
	defer cancel()
	switch u := k.status(ctx, i).Upgrade; {
	case ctx.Err() != nil:
	case u.OnDisk == nil:
		k.log.Warn("cannot determine the version of the installed keeper binary", "binary", u.Binary, "err", u.OnDiskReason)
	case u.Possible:
		k.log.Info("a different keeper version is installed. To switch to it, run: supctl node upgrade-keeper NODE",
			"version", i.Version, "binary", u.Binary, "onDisk", *u.OnDisk)
	}
}

// successor returns the binary for an upgrade: the one that the next keeper would be started from. It returns "", which
// means the running keeper's own path, if systemd starts the keeper or supd stands in for it.
func (k *keeperWatch) successor() string {
	if k.managed {
		return ""
	}
	path, own, err := keeperBinary(k.binary)
	if err != nil || own {
		return ""
	}
	if path, err = filepath.Abs(path); err != nil {
		return ""
	}
	return path
}

// apiError adds an API code and advice to a keeper's error.
func (k *keeperWatch) apiError(what string, err error) error {
	code := spec.CodeInternal
	next := ""
	switch {
	case errors.Is(err, keeper.ErrDown):
		code, next = spec.CodeNoLeader, ". The keeper is restarted automatically. If it stays down, check the supd log on that node"
	case errors.Is(err, keeper.ErrBusy):
		code, next = spec.CodeRefused, ". Nothing was changed. Retry when the keeper is no longer busy"
	case errors.Is(err, keeper.ErrNotUpgraded):
		code, next = spec.CodeRefused, ". Nothing was changed. Install a version of supd-keeper that can take over the running keeper's state, then retry"
	case errors.Is(err, keeper.ErrProtocol), errors.Is(err, keeper.ErrInvalid):
		code = spec.CodeRefused
	case errors.Is(err, context.DeadlineExceeded):
		code, next = spec.CodeTimeout, ". To check the result, run: supctl describe node "+k.node
	}

	e := spec.Errorf(code, "%s: %v%s", what, err, next)
	if code == spec.CodeRefused {
		e.Reason = spec.ReasonKeeperRefused
	}
	return e
}

// onDisk caches the version of the keeper's binary until the file changes.
type onDisk struct {
	mu     sync.Mutex // guards what follows, and is held while the binary runs
	id     diskFile
	cached string
	err    error
}

type diskFile struct {
	path  string
	dev   uint64
	ino   uint64
	size  int64
	mtime time.Time
}

// version returns the version of a keeper binary.
func (d *onDisk) version(ctx context.Context, path string) (string, error) {
	if path == "" {
		return "", errors.New("the path of the keeper binary is unknown")
	}
	info, err := os.Stat(path)
	if err != nil {
		return "", err
	}
	id := diskFile{path: path, size: info.Size(), mtime: info.ModTime()}
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		id.dev, id.ino = st.Dev, st.Ino
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if d.id == id {
		return d.cached, d.err
	}

	version, err := askVersion(ctx, path)
	if ctx.Err() == nil {
		d.id = id
		d.cached = version
		d.err = err
	}
	return version, err
}

// askVersion runs a keeper binary to get its version.
func askVersion(ctx context.Context, path string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, keeperHello)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, "version")
	cmd.Args[0] = KeeperName
	cmd.WaitDelay = time.Second / 2
	out, err := cmd.Output()
	if ctx.Err() != nil {
		err = fmt.Errorf("timed out after %s", keeperHello)
	}
	if err != nil {
		return "", fmt.Errorf("%s version: %w", path, err)
	}
	var version string
	var protocol int
	if _, err := fmt.Sscanf(strings.TrimSpace(string(out)), KeeperName+" %s protocol %d", &version, &protocol); err != nil {
		return "", fmt.Errorf("%s version: unexpected output %.100q", path, out)
	}
	return version, nil
}
