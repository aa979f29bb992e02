package daemon

import (
	"errors"
	"syscall"
)

// refusal marks an error that would also fail every later start, until an operator acts.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// refuse marks err as a refusal. A failed system call is left unmarked, because a full disk or a late mount can
// recover without an operator.
func refuse(err error) error {
	if _, failedCall := errors.AsType[syscall.Errno](err); err == nil || failedCall {
		return err
	}
	return refusal{err}
}

// IsRefusal reports whether an error of New or Run is permanent, so that restarting the daemon is useless.
func IsRefusal(err error) bool {
	_, ok := errors.AsType[refusal](err)
	return ok
}
