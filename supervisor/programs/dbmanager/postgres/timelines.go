package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/durable"
)

const (
	// timelineFile lets the server's restore_command fetch the segments of the timeline that it names.
	timelineFile = "timeline"
	// reserved is the content of a history file that only occupies its number. A standby would follow the real file.
	reserved = "# reserved by supd"
	// fetchedHistory is where restore_command puts a history file, relative to the data directory.
	fetchedHistory = "pg_wal/SUPDHISTORY"
)

// reserveTimelines makes the next promotion choose a timeline that the archive does not have. The archive can hold changes that
// the set has abandoned, for example by restoring a snapshot.
func (m *member) reserveTimelines(ctx context.Context) error {
	command, err := manager.ReadText(m.Path("restore_command"))
	if err != nil || command == "" || m.has(restoringMark) {
		return err
	}
	fields, err := m.tools().Control(ctx, "Latest checkpoint's TimeLineID")
	if err != nil {
		return err
	}
	current, err := strconv.Atoi(fields[0])
	if err != nil {
		return fmt.Errorf("cannot read the timeline from the control file: %w", err)
	}

	for timeline := current + 1; ; timeline++ {
		name := fmt.Sprintf("%08X.history", timeline)
		if m.has("pg_wal/" + name) {
			continue
		}
		if found, err := m.fetchHistory(ctx, command, name); err != nil || !found {
			return err
		}

		if err := moveFile(m.dataPath(fetchedHistory), m.Path(name)); err != nil {
			return err
		}
		if err := manager.WriteText(m.dataPath("pg_wal/"+name), reserved); err != nil {
			return err
		}
	}
}

// fetchHistory runs the user's restore_command as the server would.
func (m *member) fetchHistory(ctx context.Context, command, name string) (found bool, err error) {
	if err := manager.Remove(m.dataPath(fetchedHistory)); err != nil {
		return false, err
	}

	shell := exec.CommandContext(ctx, "/bin/sh", "-c", expandRestoreCommand(command, name, fetchedHistory))
	shell.Dir, shell.Env = m.data, m.Env
	shell.Stdout, shell.Stderr = m.Stderr, m.Stderr
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	shell.Cancel = func() error { return syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }
	shell.WaitDelay = primaryLimit // a daemon that the command has started may keep the output open

	err = shell.Run()
	if exit, exited := errors.AsType[*exec.ExitError](err); exited && meansNotFound(exit.ExitCode()) {
		return false, nil
	}
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return false, fmt.Errorf("restore_command failed: %w", err)
	}
	return m.has(fetchedHistory), nil
}

// completeTimelines replaces the reserved history files after a promotion. Replicas fetch them from the primary.
func (m *member) completeTimelines() error {
	files, err := globIn(m.RunDir, "*.history")
	for _, file := range files {
		err = errors.Join(err, moveFile(file, m.dataPath("pg_wal/"+filepath.Base(file))))
	}
	return err
}

// moveFile also works between file systems.
func moveFile(from, to string) error {
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := durable.WriteFile(to, content, 0o600); err != nil {
		return err
	}
	return os.Remove(from)
}
