package engine

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"supd/supervisor/sys/durable"
)

// fileChange is one line of the journal: CHECKSUM BOOT FILE CONTENT, with tabs between them.
type fileChange struct {
	Boot    string
	File    string // below the keeper's directory
	Content []byte // JSON; empty if the file is removed
}

func removalOf(boot, path string) fileChange {
	return fileChange{Boot: boot, File: filepath.Join(filepath.Base(filepath.Dir(path)), filepath.Base(path))}
}

func changeOf(boot, path string, v any) (c fileChange, err error) {
	c = removalOf(boot, path)
	c.Content, err = json.Marshal(v)
	return c, err
}

func (c fileChange) path(dir string) string { return filepath.Join(dir, c.File) }

func (c fileChange) appendTo(lines []byte) []byte {
	body := fmt.Appendf(nil, "%s\t%s\t%s", c.Boot, c.File, c.Content)
	return fmt.Appendf(lines, "%08x\t%s\n", crc32.Checksum(body, castagnoli), body)
}

// readJournal returns the last change of each file. It skips lines with a wrong checksum. A power failure leaves those
// in the last batch, which was never acknowledged.
func readJournal(path string) (map[string]fileChange, error) {
	b, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	last := map[string]fileChange{}
	for line := range bytes.Lines(b) {
		f := bytes.SplitN(line[:len(line)-1], []byte("\t"), 4)
		if len(f) < 4 {
			continue
		}
		c := fileChange{Boot: string(f[1]), File: string(f[2]), Content: bytes.Clone(f[3])}
		if bytes.Equal(c.appendTo(nil), line) && filepath.IsLocal(c.File) {
			last[c.File] = c
		}
	}
	return last, nil
}

// apply changes the file atomically, without a sync.
func (c fileChange) apply(dir string) error {
	if len(c.Content) > 0 {
		return durable.ReplaceUnsynced(c.path(dir), sealed(c.Content), modePrivate)
	}
	if err := os.Remove(c.path(dir)); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

func (c fileChange) applySynced(dir string) error {
	if len(c.Content) > 0 {
		return durable.WriteFile(c.path(dir), sealed(c.Content), modePrivate)
	}
	return errors.Join(c.apply(dir), durable.SyncDir(filepath.Dir(c.path(dir))))
}

// redo applies a change from an earlier boot, unless the file already contains it.
func (c fileChange) redo(dir, boot string) error {
	var now json.RawMessage
	if readFirstLine(c.path(dir), &now) == nil && (bytes.Equal(now, c.Content) || c.isOlderThan(now, boot)) {
		return nil
	}
	if err := c.apply(dir); err != nil {
		return fmt.Errorf("cannot replay the keeper's journal after an unclean shutdown: %w", err)
	}
	return nil
}

// isOlderThan reports whether a keeper without a journal has written content since, as after a crash and a downgrade:
// it has a higher epoch, or is of this boot.
func (c fileChange) isOlderThan(content []byte, boot string) bool {
	var was, is struct {
		Boot  string
		Epoch uint64
		Start struct{ Epoch uint64 }
	}
	if json.Unmarshal(content, &is) != nil {
		return false
	}
	if is.Boot == boot {
		return true
	}
	if json.Unmarshal(c.Content, &was) != nil {
		return false
	}
	return is.Epoch > was.Epoch || is.Start.Epoch > was.Start.Epoch
}
