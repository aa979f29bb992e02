package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"supd/supervisor/programs/builtin"
	"supd/supervisor/sys/build"
)

// runningBinary is this process's program, even after an upgrade has replaced its file.
const runningBinary = "/proc/self/exe"

// dbManagerAnswer bounds the wait for the version of supd-db.
const dbManagerAnswer = 10 * time.Second

// openDBManager opens the binary that members get as supd-db. It must be of the build whose scripts call it. That is the
// supd-db next to supd if it reports the same version. Otherwise it is supd itself, which acts as supd-db under that name.
func (d *Daemon) openDBManager(ctx context.Context) (*os.File, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("cannot find the running binary: %w", err)
	}

	binary, err := openSameBuild(ctx, filepath.Join(filepath.Dir(self), builtin.DBManager))
	switch {
	case err == nil:
		return binary, nil
	case ctx.Err() != nil:
		return nil, err
	case !errors.Is(err, fs.ErrNotExist):
		d.log.Warn("cannot use the supd-db next to supd, so members get the supd binary as supd-db", "err", err)
	}
	return os.Open(runningBinary)
}

// openSameBuild opens a supd-db, if it reports the version and commit of this program.
func openSameBuild(ctx context.Context, path string) (*os.File, error) {
	binary, err := os.Open(path)
	if err != nil {
		return nil, err
	}

	// The open file is executed, because an upgrade may replace the path at any time.
	ctx, cancel := context.WithTimeout(ctx, dbManagerAnswer)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/proc/self/fd/3", "version")
	cmd.Args[0] = builtin.DBManager
	cmd.ExtraFiles = []*os.File{binary}
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()

	got, want := strings.TrimSpace(string(out)), builtin.DBManager+" "+build.Words()
	if err == nil && got != want {
		err = fmt.Errorf("it reports %.100q instead of %q", got, want)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s version: %w", path, err), binary.Close())
	}
	return binary, nil
}
