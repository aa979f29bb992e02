package launch

import (
	"errors"
	"syscall"
)

// ErrExec reports at which step a program failed to start, and why. Use errors.As with a *ErrExec. Err unwraps to a
// syscall.Errno if the kernel returned one.
type ErrExec struct {
	Step string // log, secret, cgroup, fork, mount, hostname, user, rlimit, chdir, exec, ...
	Err  error
}

func (e *ErrExec) Error() string { return "cannot start: " + e.Step + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *ErrExec) Unwrap() error { return e.Err }

// Report is the serialized form of an ErrExec.
type Report struct {
	Step    string        `json:"step"`
	Message string        `json:"message"`
	Errno   syscall.Errno `json:"errno,omitempty"`
}

func (e *ErrExec) Report() Report {
	r := Report{Step: e.Step, Message: e.Err.Error()}
	errors.As(e.Err, &r.Errno)
	return r
}

// Err is the ErrExec that was reported.
func (r Report) Err() *ErrExec {
	if r.Errno != 0 {
		return &ErrExec{Step: r.Step, Err: &RemoteError{r.Message, r.Errno}}
	}
	return &ErrExec{Step: r.Step, Err: errors.New(r.Message)}
}

// RemoteError is an error from another process: that process's text, with a local Cause for errors.Is.
type RemoteError struct {
	Text  string
	Cause error
}

func (r *RemoteError) Error() string { return r.Text }

// Unwrap returns the cause.
func (r *RemoteError) Unwrap() error { return r.Cause }
