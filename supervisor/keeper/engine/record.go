package engine

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/sys/durable"
)

// Versions of the keeper's files; it refuses newer ones. Records are read from 1 to recordVersion; all
// other files have firstVersion. Raise recordVersion if an older keeper, ignoring a new field, would restart a program
// with fewer restrictions than were asked for.
const (
	recordVersion = 6
	firstVersion  = 1
)

// recordVersionOf returns the lowest version that holds e, so that a downgrade stays possible where it is safe.
func recordVersionOf(e *keeper.Exec) int {
	switch p := keeper.ProtocolOf(e); {
	case p >= keeper.SeccompProtocol:
		return recordVersion
	case p >= keeper.ImageProtocol:
		return 5
	case p >= keeper.SecretArgsProtocol:
		return 4
	case p > keeper.MinProtocol:
		return 3
	}
	return 2
}

// want is the desired state of a process.
type want string

const (
	wantRun  want = "run"
	wantStop want = "stop"
	wantFail want = "failed" // the process exited with a code of NeverOn
)

// record holds everything needed to restart a process. It is stored in RECORDS/KEY.json, and is durable before it takes
// effect.
type record struct {
	Version int          `json:"version"`
	Boot    string       `json:"boot"` // boot id of the host when it was written
	Want    want         `json:"want"`
	Fenced  bool         `json:"fenced,omitempty"` // it was stopped by fencing
	Start   keeper.Start `json:"start"`
}

// execRecord is the file RECORDS/KEY.life, which describes a process's current execution. It is written in place and not
// synced, since it is meaningless after a reboot. Epoch, Lock and Fence repeat the record in case that is corrupt.
// Fenced means that a lapse of the lease stops the process, regardless of the record.
type execRecord struct {
	Version  int          `json:"version"`
	Boot     string       `json:"boot"`
	Epoch    uint64       `json:"epoch"`
	Want     want         `json:"want,omitempty"` // a stop or failure overrides the record; see saveStop
	Lock     string       `json:"lock"`
	Fence    bool         `json:"fence,omitempty"`
	Fenced   bool         `json:"fenced,omitempty"`
	Cgroup   string       `json:"cgroup,omitempty"` // its directory
	PID      int          `json:"pid,omitempty"`
	Ticks    uint64       `json:"ticks,omitempty"` // start time of PID
	State    keeper.State `json:"state"`
	Started  time.Time    `json:"started,omitzero"`
	Restart  int          `json:"restarts,omitempty"`
	Streak   int          `json:"streak,omitempty"`
	Pause    int64        `json:"pause,omitempty"`
	Exit     keeper.Exit  `json:"exit,omitzero"`
	OOMKills int          `json:"oomKills,omitempty"`
	Message  string       `json:"message,omitempty"`

	// sd_notify: the status, the socket's name, and the latest extension.
	Notify keeper.NotifyStatus `json:"notify,omitzero"`
	Socket string              `json:"socket,omitempty"`
	Extend int64               `json:"extend,omitempty"`

	Output *outputNote `json:"output,omitempty"`

	// Secrets names the copy of this execution's secrets in shared memory.
	Secrets string `json:"secrets,omitempty"`
}

// giveUp records an abandoned epoch in EPOCHS/MEMBER.json.
type giveUp struct {
	Version int    `json:"version"`
	Member  string `json:"member"`
	Epoch   uint64 `json:"epoch"`
}

// files names the files in the keeper's directory.
type files struct{ dir string }

func (f files) records() string         { return filepath.Join(f.dir, "records") }
func (f files) epochs() string          { return filepath.Join(f.dir, "epochs") }
func (f files) locks() string           { return filepath.Join(f.dir, "locks") }
func (f files) notifies() string        { return filepath.Join(f.dir, "notify") }
func (f files) lease() string           { return filepath.Join(f.dir, "lease.json") }
func (f files) escaped() string         { return filepath.Join(f.dir, "escaped.json") }
func (f files) services() string        { return filepath.Join(f.dir, "services.json") }
func (f files) journal() string         { return filepath.Join(f.dir, "journal") }
func (f files) socket() string          { return filepath.Join(f.dir, "keeper.sock") }
func (f files) record(k key) string     { return filepath.Join(f.records(), k.file()+".json") }
func (f files) execRecord(k key) string { return filepath.Join(f.records(), k.file()+".life") }

func (f files) epoch(m string) string    { return filepath.Join(f.epochs(), keeper.FileName(m)+".json") }
func (f files) defaultLock(k key) string { return filepath.Join(f.locks(), k.file()+".lock") }

// make creates the directories. Their modes let members reach the notify sockets and nothing else.
func (f files) make() error {
	made := false
	for _, d := range []string{f.dir, f.records(), f.epochs(), f.locks(), f.notifies()} {
		if _, err := os.Lstat(d); err == nil {
			continue
		}
		if err := os.MkdirAll(d, 0o700); err != nil {
			return err
		}
		made = true
	}
	err := errors.Join(os.Chmod(f.dir, 0o711), os.Chmod(f.notifies(), 0o711))
	if err == nil && made {
		err = f.syncDirs()
	}
	return err
}

// syncDirs makes the directories durable: losing one would lose all files in it, synced or not.
func (f files) syncDirs() error {
	return errors.Join(durable.SyncDir(f.dir), durable.SyncDir(filepath.Dir(f.dir)))
}

// sealed appends a checksum line to a line of JSON, so that damage is noticed.
func sealed(line []byte) []byte {
	return fmt.Appendf(line, "\ncrc32c %08x\n", crc32.Checksum(line, castagnoli))
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// unseal verifies the checksum and returns the line of JSON. It accepts a file without a checksum: early keepers wrote
// none, and epoch files stay for ever.
func unseal(path string, b []byte) ([]byte, error) {
	line, rest, ok := bytes.Cut(b, []byte("\n"))
	if !ok {
		return nil, fmt.Errorf("%s is truncated", path)
	}
	if len(rest) == 0 {
		return line, nil
	}
	seal, _, ok := bytes.Cut(rest, []byte("\n"))
	if !ok || string(seal) != fmt.Sprintf("crc32c %08x", crc32.Checksum(line, castagnoli)) {
		return nil, fmt.Errorf("%s is corrupt: checksum mismatch", path)
	}
	return line, nil
}

// writeInPlace overwrites a file with one write. So kill -9 leaves the old or the new content, and an existing file can
// be updated on a full disk.
func writeInPlace(path string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	b = sealed(b)

	fd, err := unix.Open(path, unix.O_WRONLY|unix.O_CREAT|unix.O_CLOEXEC|unix.O_NOFOLLOW, uint32(modePrivate))
	if err != nil {
		return &os.PathError{Op: "open", Path: path, Err: err}
	}
	n, err := unix.Pwrite(fd, b, 0)
	if err == nil && n < len(b) {
		err = unix.ENOSPC
	}
	if err == nil {
		err = unix.Ftruncate(fd, int64(len(b)))
	}
	if err := errors.Join(err, unix.Close(fd)); err != nil {
		return &os.PathError{Op: "write", Path: path, Err: err}
	}
	return nil
}

// readFirstLine reads a sealed file.
func readFirstLine(path string, v any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	line, err := unseal(path, b)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(line, v); err != nil {
		return fmt.Errorf("%s is corrupt: %w", path, err)
	}
	return nil
}

func checkVersion(path string, v, most int) error {
	if v < 1 || v > most {
		return fmt.Errorf("%s has version %d, but this keeper supports only up to version %d", path, v, most)
	}
	return nil
}

func (f files) readRecord(k key) (record, error) {
	var r record
	err := readFirstLine(f.record(k), &r)
	if err == nil {
		err = checkVersion(f.record(k), r.Version, recordVersion)
	}
	if err == nil && (r.Start.Member != k.member || r.Start.Process != k.process) {
		err = fmt.Errorf("%s belongs to process %s of %s", f.record(k), r.Start.Process, r.Start.Member)
	}
	return r, err
}

func (f files) readExecRecord(k key) (execRecord, error) {
	var l execRecord
	err := readFirstLine(f.execRecord(k), &l)
	if err == nil {
		err = checkVersion(f.execRecord(k), l.Version, firstVersion)
	}
	return l, err
}

// readEpoch returns the member's highest abandoned epoch, or 0.
func (f files) readEpoch(member string) (uint64, error) {
	var g giveUp
	err := readFirstLine(f.epoch(member), &g)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err == nil {
		err = checkVersion(f.epoch(member), g.Version, firstVersion)
	}
	if err == nil && g.Member != member {
		err = fmt.Errorf("%s belongs to %s", f.epoch(member), g.Member)
	}
	return g.Epoch, err
}

// highestEpoch returns the highest abandoned epoch of any member. It skips unreadable files, whose members cannot be
// started (see member.givenUpErr).
func (f files) highestEpoch() (highest uint64, err error) {
	entries, err := os.ReadDir(f.epochs())
	for _, e := range entries {
		var g giveUp
		if readFirstLine(filepath.Join(f.epochs(), e.Name()), &g) == nil {
			highest = max(highest, g.Epoch)
		}
	}
	return highest, err
}

// recorded lists the processes that have a record or an exec record, and removes the leftovers of interrupted writes.
func (f files) recorded() ([]key, error) {
	keys, temporary, err := f.listRecords()
	for _, path := range temporary {
		err = errors.Join(err, os.Remove(path))
	}
	return keys, err
}

// listRecords lists the processes that have a record or an exec record, and the temporary files among the records.
func (f files) listRecords() (keys []key, temporary []string, err error) {
	entries, err := os.ReadDir(f.records())
	if err != nil {
		return nil, nil, err
	}

	seen := map[key]bool{}
	var errs []error
	for _, e := range entries {
		name := e.Name()
		if strings.HasPrefix(name, ".") {
			temporary = append(temporary, filepath.Join(f.records(), name))
			continue
		}
		base, ok := strings.CutSuffix(name, ".json")
		if !ok {
			base, ok = strings.CutSuffix(name, ".life")
		}
		if !ok {
			continue
		}
		k, err := keyOf(base)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if !seen[k] {
			seen[k] = true
			keys = append(keys, k)
		}
	}
	return keys, temporary, errors.Join(errs...)
}

// modePrivate is the mode of files that only the keeper's user may open.
const modePrivate os.FileMode = 0o600
