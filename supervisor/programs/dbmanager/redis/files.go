package redis

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	redigo "github.com/gomodule/redigo/redis"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/durable"
)

// The append-only file does not record a position, and a restarted primary overwrites its replicas with whatever it has
// loaded. Each member therefore watches its files. They only grow, until a rewrite gives them a base with a higher number.

// These files are in the directory of the append-only file.
const (
	manifestFile = "appendonly.aof.manifest"
	// After a full synchronization, and after appendonly was off, the append-only file is outdated until a rewrite succeeds.
	// During such a rewrite, and no other, Redis appends to firstRewrite.
	firstRewrite = "temp-appendonly.aof.incr"
	// A primary whose replicas have newer data than its disk keeps a copy of the manifest as outdatedMark. A successful
	// rewrite changes the manifest.
	outdatedMark = "supd-outdated"
)

const (
	// extentFile is in the run directory, and has the most that the files have held.
	extentFile = "extent"
	// syncedExtentFile is a copy in the volume, which survives a reboot. Redis forgets its position in a restart, so supd's own
	// records cannot show that the file has lost data.
	syncedExtentFile = "supd-extent"
	// replicatedFile exists in the run directory while the primary has, or requires, a replica that it could overwrite.
	replicatedFile = "replicated"
	// writeFailedFile exists there from a failed write until the next rewrite. It is empty, so it needs no space on a full disk.
	writeFailedFile = "write-failed"
)

func (m *member) logPath(name string) string { return filepath.Join(m.setup.log, name) }

func (m *member) syncedExtentPath() string { return filepath.Join(m.setup.data, syncedExtentFile) }

// measureFiles returns what a start would load.
func (m *member) measureFiles() (extent, error) {
	manifest, err := os.ReadFile(m.logPath(manifestFile))
	if err != nil {
		return extent{size: unknownSize}, err
	}

	base, files := parseManifest(string(manifest))
	found := extent{base: base}
	for _, file := range files {
		stat, err := os.Stat(m.logPath(file))
		if err != nil {
			return extent{base: base, size: unknownSize}, err
		}
		found.size += stat.Size()
	}
	return found, nil
}

// filesReach measures the files, and reports whether they hold at least as much as a record says.
func (m *member) filesReach(record string) (extent, bool, error) {
	text, err := manager.ReadText(record)
	if err != nil {
		return extent{}, false, err
	}
	known, err := parseExtent(text)
	if err != nil {
		return extent{}, false, fmt.Errorf("cannot read %s: %w", record, err)
	}

	found, err := m.measureFiles()
	if err != nil { // a rewrite may just have replaced them
		found, _ = m.measureFiles() // files that are missing have an unknown size, which reaches no record
	}
	return found, found.reaches(known), nil
}

// filesIntact reports whether the files hold at least as much as they did. If so, it records how much they hold.
func (m *member) filesIntact(seen info) (bool, error) {
	found, intact, err := m.filesReach(m.Path(extentFile))
	if err != nil || !intact {
		return false, err
	}

	found.size += seen.unwrittenBytes()
	if recorded, err := manager.ReadText(m.Path(extentFile)); err != nil || recorded == found.String() {
		return true, err
	}
	return true, manager.Overwrite(m.Path(extentFile), found.String()+"\n")
}

// syncExtent updates the record in the volume. It syncs the files first, so that a power failure cannot make them seem damaged.
func (m *member) syncExtent(context.Context) error {
	role, roleErr := m.Role()
	current, currentErr := manager.ReadText(m.Path(extentFile))
	synced, syncedErr := manager.ReadText(m.syncedExtentPath())
	if err := errors.Join(roleErr, currentErr, syncedErr); err != nil {
		return err
	}

	hasHadReplicas := manager.Exists(m.Path(replicatedFile)) || manager.Exists(m.syncedExtentPath())
	if role != manager.Primary || !hasHadReplicas || current == "" || current == synced {
		return nil
	}

	entries, err := os.ReadDir(m.setup.log)
	for _, entry := range entries {
		if name := entry.Name(); name == manifestFile || strings.HasSuffix(name, ".aof") {
			err = errors.Join(err, syncData(m.logPath(name)))
		}
	}
	if err != nil {
		return fmt.Errorf("cannot record the size of the append-only file: %w", err)
	}
	return manager.Overwrite(m.syncedExtentPath(), current+"\n") // in place, which also works on a full disk
}

// savedRank returns the value of the key saved, or 0 if the volume has no record. A copy of the whole volume has a record that
// matches its files, so only the cluster's copy of this value shows that both are older.
func (m *member) savedRank(role manager.Role) (int64, error) {
	record, err := manager.ReadText(m.syncedExtentPath())
	if err != nil || record == "" {
		return 0, err
	}
	synced, err := parseExtent(record)
	if err != nil || role == manager.Primary {
		return synced.rank(), err
	}

	found, err := m.measureFiles() // the record itself is not synced, so a power failure can leave it behind the files
	if err != nil {
		return 0, err
	}
	return max(synced.rank(), found.rank()), nil
}

func syncData(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(os.NewSyscallError("fdatasync", syscall.Fdatasync(int(file.Fd()))), file.Close())
}

// checkFiles reports whether a restart would bring back the server's data, and repairs damaged files.
func (m *member) checkFiles(ctx context.Context, seen info) (saved bool, err error) {
	if !seen.appends() || manager.Exists(m.logPath(firstRewrite)) {
		return false, nil
	}
	if seen.is("aof_rewrite_in_progress") { // its failure removes firstRewrite
		later, err := redigo.String(m.run(ctx, "INFO", "persistence"))
		if err != nil || rewriteWasInterrupted(seen, parseInfo(later)) {
			return false, err
		}
	}

	if saved, err = m.filesIntact(seen); err != nil {
		return false, err
	}
	if reason := reasonToRewrite(seen, saved, manager.Exists(m.Path(writeFailedFile))); reason != "" {
		m.Say("%s, so the server rewrites it", reason)
		if err := m.startRewrite(ctx); err != nil {
			return false, err
		}
		return saved, manager.Remove(m.Path(writeFailedFile))
	}

	if seen.lastWriteFailed() {
		m.Tolerate(manager.Touch(m.Path(writeFailedFile)), "cannot record that a write has failed")
	}
	return saved, nil
}

func (m *member) startRewrite(ctx context.Context) error {
	if err := os.MkdirAll(m.setup.log, 0o755); err != nil {
		return err
	}
	if _, err := m.run(ctx, "BGREWRITEAOF"); err != nil && !isAlreadyRewriting(err) {
		return err
	}
	return nil
}

func (m *member) markOutdated() error {
	if err := os.MkdirAll(m.setup.log, 0o755); err != nil {
		return err
	}
	manifest, err := os.ReadFile(m.logPath(manifestFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.WriteFile(m.logPath(outdatedMark), manifest, 0o600)
}

// guardReplicas keeps outdatedMark up to date on a primary. required is the number of replicas that a write needs.
func (m *member) guardReplicas(ctx context.Context, seen info, required int64) error {
	isReplicated := required != 0 || seen.number("connected_slaves") != 0
	var err error
	if isReplicated {
		err = manager.Touch(m.Path(replicatedFile))
	} else {
		err = manager.Remove(m.Path(replicatedFile))
	}
	if err != nil {
		return err
	}

	saved, err := m.checkFiles(ctx, seen)
	switch {
	case err != nil:
		return err
	case saved || !isReplicated:
		if err := manager.Remove(m.logPath(outdatedMark)); err != nil {
			return err
		}
	default:
		m.Tolerate(m.markOutdated(), "cannot record that the append-only file is outdated")
	}

	// A primary with replicas must not start from a snapshot, because they may have newer data.
	m.Tolerate(m.preferSnapshot(!saved && !isReplicated), "cannot record which file has the newest data")
	if !seen.is("aof_enabled") {
		return m.restore(ctx, setting{"appendonly", "yes"})
	}
	return nil
}

// preferSnapshot tells the next start whether to load a snapshot that is newer than the append-only file.
func (m *member) preferSnapshot(prefers bool) error {
	record := filepath.Join(m.setup.data, closedLogFile)
	switch {
	case !prefers:
		return manager.Remove(record)
	case manager.Exists(record): // a sync at each check would compete with the rewrite
		return nil
	}
	return manager.Mark(record)
}

// checkOutdated precedes each start. It fails if the server would overwrite its replicas with an outdated append-only file.
func (m *member) checkOutdated(context.Context) error {
	role, err := m.Role()
	if err != nil {
		return err
	}
	mayBePrimary := role == manager.Primary || !manager.Exists(m.Path("rejoined"))
	if mayOverwriteReplica := mayBePrimary && m.Env.Get("SUP_REPLICAS") != "1"; !mayOverwriteReplica {
		if err := manager.Remove(m.syncedExtentPath()); err != nil {
			return err
		}
	}
	if err := m.trimUnwrittenTail(); err != nil { // first, so that zeros in place of synced data count as a loss
		return fmt.Errorf("cannot check the end of the append-only file: %w", err)
	}
	if err := m.markIfShrunk(role); err != nil {
		return err
	}

	noted, notedErr := manager.ReadText(m.logPath(outdatedMark))
	current, currentErr := manager.ReadText(m.logPath(manifestFile))
	if err := errors.Join(notedErr, currentErr); err != nil {
		return err
	}
	if manager.Exists(m.logPath(outdatedMark)) && noted == current && mayBePrimary {
		return fmt.Errorf("the server stopped before it had saved its data, or its files have lost data, so a replica must take over. "+
			"For details, run: supctl explain %s. To start from the outdated data instead, remove %s/%s from the member's volume",
			m.Env.Get("SUP_SET"), filepath.Base(m.setup.log), outdatedMark)
	}
	return manager.Remove(m.logPath(outdatedMark))
}

// markIfShrunk compares the files of a stopped server with both records.
func (m *member) markIfShrunk(role manager.Role) error {
	_, intact, err := m.filesReach(m.syncedExtentPath())
	if err == nil && intact && role == manager.Primary && manager.Exists(m.Path(replicatedFile)) {
		_, intact, err = m.filesReach(m.Path(extentFile))
	}
	if err != nil {
		return err
	}

	if !intact {
		if err := m.markOutdated(); err != nil {
			return err
		}
		if err := manager.Remove(m.syncedExtentPath()); err != nil { // so that removing the mark is enough to start
			return err
		}
	}
	return manager.Remove(m.Path(extentFile)) // the server may cut off an incomplete write
}

// rewrittenBytes returns the size of the file that a rewrite is writing.
func (m *member) rewrittenBytes() (largest int64) {
	entries, err := os.ReadDir(m.setup.data)
	m.Tolerate(err, "cannot measure the rewrite")

	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), "temp-rewriteaof-") {
			continue
		}
		if stat, err := entry.Info(); err == nil && time.Since(stat.ModTime()) < time.Minute { // a crash leaves older ones
			largest = max(largest, stat.Size())
		}
	}
	return largest
}
