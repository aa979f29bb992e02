package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"supd/supervisor/sys/durable"
	"supd/volumes"
)

// The log records a new directory shortly after the member can write to it, or much later if there is no leader. Until
// then, the node keeps its own record. The record is outside the volumes, which may be on a separate disk: if that disk
// is not mounted at the next start, the volume must not appear to be new.

// madeNote returns the path of the file that records that a volume was created here.
func (o *Options) madeNote(uid string) string { return filepath.Join(o.DataDir, "made", uid) }

// inClassSuffix ends the name of the record of a volume in a storage class.
const inClassSuffix = ".in-class"

// MadeVolumes lists the UIDs of the volumes that were created in the pool of this data directory.
func MadeVolumes(dataDir string) ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(dataDir, "made"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot list the volumes created on this node: %w", err)
	}
	uids := make([]string, 0, len(entries))
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), inClassSuffix) {
			uids = append(uids, e.Name())
		}
	}
	return uids, nil
}

// wasMade reports whether a volume was created here, regardless of what the log shows.
func (o *Options) wasMade(uid string) (bool, error) {
	if !filepath.IsLocal(uid) {
		return false, nil // the pool rejects such a UID
	}
	_, err := os.Lstat(o.madeNote(uid))
	if errors.Is(err, fs.ErrNotExist) {
		_, err = os.Lstat(o.madeNote(uid) + inClassSuffix)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("cannot check whether volume %s was already created: %w", uid, err)
	}
	return err == nil, nil
}

// noteMade durably records that a volume was created.
func (o *Options) noteMade(c volumes.Claim) error {
	note := o.madeNote(c.UID)
	if c.Class != "" {
		note += inClassSuffix
	}

	dir := filepath.Dir(note)
	err := os.Mkdir(dir, 0o700)
	if errors.Is(err, fs.ErrExist) {
		err = nil
	}
	if err == nil {
		err = durable.SyncDir(o.DataDir) // it may exist without being durable, if the process that created it was killed
	}
	if err == nil {
		var f *os.File
		if f, err = os.OpenFile(note, os.O_CREATE|os.O_WRONLY, 0o600); err == nil {
			err = errors.Join(f.Sync(), f.Close(), durable.SyncDir(dir))
		}
	}
	if err != nil {
		return fmt.Errorf("cannot record the creation of volume %s: %w", c.UID, err)
	}
	return nil
}

// forgetMade removes the record of a deleted volume.
func (o *Options) forgetMade(uid string) error {
	err := os.Remove(o.madeNote(uid))
	if errors.Is(err, fs.ErrNotExist) {
		err = os.Remove(o.madeNote(uid) + inClassSuffix)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot remove the creation record of volume %s: %w", uid, err)
	}
	return nil
}
