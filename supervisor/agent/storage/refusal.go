package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"supd/supervisor/agent/failure"
	"supd/supervisor/core/programs"
	"supd/supervisor/spec"
)

// A built-in Program does not start a server whose data would not survive a restart. Only its script, which runs with
// the process's mounts, sees the final arguments and files. The script writes its reason to a file for the status.

// maxRefusal bounds what is read of that file.
const maxRefusal = 2 << 10

// Refusal returns why the process's built-in Program did not start its server, or "".
func (mb *Member) Refusal(proc spec.Process) string {
	name := programs.RefusalFile(proc.Exec)
	if name == "" {
		return ""
	}
	text, err := readMemberFile(mb.renderer.Scratch(spec.ProgramScratch), name, maxRefusal)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		mb.opts.Logger.Warn("failed to read the built-in Program's reason for refusing to start its server", "member", mb.part.Key.String(), "err", err)
	}
	return failure.OneLine(text)
}

// readMemberFile reads the beginning of a file below a directory that the member controls.
func readMemberFile(base, name string, limit int64) (string, error) {
	root, err := os.OpenRoot(base)
	if err != nil {
		return "", err
	}
	defer root.Close()
	file, err := root.OpenFile(name, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return "", err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return "", err
	}
	if st, ok := info.Sys().(*syscall.Stat_t); !ok || !info.Mode().IsRegular() || st.Nlink > 1 {
		return "", fmt.Errorf("%s is not a regular file, or has more than one hard link", name)
	}
	text, err := io.ReadAll(io.LimitReader(file, limit))
	return string(text), err
}
