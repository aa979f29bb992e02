package manager

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"time"

	"supd/supervisor/sys/durable"
)

const (
	// stateFile needs no sync, because the run directory does not outlive a boot.
	stateFile = "manager.json"
	// startFile has a value that the entry point changes at each start of the server.
	startFile = "start"

	cannotSave = "cannot save the manager's state"
)

// savedState is the content of stateFile.
type savedState struct {
	// Start is the content of startFile to which Server belongs.
	Start  string      `json:"start"`
	Shared sharedState `json:"shared"`
	Member any         `json:"member"`
	Server any         `json:"server"`
}

// sharedState is the part that all databases have.
type sharedState struct {
	Weakened weakening `json:"weakened"`
	// PromotedAt is when the grace of a new primary began, or 0.
	PromotedAt time.Duration `json:"promotedAt"`
	// Replicas is what supd's last command has said.
	Replicas Replicas `json:"replicas"`
	// Members is Admission.Members.
	Members []string `json:"members"`
	// Unmanaged measures how long the status command has been running without the resident process.
	Unmanaged Timer `json:"unmanaged"`
}

// store keeps the state in memory and in its file. The memory prevails until another process changes the file, so the resident
// process also works on a full disk.
type store struct {
	runDir string
	state  savedState
	// stored is the file's content when this process last read or wrote it.
	stored []byte
}

func newStore(runDir string, database Database) store {
	return store{runDir: runDir, state: savedState{Member: database.MemberState, Server: database.ServerState}}
}

func (s *store) load() error {
	content, err := os.ReadFile(filepath.Join(s.runDir, stateFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	if !bytes.Equal(content, s.stored) {
		s.state.Shared = sharedState{}
		setZero(s.state.Member)
		setZero(s.state.Server)
		if err := json.Unmarshal(content, &s.state); err != nil && content != nil {
			return fmt.Errorf("cannot read %s: %w. To recreate it, restart the member", stateFile, err)
		}
		s.stored = content
	}

	start, err := ReadText(filepath.Join(s.runDir, startFile))
	if err == nil && start != s.state.Start {
		s.state.Start = start
		setZero(s.state.Server)
	}
	return err
}

func (s *store) save() error {
	content, err := json.Marshal(s.state)
	if err != nil || bytes.Equal(content, s.stored) {
		return err
	}
	if err := durable.ReplaceUnsynced(filepath.Join(s.runDir, stateFile), content, 0o600); err != nil {
		return err
	}
	s.stored = content
	return nil
}

func setZero(pointer any) { reflect.ValueOf(pointer).Elem().SetZero() }
