package engine

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// startedFrom returns the path this process was started by. Links are not resolved: they may lead to a newer binary by
// now.
func startedFrom() (string, error) {
	if name, err := execName(); err == nil && !strings.HasPrefix(name, "/proc/") {
		if path, err := filepath.Abs(name); err == nil && unix.Access(path, unix.X_OK) == nil {
			return path, nil
		}
	}
	path, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("cannot determine the path of the keeper's executable: %w", err)
	}
	return path, nil
}

// execName returns the path that was passed to execve. The kernel leaves its address in the auxiliary vector.
func execName() (string, error) {
	const execFN, longest = 31, 4096 // AT_EXECFN, PATH_MAX
	pairs, err := unix.Auxv()
	if err != nil {
		return "", err
	}

	for _, kv := range pairs {
		if kv[0] != execFN {
			continue
		}
		mem, err := os.Open("/proc/self/mem")
		if err != nil {
			return "", err
		}
		defer mem.Close()
		b := make([]byte, longest)
		n, err := mem.ReadAt(b, int64(kv[1])) // a short read: the stack ends soon after the name
		if name, _, ok := bytes.Cut(b[:n], []byte{0}); ok {
			return string(name), nil
		}
		return "", errors.Join(errors.New("the AT_EXECFN string is not terminated"), err)
	}
	return "", errors.New("the auxiliary vector has no AT_EXECFN entry")
}
