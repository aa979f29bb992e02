package fullarchive

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"supd/supervisor/programs/dbmanager/archive"
)

// The steps of a database's script. rclone-archive.sh describes them.
const (
	stepTake    = "take_backup"
	stepExtract = "extract_backup"
	stepPrepare = "prepare_backup"
	stepVerify  = "verify_backup"
)

// statusSuspect is the exit status of a step that may have failed because of the backup.
const statusSuspect = 65

// script runs the steps that depend on the database.
type script struct {
	call *archive.Call
	path string
	// work is a directory for temporary files.
	work string
}

// withScript gives do an empty work directory, and removes it afterward.
func withScript(call *archive.Call, path, work string, do func(script) error) error {
	if err := emptyDirectory(work); err != nil {
		return err
	}
	return cmp.Or(do(script{call: call, path: path, work: work}), os.RemoveAll(work))
}

func emptyDirectory(dir string) error {
	if err := cmp.Or(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return fmt.Errorf("cannot create an empty directory: %w", err)
	}
	return nil
}

// step is one run of the script.
type step struct {
	name string
	// dir holds the restored database.
	dir     string
	details details
	// stdin and stdout may be nil. They are pipes, so that the end of the step does not wait for the other side.
	stdin, stdout *os.File
}

// stepError is the problem that a step has reported.
type stepError struct {
	problem string
	suspect bool
}

func (e *stepError) Error() string { return e.problem }

func isSuspect(err error) bool {
	failure, ok := errors.AsType[*stepError](err)
	return ok && failure.suspect
}

// run returns when the step and all of its processes have ended.
func (s script) run(ctx context.Context, st step) error {
	cmd := exec.CommandContext(ctx, s.path, slices.Concat([]string{"step", st.name, s.work, st.dir}, st.details.words())...)
	cmd.Env = s.call.Env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if st.stdin != nil {
		cmd.Stdin = st.stdin
	}
	log, err := cmd.StderrPipe()
	if err != nil {
		return err
	}
	cmd.Stdout = cmd.Stderr
	if st.stdout != nil {
		cmd.Stdout = st.stdout
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("cannot start the step %s: %w", st.name, err)
	}

	problem := s.relay(log)
	err = cmd.Wait()
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	default:
		problem = cmp.Or(problem, fmt.Sprintf("the step %s has failed (%v). See the log", st.name, err))
		return &stepError{problem: problem, suspect: cmd.ProcessState.ExitCode() == statusSuspect}
	}
}

// relay copies the output of a step to the log, apart from its problem, which the command may still overcome.
func (s script) relay(log io.Reader) (problem string) {
	lines := bufio.NewReader(log)
	for {
		line, err := lines.ReadString('\n')
		if rest, found := strings.CutPrefix(line, "supd-problem: "); found {
			problem = strings.TrimSpace(rest)
		} else {
			fmt.Fprint(s.call.Stderr, line)
		}
		if err != nil {
			return problem
		}
	}
}
