package system

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// When a member stops, it changes one of its ledgers in a way that keeps the file's size and modification time. It then
// appends a line to the file stopsFile. Its next start checks that it has both writes, wherever it runs.
const (
	ledgerCount = 4 // so that most stops change a file that has not changed for a while
	stopsFile   = "stops"
	// missedFile is how a member tells the observer that its volume lacks a write.
	missedFile = "missed"
)

// ledgers is a member's data directory.
type ledgers string

func (l ledgers) path(stop int) string {
	return filepath.Join(string(l), fmt.Sprint("ledger-", stop%ledgerCount))
}

func ledgerText(stop int) string { return fmt.Sprintf("%08d", stop) }

func (l ledgers) stops() (int, error) {
	b, err := os.ReadFile(filepath.Join(string(l), stopsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	return strings.Count(string(b), "\n"), err
}

// open checks the ledger of the last stop, and creates the missing ones.
func (l ledgers) open() error {
	last, err := l.stops()
	if err != nil {
		return err
	}
	if got, err := os.ReadFile(l.path(last)); last > 0 && string(got) < ledgerText(last) {
		return os.WriteFile(filepath.Join(string(l), missedFile), fmt.Appendf(nil, "stop %d has the ledger %q (%v)", last, got, err), 0o600)
	}

	for stop := range ledgerCount {
		if info, err := os.Stat(l.path(stop)); err == nil && info.Size() > 0 {
			continue
		}
		if err := appendSynced(l.path(stop), ledgerText(0)); err != nil {
			return err
		}
	}
	return nil
}

// recordStop writes the next ledger through mmap.
func (l ledgers) recordStop() error {
	last, err := l.stops()
	if err != nil {
		return err
	}
	f, err := os.OpenFile(l.path(last+1), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	before, err := f.Stat()
	if err != nil {
		return err
	}
	page, err := unix.Mmap(int(f.Fd()), 0, int(before.Size()), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return err
	}

	copy(page, ledgerText(last+1))
	if err := errors.Join(unix.Munmap(page), os.Chtimes(f.Name(), time.Time{}, before.ModTime()), f.Sync()); err != nil {
		return err
	}
	return appendSynced(filepath.Join(string(l), stopsFile), "\n")
}

func appendSynced(path, text string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Sync(), f.Close())
}

// missedWrites returns what the members below a node's data directory have reported.
func missedWrites(data string) (wrong []string) {
	for _, path := range inPools(data, "*/*/data/"+missedFile) {
		if text, err := os.ReadFile(path); err == nil { // otherwise the next scan finds it
			wrong = append(wrong, fmt.Sprintf("a write is not copied: %s in %s", text, filepath.Dir(path)))
		}
	}
	return wrong
}
