package network

import (
	"errors"
	"reflect"
	"sync"
	"time"
)

// saveLimit bounds the wait for the keeper's disk. The rules must change even while that disk hangs, or the host would keep
// leading clients to a former primary.
const saveLimit = time.Second

var errSaveOverdue = errors.New("the disk is not responding")

// stateSaver stores a Forwarder's state for the next keeper. An overdue write continues in its own goroutine, which ends when the
// disk responds.
type stateSaver struct {
	owner ForwarderOwner

	writing sync.Mutex // is held during a write, and guards saved
	saved   ForwarderState
}

// save stores a state that has changed. It fails while an earlier write is unfinished, so that an older state never replaces a newer one.
func (s *stateSaver) save(state ForwarderState) error {
	if !s.writing.TryLock() {
		return errSaveOverdue
	}
	unused := !state.Forwarding.NeedsRules() && !s.saved.Forwarding.NeedsRules() && len(s.saved.Guarded) == 0
	if unused || reflect.DeepEqual(state, s.saved) {
		s.writing.Unlock()
		return nil
	}

	done := make(chan error, 1)
	go func() {
		err := s.owner.Save(state)
		if err == nil {
			s.saved = state
		}
		s.writing.Unlock()
		done <- err
	}()

	select {
	case err := <-done:
		return err
	case <-time.After(saveLimit):
		return errSaveOverdue
	}
}
