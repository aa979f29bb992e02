package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"supd/supervisor/node/identity"
	"supd/supervisor/node/recovery"
	"supd/supervisor/test/waittest"
)

// Faults that copy a host's data.
const (
	doClone   = "clone"   // a copy of the disk boots at another address, while the original's supd is stopped
	doRestore = "restore" // a backup of the raft store is written over it, in place
)

var copyTrack = []drawn{{doClone, 1, 5 * sec, 12 * sec}, {doRestore, 1, sec, 4 * sec}}

// cloneOffset is added to a host's number for its clone. It is even, so both have the same format of the log.
const cloneOffset = 10

// restoreRefused is part of every message with which supd refuses a restored store.
const restoreRefused = "supd recover --rejoin"

// undisturbed calls f while no other fault cuts the host's power, damages its disk or starts its supd. data is the path under which this
// process sees the host's data directory. A host without power or with a broken disk is left alone.
func (h *host) undisturbed(f func(data string) error) error {
	h.copying.Lock()
	defer h.copying.Unlock()
	h.power.Lock()
	defer h.power.Unlock()
	if h.api() == nil || h.broken() {
		return nil
	}
	return errors.Join(f(h.root()+h.data()), h.order("start supd"))
}

// holdSupd kills the host's supd, and keeps it from being restarted. The members keep running.
func (h *host) holdSupd() error {
	if err := h.order("leave supd"); err != nil {
		return err
	}
	seen := time.Now()
	return waittest.Retry(waittest.Patience, func() error {
		if pid := h.supd(); pid != 0 {
			seen = time.Now()
			return errors.Join(fmt.Errorf("the supd of %s still runs", h.name), hit(syscall.SIGKILL, pid))
		}
		if time.Since(seen) < stands+initPause { // the init may be frozen, in which case it has not read the order yet
			return fmt.Errorf("the supd of %s may be started again", h.name)
		}
		return nil
	})
}

func mustRun(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, out)
	}
	return nil
}

// clone boots a copy of h while h's supd is stopped. The copy must get no lease, and so start no member. Half of
// the time the original's supd returns while the copy still runs.
func (l *lab) clone(ctx context.Context, h *host, last time.Duration, r *rand.Rand) error {
	n := h.n + cloneOffset
	twin := &host{
		lab: l, n: n, name: h.name, ip: l.subnet + strconv.Itoa(n), mac: fmt.Sprintf("02:5d:00:00:00:%02x", n), pids: map[string]int{},
		dir: filepath.Join(h.dir, "clone"), cgroup: h.cgroup + "-clone", fsck: true,
	}
	return h.undisturbed(func(data string) (err error) {
		if err := h.holdSupd(); err != nil || len(h.containers()) == 0 { // a node without data may move unconfirmed
			return err
		}
		defer func() { err = errors.Join(err, twin.powerOff(), os.RemoveAll(twin.dir)) }()
		err = errors.Join(os.MkdirAll(twin.data(), 0o755), twin.configure(), twin.setClock(0), mustRun("sync", "-f", data),
			mustRun("cp", "--sparse=always", h.image(), filepath.Join(h.dir, "machine-id"), twin.dir))
		if err != nil {
			return err
		}
		if err := twin.boot(uptime(r)); err != nil {
			return err
		}
		for end := time.Now().Add(last); time.Now().Before(end) && pause(ctx, 100*time.Millisecond); {
			if twin.api().Ready(ctx) == nil {
				return fmt.Errorf("the clone of %s has obtained a lease", h.name)
			}
		}
		if r.IntN(2) == 0 {
			err = h.order("start supd")
			pause(ctx, 2*time.Second)
		}
		return err
	})
}

// restore backs up a host's raft store, lets it run, and copies the backup over it. supd must refuse the result, and the
// node then rejoins as the manual says.
func (l *lab) restore(ctx context.Context, h *host, last time.Duration) error {
	return h.undisturbed(func(data string) error {
		backup := l.t.TempDir()
		copyStore := func(from, to string) error {
			return mustRun("cp", "-a", filepath.Join(from, "raft"), filepath.Join(from, "node.json"), to)
		}
		if err := h.holdSupd(); err != nil {
			return err
		}
		if err := errors.Join(copyStore(data, backup), h.order("start supd")); err != nil {
			return err
		}
		pause(ctx, last)
		if err := h.holdSupd(); err != nil || !appliedSince(backup, data) {
			return err
		}
		if err := copyStore(backup, data); err != nil {
			return err
		}
		if err := h.awaitRefusal(ctx); err != nil {
			return err
		}
		return h.rejoin(data)
	})
}

// appliedSince reports whether a store has recorded a later applied index than its backup.
func appliedSince(backup, data string) bool {
	was, err := os.ReadFile(filepath.Join(backup, "raft", "applied"))
	if err != nil {
		return false
	}
	is, err := os.ReadFile(filepath.Join(data, "raft", "applied"))
	return err == nil && len(is) > 0 && !bytes.Equal(was, is)
}

// awaitRefusal starts supd, and waits until it has refused its store.
func (h *host) awaitRefusal(ctx context.Context) error {
	log := filepath.Join(h.dir, "supd.log")
	before, err := os.Stat(log)
	if err := errors.Join(err, h.order("start supd")); err != nil {
		return err
	}
	ready := false
	err = waittest.Retry(waittest.Patience, func() error {
		if ready = h.api().Ready(context.WithoutCancel(ctx)) == nil; ready {
			return nil
		}
		b, err := os.ReadFile(log)
		if err == nil && !bytes.Contains(b[before.Size():], []byte(restoreRefused)) {
			err = fmt.Errorf("%s has neither refused its restored store nor become ready", h.name)
		}
		return err
	})
	if ready {
		return fmt.Errorf("%s runs on a restored store", h.name)
	}
	return err
}

func (h *host) rejoin(data string) error {
	if err := h.holdSupd(); err != nil {
		return err
	}
	id, err := identity.Read(data)
	if err != nil {
		return err
	}
	aside, err := recovery.Rejoin(data, id.ID)
	if err != nil {
		return err
	}
	return os.RemoveAll(aside) // the disk is small
}
