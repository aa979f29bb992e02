package volumes

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/unix"

	"supd/supervisor/spec"
)

// Reason is why an operation was refused or failed, in one CamelCase word as
// users see it in a status. It is an error, so callers compare with errors.Is.
type Reason string

// The reasons.
const (
	// ErrForeign: the volume directory's marker is missing or belongs to another volume.
	ErrForeign Reason = spec.ReasonForeignMarker
	// ErrSymlink: a symbolic link is where a directory or file of ours should be.
	ErrSymlink Reason = spec.ReasonSymlinkInTheWay
	// ErrInTheWay: the path is not a directory, or belongs to another user.
	ErrInTheWay Reason = spec.ReasonNotOurDirectory
	// ErrFull: no space, no inodes or no quota left.
	ErrFull Reason = spec.ReasonDiskFull
	// ErrReadOnly: the file system is mounted read-only.
	ErrReadOnly Reason = spec.ReasonReadOnlyDisk
	// ErrOldEpoch: the claim is held by a higher epoch, or by another node.
	ErrOldEpoch Reason = spec.ReasonOldEpoch
	// ErrMissing: a volume that was created no longer exists.
	ErrMissing Reason = spec.ReasonVolumeMissing
	// ErrOutdated: the directory is a copy that has missed its member's last run.
	ErrOutdated Reason = spec.ReasonVolumeOutdated
	// ErrDamaged: one of the pool's files cannot be parsed.
	ErrDamaged Reason = spec.ReasonVolumeDamaged
	// ErrPermission: the daemon's user may not do this.
	ErrPermission Reason = spec.ReasonPermissionDenied
	// ErrInUse: a process holds one of the volume's locks, or something is mounted
	// in what is to be removed.
	ErrInUse Reason = spec.ReasonVolumeInUse
	// ErrNetworkFS: the pool is on a network file system.
	ErrNetworkFS Reason = spec.ReasonNetworkFileSystem
	// ErrInvalid: the claim does not name a valid volume.
	ErrInvalid Reason = spec.ReasonInvalidClaim
	// ErrAbandoned: an operator abandoned the volume directory, or its node was forgotten.
	ErrAbandoned Reason = spec.ReasonVolumeAbandoned
	// ErrDisk: the disk or the kernel returned any other error.
	ErrDisk Reason = spec.ReasonDiskError
)

func (r Reason) Error() string { return string(r) }

// Error is the error type that all Pool methods return.
type Error struct {
	// Op is the operation that failed, such as "prepare volume data-web-0".
	Op string
	// Path it failed at; may be empty.
	Path   string
	Detail string
	Err    error // the cause, or nil

	reason Reason
}

// Reason is the error's class, one CamelCase word.
func (e *Error) Reason() string { return string(e.reason) }

func (e *Error) Error() string {
	if e.Op == "" {
		return e.Detail
	}
	return "cannot " + e.Op + ": " + e.Detail
}

// Unwrap lets callers find the cause.
func (e *Error) Unwrap() error { return e.Err }

// Is makes errors.Is(err, ErrFull) true for errors of that reason.
func (e *Error) Is(target error) bool {
	r, ok := target.(Reason)
	return ok && r == e.reason
}

// refuse returns an Error without an Op, which the Pool's method adds.
func refuse(r Reason, path, detail string) *Error {
	return &Error{reason: r, Path: path, Detail: detail}
}

// failed wraps the error of a system call that did op at path.
func failed(op, path string, err error) *Error {
	return &Error{reason: reasonFor(err), Path: path, Detail: op + " " + path + ": " + err.Error(), Err: err}
}

func reasonFor(err error) Reason {
	for _, c := range []struct {
		errno  unix.Errno
		reason Reason
	}{
		{unix.ENOSPC, ErrFull},
		{unix.EDQUOT, ErrFull},
		{unix.EROFS, ErrReadOnly},
		{unix.EACCES, ErrPermission},
		{unix.EPERM, ErrPermission},
		{unix.ELOOP, ErrSymlink},
		{unix.ENOTDIR, ErrInTheWay},
		{unix.EBUSY, ErrInUse},
	} {
		if errors.Is(err, c.errno) {
			return c.reason
		}
	}
	return ErrDisk
}

func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }

// setOp sets the operation in err, unless it already has one.
func setOp(op string, err *error) {
	if e, ok := errors.AsType[*Error](*err); ok && e.Op == "" {
		e.Op = op
	}
}
