package manager

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"supd/supervisor/sys/durable"
)

// Role is what supd has ordered a member to be. It is in the file role, so a server that crashes resumes it without supd.
type Role string

// The roles. A member starts detached.
const (
	Detached Role = "detached"
	Replica  Role = "replica"
	Primary  Role = "primary"
)

// ErrNotRunning means that the entry point has not started the server, or that the server has exited.
var ErrNotRunning = errors.New("the server is not running")

// Path returns the path of a file in the run directory.
func (c *Call) Path(name string) string { return filepath.Join(c.RunDir, name) }

// Role returns the member's role.
func (c *Call) Role() (Role, error) {
	text, err := ReadText(c.Path("role"))
	if err != nil {
		return "", fmt.Errorf("cannot read the member's role: %w", err)
	}
	if text == "" {
		return Detached, nil
	}
	return Role(text), nil
}

// SetRole records the member's role.
func (c *Call) SetRole(role Role) error { return c.Store("role", string(role)) }

// DataDir returns the server's data directory, which its first start has recorded.
func (c *Call) DataDir() (string, error) {
	dir, err := ReadText(c.Path("configured"))
	if err == nil && dir == "" {
		err = ErrNotRunning
	}
	return dir, err
}

// Exists reports whether a file exists.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// ReadFile returns the exact content of a file. A missing file is empty.
func ReadFile(path string) (string, error) {
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(content), err
}

// ReadText is ReadFile without the final line breaks.
func ReadText(path string) (string, error) {
	text, err := ReadFile(path)
	return strings.TrimRight(text, "\n"), err
}

// WriteText replaces a file with lines that only the member's user can read.
func WriteText(path string, lines ...string) error {
	return durable.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600)
}

// ReadJSON leaves the value unchanged if the file does not exist.
func ReadJSON(path string, value any) error {
	text, err := ReadText(path)
	if err == nil && text != "" {
		err = json.Unmarshal([]byte(text), value)
	}
	if err != nil {
		return fmt.Errorf("cannot read %s: %w", path, err)
	}
	return nil
}

// WriteJSON needs no space if the file is current.
func WriteJSON(path string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	if current, err := ReadText(path); err == nil && current == string(text) {
		return nil
	}
	return WriteText(path, string(text))
}

// Store is WriteText for a file in the run directory. That directory does not outlive a boot, so Store does not wait for the disk.
func (c *Call) Store(name string, lines ...string) error {
	return durable.ReplaceUnsynced(c.Path(name), []byte(strings.Join(lines, "\n")+"\n"), 0o600)
}

// AddLine appends a line to a file, unless the file has it.
func AddLine(path, line string) error {
	text, err := ReadText(path)
	if err != nil || slices.Contains(strings.Split(text, "\n"), line) {
		return err
	}
	return write(path, os.O_APPEND, line+"\n")
}

// Overwrite writes to the beginning of a file, which needs no space unless the file grows.
func Overwrite(path, text string) error { return write(path, 0, text) }

// Touch creates an empty file, unless the file exists.
func Touch(path string) error { return write(path, 0, "") }

// Mark is Touch for a file that must survive a power failure.
func Mark(path string) error {
	if err := write(path, os.O_SYNC, ""); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(path))
}

// AppendDurably adds text to a file, and waits for the disk.
func AppendDurably(path, text string) error { return write(path, os.O_APPEND|os.O_SYNC, text) }

func write(path string, flags int, text string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|flags, 0o644)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	return errors.Join(err, file.Close())
}

// Remove removes those of the files that exist.
func Remove(paths ...string) (err error) {
	for _, path := range paths {
		if removeErr := os.Remove(path); !errors.Is(removeErr, fs.ErrNotExist) {
			err = errors.Join(err, removeErr)
		}
	}
	return err
}
