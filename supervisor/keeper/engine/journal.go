package engine

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/wake"
	"supd/supervisor/sys/xslices"
)

// The journal is emptied when nothing was written for checkpointAfter, or when it has checkpointSize bytes.
const (
	checkpointAfter = 5 * time.Second
	checkpointSize  = 32 << 20
)

// journal makes changes to records and epochs durable, with one sync for all concurrent writers. A change goes into the
// journal first and then, without a sync, into its file. So only a keeper on a rebooted host needs the journal's
// content, and all others read the files. Callers must not change the same file concurrently.
type journal struct {
	files      files
	boot       string
	log        *slog.Logger
	wrote      chan struct{} // signal for run
	superseded func() bool   // reports whether the directory, and so the journal, is another keeper's now

	checkpointing sync.Mutex // guards syncFailed too
	syncFailed    bool
	changing      sync.RWMutex // shared from a change's append until its file has it; exclusive to empty the journal
	appending     sync.Mutex   // held over one write and its sync

	mu       sync.Mutex // guards what follows
	next     *journalBatch
	unsynced map[string]bool // paths of the files that the journal has changes of
	size     int
	broken   error // set if the journal may be missing or end in half a line, until it is emptied
}

// journalBatch is the changes that share a sync.
type journalBatch struct {
	lines []byte
	done  chan struct{}
	err   error // after done
}

// openJournal replays the changes that a reboot may have lost. The caller must hold the directory's lock.
func openJournal(f files, boot string, superseded func() bool, log *slog.Logger) (*journal, error) {
	j := &journal{
		files:      f,
		boot:       boot,
		log:        log,
		superseded: superseded,
		wrote:      make(chan struct{}, 1),
		unsynced:   map[string]bool{},
		broken:     errors.New("the keeper's journal has not been checkpointed yet"),
	}
	changes, err := readJournal(f.journal())
	if err != nil {
		return nil, err
	}
	for _, c := range changes {
		if c.Boot != boot {
			if err := c.redo(f.dir, boot); err != nil {
				return nil, err
			}
		}
		j.unsynced[c.path(f.dir)] = true
	}
	return j, nil
}

// put replaces a file of records or epochs with v, atomically and durably.
func (j *journal) put(path string, v any) error {
	c, err := changeOf(j.boot, path, v)
	if err != nil {
		return err
	}
	return j.commit(c)
}

// remove durably removes those of the files that exist.
func (j *journal) remove(paths ...string) error {
	changes := xslices.Map(paths, func(path string) fileChange { return removalOf(j.boot, path) })
	return j.commit(changes...)
}

// commit makes changes durable. If the journal cannot be written, it syncs the files directly, so a record can still be
// removed from a full disk.
func (j *journal) commit(changes ...fileChange) error {
	if taken, err := j.commitToJournal(changes); err != nil {
		return errors.Join(err, j.checkpoint()) // a reboot must not replay a rejected change
	} else if taken {
		return nil
	}
	if err := j.checkpoint(); err != nil { // or a reboot would put earlier changes over these
		return err
	}
	for _, c := range changes {
		if err := c.applySynced(j.files.dir); err != nil {
			return err
		}
	}
	return nil
}

func (j *journal) commitToJournal(changes []fileChange) (taken bool, err error) {
	j.changing.RLock()
	defer j.changing.RUnlock()
	if j.append(changes) != nil { // write has logged the error
		return false, nil
	}
	for _, c := range changes {
		err = errors.Join(err, c.apply(j.files.dir))
		j.mu.Lock()
		j.unsynced[c.path(j.files.dir)] = true
		j.mu.Unlock()
	}
	wake.Up(j.wrote)
	return true, err
}

// append returns when the changes are on disk. The first caller of a batch writes it, after the previous one.
func (j *journal) append(changes []fileChange) error {
	j.mu.Lock()
	first := j.next == nil
	if first {
		j.next = &journalBatch{done: make(chan struct{})}
	}
	b := j.next
	for _, c := range changes {
		b.lines = c.appendTo(b.lines)
	}
	j.mu.Unlock()
	if first {
		j.write(b)
	}
	<-b.done
	return b.err
}

func (j *journal) write(b *journalBatch) {
	defer close(b.done)
	j.appending.Lock()
	defer j.appending.Unlock()
	j.mu.Lock()
	j.next, b.err = nil, j.broken
	j.mu.Unlock()
	if b.err == nil {
		b.err = writeAndSync(j.files.journal(), os.O_APPEND, b.lines) // opened each time, so that its removal is noticed
		if b.err != nil {
			j.log.Warn("failed to write the keeper's journal, "+
				"syncing process records and epochs individually until the journal is writable again", "err", b.err)
		}
	}
	j.mu.Lock()
	j.broken, j.size = b.err, j.size+len(b.lines)
	j.mu.Unlock()
}

func writeAndSync(path string, flags int, b []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|unix.O_NOFOLLOW|flags, modePrivate)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Sync(), f.Close())
}

// checkpoint syncs the changed files and empties the journal. After that, a keeper without journal support can take
// over the directory.
func (j *journal) checkpoint() error {
	j.checkpointing.Lock()
	defer j.checkpointing.Unlock()
	for range 2 { // changes continue meanwhile, and each pass leaves fewer
		if err := j.syncFiles(); err != nil {
			return err
		}
	}

	// The last pass blocks changes, so that the journal holds nothing that is not synced when it is emptied.
	j.changing.Lock()
	defer j.changing.Unlock()
	if err := j.syncFiles(); err != nil {
		return err
	}
	if j.superseded() {
		return errSuperseded
	}
	if j.syncFailed {
		if err := j.rewriteFiles(); err != nil {
			return err
		}
	}
	return j.empty()
}

// rewriteFiles writes all changed files again: after a failed sync Linux lets the next one succeed without the data.
func (j *journal) rewriteFiles() error {
	changes, err := readJournal(j.files.journal())
	for _, c := range changes {
		err = errors.Join(err, c.applySynced(j.files.dir))
	}
	j.syncFailed = err != nil
	return err
}

// empty replaces the journal with a new file. A power failure during a truncation could leave early lines without the
// later ones, and the next keeper would restore stale data.
func (j *journal) empty() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.size == 0 && j.broken == nil {
		return nil
	}
	var removed error
	st, err := os.Lstat(j.files.journal())
	wasEmpty := errors.Is(err, os.ErrNotExist) || (err == nil && st.Size() == 0)
	if !wasEmpty {
		removed = os.Remove(j.files.journal())
	}
	made := writeAndSync(j.files.journal(), os.O_CREATE, nil)
	gone := errors.Join(removed, durable.SyncDir(j.files.dir))
	j.size, j.broken = 0, errors.Join(made, gone)
	if wasEmpty { // a full or read-only disk may leave it broken, which does no harm
		return nil
	}
	return gone
}

// syncFiles syncs the files that were changed so far, and their directories.
func (j *journal) syncFiles() (err error) {
	j.mu.Lock()
	paths := j.unsynced
	j.unsynced = map[string]bool{}
	j.mu.Unlock()
	dirs := map[string]bool{}
	for path := range paths {
		dirs[filepath.Dir(path)] = true
	}
	if err = syncExisting(paths); err == nil {
		err = syncExisting(dirs)
	}
	if err != nil {
		j.syncFailed = true
		j.mu.Lock()
		maps.Copy(j.unsynced, paths)
		j.mu.Unlock()
	}
	return err
}

func syncExisting(paths map[string]bool) error {
	for path := range paths {
		f, err := os.Open(path)
		if err == nil {
			err = errors.Join(f.Sync(), f.Close())
		}
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

// run makes a first checkpoint, others when they are due, and a last one when ctx ends. It calls done after each.
func (j *journal) run(ctx context.Context, done func(error)) {
	quiet := time.After(0)
	for last := false; !last; {
		select {
		case <-j.wrote:
			if quiet = time.After(checkpointAfter); !j.large() {
				continue
			}
		case <-quiet:
		case <-ctx.Done():
			last = true
		}
		done(j.checkpoint())
	}
}

func (j *journal) large() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.size >= checkpointSize
}

func (k *Keeper) checkpointed(err error) {
	if err != nil {
		k.log.Error("failed to sync process records and epochs to disk, the changes remain in the keeper's journal", "err", err)
	}
	k.noteAllocations()
}
