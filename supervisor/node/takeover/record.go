// Package takeover changes a host for a systemd service that moves into a set, or back. It keeps the record of the move,
// makes the unit control the member, and shows the member's volumes at the service's old paths. Every change is durable and can be repeated.
package takeover

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"supd/supervisor/node/unitproxy"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
)

// Phase is the direction and the progress of a move.
type Phase string

// The phases of a Record.
const (
	Importing Phase = "Importing"
	Imported  Phase = "Imported"
	Undoing   Phase = "Undoing"
)

// Record describes a service from before the first change of its import until after the last change of its undo.
type Record struct {
	// Unit is the service's name, without ".service".
	Unit      string `json:"unit"`
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	Ordinal   int    `json:"ordinal"`
	Phase     Phase  `json:"phase"`
	// Digest identifies the result of converting the unit on this host.
	Digest string `json:"digest"`
	// Offered is true from just before the cluster could start the member, until the member is gone.
	Offered bool `json:"offered,omitempty"`
	// Replaces means that the unfinished import is for a member that the set already had.
	Replaces bool `json:"replaces,omitempty"`
	// IsResident means that this member already has its volumes on this node, as after a move. Replaces is then true too.
	IsResident bool `json:"isResident,omitempty"`
	// Bound are the units that have stopped with the service, and must start with it again.
	Bound []string `json:"bound,omitempty"`
	// Dependents are the units that have kept running without the service, and must start again if they have failed.
	Dependents []unitproxy.Paused `json:"dependents,omitempty"`
	// Ran means that the unit or the member was in service, so an undo starts the unit.
	Ran  bool   `json:"ran,omitempty"`
	Dirs []*Dir `json:"dirs,omitempty"`
	// DynamicID and PrivateDirs are as in the result of the conversion.
	DynamicID   string   `json:"dynamicID,omitempty"`
	PrivateDirs []string `json:"privateDirs,omitempty"`

	file string
}

// Member returns the name of the member that replaces the unit.
func (r *Record) Member() string { return spec.MemberName(r.Set, r.Ordinal) }

func (r *Record) qualifiedMember() string { return r.Namespace + "/" + r.Member() }

// VolumeName returns the name of a directory's volume.
func (r *Record) VolumeName(d *Dir) string { return spec.VolumeName(d.Volume, r.Set, r.Ordinal) }

func recordsDir(dataDir string) string { return filepath.Join(dataDir, "units") }

// ErrBusy means that another command holds the lock of the unit.
var ErrBusy = errors.New("another supd import is working on this unit. Try again when it has finished")

// Lock allows one command at a time for a unit, until the caller releases the file. Two imports or undos would move the same directories
// and overwrite each other's record.
func Lock(dataDir, unit string) (*os.File, error) {
	if err := durable.MkdirAll(recordsDir(dataDir), 0o700); err != nil {
		return nil, err
	}
	file, err := lockFile(filepath.Join(recordsDir(dataDir), unit+".lock"))
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, ErrBusy
	}
	return file, err
}

// lockFile fails instead of waiting, because the holder can be a server that runs for months.
func lockFile(path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// Load reads a unit's record. A unit that belongs to systemd has a record without a Phase.
func Load(dataDir, unit string) (*Record, error) {
	r := &Record{Unit: unit, file: filepath.Join(recordsDir(dataDir), unit+".json")}
	text, err := os.ReadFile(r.file)
	if err == nil {
		err = json.Unmarshal(text, r)
	}
	if ignoreMissing(err) != nil {
		return nil, fmt.Errorf("cannot read the record of the import in %s: %w", r.file, err)
	}
	return r, nil
}

// LoadAll reads the records of all units. After an error, it still returns the readable ones.
func LoadAll(dataDir string) (records []*Record, _ error) {
	files, err := fs.Glob(os.DirFS(recordsDir(dataDir)), "*.json")
	for _, file := range files {
		r, loadErr := Load(dataDir, strings.TrimSuffix(file, ".json"))
		if loadErr == nil {
			records = append(records, r)
		}
		err = errors.Join(err, loadErr)
	}
	return records, err
}

// Save writes the record durably. After a crash, the next command continues from the saved step.
func (r *Record) Save() error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return durable.WriteFile(r.file, text, 0o600)
}

// Forget removes the record, and resets r.
func (r *Record) Forget() error {
	*r = Record{Unit: r.Unit, file: r.file}
	return remove(r.file)
}

// remove durably removes a file or an empty directory, if it exists.
func remove(path string) error {
	if err := ignoreMissing(os.Remove(path)); err != nil {
		return err
	}
	return ignoreMissing(durable.SyncDir(filepath.Dir(path)))
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
