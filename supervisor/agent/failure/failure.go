// Package failure turns errors into the reason and the one-line message that a member's status shows.
package failure

import (
	"errors"
	"fmt"
	"strings"
	"syscall"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/volumes"
)

// Error explains why a member currently cannot be started or stopped.
type Error struct {
	// Reason is one CamelCase word. Message is a single line with the details.
	Reason, Message string
	// Log names the log of the init step or hook that has failed, or is "".
	Log string
	// MissingUser or MissingGroup is the account that the node lacks, if that is the cause.
	MissingUser, MissingGroup string
	// AwaitsRestore is as in state.Observation.
	AwaitsRestore bool
}

func (f *Error) Error() string { return f.Message }

// Newf returns an Error with a formatted message.
func Newf(reason, format string, args ...any) *Error {
	return &Error{Reason: reason, Message: OneLine(fmt.Sprintf(format, args...))}
}

// Of converts err to an Error with the matching reason.
func Of(err error) *Error {
	if f, ok := errors.AsType[*Error](err); ok {
		return f
	}
	if v, ok := errors.AsType[*volumes.Error](err); ok { // the message has long paths, and can end with a command
		return &Error{Reason: v.Reason(), Message: lineOf(err.Error(), 2000)}
	}
	if ex, ok := errors.AsType[*keeper.ErrExec](err); ok {
		return execFailure(ex)
	}

	for _, c := range []struct {
		err    error
		reason string
	}{
		{keeper.ErrLocked, spec.ReasonStillLocked},
		{keeper.ErrBusy, spec.ReasonStillRunning},
		{keeper.ErrDown, spec.ReasonKeeperDown},
		{keeper.ErrNoLease, spec.ReasonNoLease},
		{keeper.ErrInvalid, spec.ReasonKeeperRefused},
		{keeper.ErrProtocol, spec.ReasonKeeperRefused},
		{syscall.ENOSPC, string(volumes.ErrFull)},
		{syscall.EDQUOT, string(volumes.ErrFull)},
		{syscall.EROFS, string(volumes.ErrReadOnly)},
		{syscall.EACCES, string(volumes.ErrPermission)},
		{syscall.EPERM, string(volumes.ErrPermission)},
		{syscall.ELOOP, string(volumes.ErrSymlink)},
	} {
		if errors.Is(err, c.err) {
			return Newf(c.reason, "%v", err)
		}
	}
	return Newf(spec.ReasonCannotStart, "%v", err)
}

func execFailure(ex *keeper.ErrExec) *Error {
	reason := spec.ReasonExecFailed
	switch ex.Step {
	case "secret":
		reason = spec.ReasonSecretMissing
	case "volume":
		reason = spec.ReasonVolumeMissing
	case "address":
		reason = spec.ReasonNetworkFailed
		if errors.Is(ex.Err, syscall.EADDRINUSE) {
			reason = spec.ReasonAddressInUse
		}
	case "limits":
		reason = spec.ReasonNeedsCgroup
		if errors.Is(ex.Err, syscall.EPERM) || errors.Is(ex.Err, syscall.EACCES) {
			reason = spec.ReasonNeedsRoot
		}
	case "user", "mount", "hostname", "rlimit", "namespace", "capabilities":
		if errors.Is(ex.Err, syscall.EPERM) {
			reason = spec.ReasonNeedsRoot
		}
	case "oom score", "nice": // the kernel returns EACCES or EPERM when only root may change the value
		if errors.Is(ex.Err, syscall.EACCES) || errors.Is(ex.Err, syscall.EPERM) {
			reason = spec.ReasonNeedsRoot
		}
	}
	return Newf(reason, "%v", ex)
}

// OneLine turns a program's output or an error into one line of plain text, cut off after 500 bytes.
func OneLine(s string) string { return lineOf(s, 500) }

func lineOf(s string, most int) string {
	s = strings.Join(strings.Fields(spec.Plain(s)), " ")
	if len(s) > most {
		s = strings.ToValidUTF8(s[:most], "") + "..."
	}
	return s
}

// Because returns s as the cause at the end of a message, or "" if s is empty.
func Because(s string) string {
	if s == "" {
		return ""
	}
	return ": " + s
}

// Details returns the end of a message that has a note, a cause, both or neither. A note starts its own sentence, and
// precedes the cause so that OneLine does not cut it off.
func Details(note, cause string) string {
	if note == "" || cause == "" {
		return note + Because(cause)
	}
	return note + ". Details: " + cause
}
