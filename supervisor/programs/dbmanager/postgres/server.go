package postgres

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/boottime"
)

// LockFile is the content of postmaster.pid. A line that the server has not written yet leaves its field empty.
type LockFile struct {
	PID, Port         int
	SocketDir, Status string
}

// ReadLockFile reads the file in a data directory.
func ReadLockFile(data string) (LockFile, error) {
	text, err := os.ReadFile(filepath.Join(data, "postmaster.pid"))
	lines := append(strings.Split(string(text), "\n"), make([]string, 8)...)
	pid, _ := strconv.Atoi(lines[0]) // a missing line gives 0
	port, _ := strconv.Atoi(lines[3])
	return LockFile{PID: pid, Port: port, SocketDir: lines[4], Status: strings.TrimSpace(lines[7])}, err
}

// readLock describes a running server.
func (m *member) readLock() (LockFile, error) {
	lock, err := ReadLockFile(m.data)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return LockFile{}, err
	}
	if lock.PID <= 0 { // a negative ID belongs to single-user mode
		return LockFile{}, manager.ErrNotRunning
	}

	if isRelative := !filepath.IsAbs(lock.SocketDir) && !strings.HasPrefix(lock.SocketDir, "@"); isRelative {
		lock.SocketDir = m.dataPath(lock.SocketDir)
	}
	return lock, nil
}

// ReadVersion returns the major version of a data directory, or 0 if it has none.
func ReadVersion(data string) (int, error) {
	version, err := manager.ReadText(filepath.Join(data, "PG_VERSION"))
	major, _ := strconv.Atoi(version) // a version such as 9.6 counts as 0
	return major, err
}

// reload makes the server read its configuration. The next query uses a new session, which never has the old values.
func (m *member) reload() error {
	defer m.kept.drop()
	lock, err := m.readLock()
	if err == nil {
		err = syscall.Kill(lock.PID, syscall.SIGHUP)
	}
	if err != nil {
		return fmt.Errorf("cannot reload the server's configuration: %w", err)
	}
	return nil
}

// configure gives one of the included files that text, and reloads the server if the file had another.
func (m *member) configure(file, text string) error {
	if current, err := manager.ReadText(m.Path(file)); err != nil || current == text {
		return err
	}
	if err := m.Store(file, text); err != nil {
		return err
	}
	return m.reload()
}

// Tools runs PostgreSQL's programs in Dir for the data directory Data.
type Tools struct {
	Dir, Data string
	Env       []string
}

// Command prepares a run of one of the programs.
func (t Tools) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, filepath.Join(t.Dir, name), args...)
	command.Env = append(slices.Clone(t.Env), "PGDATA="+t.Data)
	return command
}

// output runs a program, and returns its output in English.
func (t Tools) output(ctx context.Context, name string, args ...string) (string, error) {
	command := t.Command(ctx, name, args...)
	command.Env = append(command.Env, "LC_ALL=C")
	output, err := command.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s failed: %w: %s", name, err, strings.TrimSpace(string(output)))
	}
	return string(output), nil
}

// Control returns fields of the control file.
func (t Tools) Control(ctx context.Context, fields ...string) (values []string, err error) {
	output, err := t.output(ctx, "pg_controldata")
	if err != nil {
		return nil, err
	}

	for _, field := range fields {
		_, rest, found := strings.Cut(output, "\n"+field+":")
		if !found {
			return nil, fmt.Errorf("cannot read %q from the control file in %s", field, t.Data)
		}
		value, _, _ := strings.Cut(rest, "\n")
		values = append(values, strings.TrimSpace(value))
	}
	return values, nil
}

// childrenTitled returns the IDs of the server's processes whose titles match. It skips those that exit meanwhile.
func childrenTitled(server int, title *regexp.Regexp) (pids []int) {
	processes, _ := os.ReadDir("/proc") // without that directory, no process can be found
	for _, process := range processes {
		pid, err := strconv.Atoi(process.Name())
		if err != nil || readProcess(pid, "status", "PPid:") != int64(server) {
			continue
		}
		if command, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); err == nil && title.Match(command) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// readProcess adds up fields of a file in /proc/PID. It returns 0 if the process has exited.
func readProcess(pid int, file string, fields ...string) int64 {
	return readFields(fmt.Sprintf("/proc/%d/%s", pid, file), fields...)
}

// readFields adds up fields of a file in /proc, without their unit. It returns 0 if the file cannot be read.
func readFields(path string, fields ...string) (sum int64) {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(text)) {
		for _, field := range fields {
			if value, found := strings.CutPrefix(line, field); found {
				n, _ := strconv.ParseInt(strings.Trim(value, " \t\nkB"), 10, 64) // the kernel prints a number
				sum += n
			}
		}
	}
	return sum
}

var recoveryTitle = regexp.MustCompile(`^postgres: ([^\x00]*: )?(startup|checkpointer)`)

// recoveryWork returns a figure that grows while the server of a data directory recovers the database or writes a checkpoint.
func recoveryWork(data string, meter *workMeter) manager.Progress {
	if now := boottime.Now(); meter.isDue(now) {
		var bytes int64
		lock, _ := ReadLockFile(data) // without a server, the ID is 0
		if lock.PID < 0 {             // single-user mode
			bytes = readProcess(-lock.PID, "io", "rchar:", "wchar:")
		} else if lock.PID > 0 {
			for _, pid := range childrenTitled(lock.PID, recoveryTitle) {
				bytes += readProcess(pid, "io", "rchar:", "wchar:")
			}
		}
		meter.record(bytes, now)
	}
	return manager.Progress{Done: meter.Work}
}

// printRecoveryWork is the command with which rejoin follows its temporary servers.
func printRecoveryWork(_ context.Context, call *manager.Call) error {
	const workFile = "work.json"
	var meter workMeter
	if err := manager.ReadJSON(call.Path(workFile), &meter); err != nil {
		return err
	}
	fmt.Fprintln(call.Stdout, recoveryWork(call.Env.Get("PGDATA"), &meter))
	return manager.WriteJSON(call.Path(workFile), meter)
}

// measureRecovery is recoveryWork for a wait.
func (m *member) measureRecovery(context.Context) (manager.Progress, bool) {
	return recoveryWork(m.data, &m.server.Work), true
}
