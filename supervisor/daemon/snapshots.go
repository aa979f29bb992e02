package daemon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
)

// snapshots writes the View to a file on a schedule. Each voter writes its own, at its own time, so a dead disk loses
// one node's files only.
type snapshots struct {
	dir   string
	every time.Duration // 0 disables the schedule
	keep  int
	node  string
	// view returns the View to write and its metadata. The View is nil while this node has nothing to write.
	view func() (*state.View, state.SnapshotMeta)
	log  *slog.Logger

	writing sync.Mutex // held while a file is written

	mu     sync.Mutex // guards what follows
	last   time.Time
	failed string
}

// snapshotCheckEvery is how often the clock is read, because it may jump, and how soon a failed snapshot is retried.
const snapshotCheckEvery = time.Minute

// run writes snapshots until ctx ends. It never fails: errors are logged, and shown by trouble.
func (s *snapshots) run(ctx context.Context) error {
	if s.every <= 0 {
		return nil
	}
	spread := time.Duration(rand.Int64N(int64(s.every)/10 + 1)) // staggers the nodes' writes
	first := min(spread, snapshotCheckEvery)
	for wait := first; ; wait = min(s.every, snapshotCheckEvery) {
		if !retry.Pause(ctx, wait) {
			return nil
		}
		v, meta := s.view()
		if v == nil {
			continue
		}
		now := time.Now()
		err := s.round(v, meta, now, spread)
		s.note(err, now)
	}
}

// note records the result of the last round, and logs it if it has changed.
func (s *snapshots) note(err error, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.failed
	s.failed = ""
	switch {
	case err != nil:
		s.failed = err.Error()
		if was != s.failed {
			s.log.Error("scheduled snapshot failed", "err", err)
		}
	case was != "":
		s.log.Info("scheduled snapshots are succeeding again", "at", now)
	}
}

// trouble returns why the last snapshot failed, or "".
func (s *snapshots) trouble() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed == "" {
		return ""
	}
	return "the scheduled snapshot failed: " + s.failed
}

// newest returns when the newest existing snapshot was written.
func (s *snapshots) newest() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// round writes a snapshot if one is due, and then removes surplus snapshots.
func (s *snapshots) round(v *state.View, meta state.SnapshotMeta, now time.Time, spread time.Duration) error {
	prefix := snapshotPrefix(v.Cluster.ID, s.node)
	have, err := ownSnapshots(s.dir, prefix)
	if err != nil {
		return err
	}
	var last time.Time
	if len(have) > 0 {
		last = have[len(have)-1].at
	}
	s.mu.Lock()
	s.last = last
	s.mu.Unlock()

	// A snapshot dated in the future comes from a wrong clock, and delays nothing.
	if !last.IsZero() && !last.After(now) && now.Before(last.Add(s.every+spread)) {
		return nil
	}

	meta.Time = now.UTC().Truncate(time.Millisecond)
	name := prefix + meta.Time.Format(snapshotTime) + fmt.Sprintf("-%d%s", v.Index, snapshotEnd)
	if err := s.write(name, v, meta); err != nil {
		return err
	}
	s.mu.Lock()
	s.last = meta.Time
	s.mu.Unlock()
	s.log.Info("snapshot written", "file", filepath.Join(s.dir, name), "index", v.Index)
	return removeSnapshots(s.dir, surplus(have, name, s.keep, now))
}

func (s *snapshots) write(name string, v *state.View, meta state.SnapshotMeta) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	err := writeSnapshot(s.dir, name, v, meta)
	if errors.Is(err, syscall.EROFS) {
		return fmt.Errorf("%w. If the supd unit makes the directory read-only, list it in ReadWritePaths. To add %s, run: systemctl edit supd", err, s.dir)
	}
	return err
}

// keepBefore is how many of the snapshots taken before a restore are kept.
const keepBefore = 7

// before saves the state that a restore is about to replace, and returns the file. Only later restores remove such
// files; the schedule does not.
func (s *snapshots) before(v *state.View, meta state.SnapshotMeta) (file string, err error) {
	prefix := "before-restore-" + snapshotPrefix(v.Cluster.ID, s.node)
	have, err := ownSnapshots(s.dir, prefix)
	if err != nil {
		return "", err
	}
	name := prefix + meta.Time.Format(snapshotTime) + fmt.Sprintf("-%d%s", v.Index, snapshotEnd)
	if err := s.write(name, v, meta); err != nil {
		return "", err
	}
	return filepath.Join(s.dir, name), removeSnapshots(s.dir, surplus(have, name, keepBefore, meta.Time))
}

// Names of scheduled snapshots: supd-CLUSTER-NODE-TIME-INDEX.snapshot.
const (
	snapshotTime = "20060102T150405Z"
	snapshotEnd  = ".snapshot"
	unfinished   = ".unfinished-"
)

var snapshotRest = regexp.MustCompile(`^(\d{8}T\d{6}Z)-\d+\.snapshot$`)

func snapshotPrefix(cluster, node string) string { return "supd-" + cluster + "-" + node + "-" }

// ownSnapshot is a file that this node wrote for this cluster.
type ownSnapshot struct {
	name string
	at   time.Time
}

// ownSnapshots lists the snapshots with this prefix, the oldest first, and ignores all other files.
func ownSnapshots(dir, prefix string) (out []ownSnapshot, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot list snapshots: %w", err)
	}

	for _, e := range entries {
		rest, ok := strings.CutPrefix(e.Name(), prefix)
		m := snapshotRest.FindStringSubmatch(rest)
		if !ok || m == nil || !e.Type().IsRegular() {
			continue
		}
		if at, err := time.Parse(snapshotTime, m[1]); err == nil {
			out = append(out, ownSnapshot{e.Name(), at})
		}
	}
	slices.SortFunc(out, func(a, b ownSnapshot) int { return a.at.Compare(b.at) })
	return out, nil
}

// surplus returns the snapshots to remove, never the one just written: first those that a wrong clock dated in the
// future, then the oldest.
func surplus(have []ownSnapshot, written string, keep int, now time.Time) []string {
	have = slices.DeleteFunc(slices.Clone(have), func(o ownSnapshot) bool { return o.name == written })
	slices.SortStableFunc(have, func(a, b ownSnapshot) int {
		switch fa, fb := a.at.After(now), b.at.After(now); {
		case fa == fb:
			return a.at.Compare(b.at)
		case fa:
			return -1
		}
		return 1
	})
	return xslices.Map(have[:max(0, len(have)-max(keep-1, 0))], func(o ownSnapshot) string { return o.name })
}

func removeSnapshots(dir string, names []string) error {
	var errs []error
	for _, n := range names {
		if err := os.Remove(filepath.Join(dir, n)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, fmt.Errorf("cannot remove an old snapshot: %w", err))
		}
	}
	return errors.Join(errs...)
}

// writeSnapshot writes a snapshot atomically.
func writeSnapshot(dir, name string, v *state.View, meta state.SnapshotMeta) (err error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		if err := durable.MkdirAll(dir, 0o700); err != nil {
			return fmt.Errorf("cannot write a snapshot: %w", err)
		}
	}

	var b bytes.Buffer
	if err := v.WriteFile(&b, meta); err != nil {
		return err
	}

	// Not durable.WriteFile: the directory may be shared, and only a fixed name lets this node remove what its own
	// crash left.
	tmp := filepath.Join(dir, unfinished+snapshotPrefix(v.Cluster.ID, meta.Node)+"tmp")
	if err := os.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot write a snapshot: %w", err)
	}
	f, err := os.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600) // never through a symbolic link
	if err != nil {
		return fmt.Errorf("cannot write a snapshot: %w", err)
	}

	_, err = f.Write(b.Bytes())
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(tmp, filepath.Join(dir, name))
	}
	if err != nil {
		_ = os.Remove(tmp) // the disk may be full
		return fmt.Errorf("cannot write a snapshot: %w", err)
	}
	return durable.SyncDir(dir)
}
