package raftstore

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// A store restored from an older copy looks intact, but has forgotten what its server voted for and acknowledged. With
// its vote a majority may elect a leader that lacks committed entries. This file has the checks that need no other
// server. A rollback of a whole disk passes these checks, and the other servers detect it instead (introduce.go).

// ErrCopied is returned by Open and Run when the store is, or may be, an older copy.
var ErrCopied = errors.New("the Raft store is not the one that this node last used")

// ErrMoved is an ErrCopied for a store that may only have been moved, because no newer copy is known. See Accept.
var ErrMoved = fmt.Errorf("%w: its files were copied or moved", ErrCopied)

// checkCopy rejects a store whose own files show that it is a copy.
func (s *Store) checkCopy(was generationFile) error {
	var found error
	note := s.readAppliedNote()
	switch {
	case !s.hadRaft:
		return nil
	case was.Count > 0 && was.Count < s.opts.GenerationCount:
		return fmt.Errorf("%w: its start counter is %d, but the node has recorded %d", ErrCopied, was.Count, s.opts.GenerationCount)
	case was.Refused != "":
		return fmt.Errorf("%w: %s", ErrCopied, was.Refused)
	case birthTimeDiffers(s.path("raft.db"), was.Made):
		found = ErrMoved
	case birthTimeDiffers(s.path("applied"), note.Made):
		// Each note is a new file. A copy that is written in place puts an older note into the newest file.
		found = fmt.Errorf("%w: its files were overwritten with older versions", ErrCopied)
	default:
		return nil
	}

	in, err := s.inspect()
	if err != nil || len(in.Servers) <= 1 { // a single server has made no promises to other servers
		return err
	}
	return found
}

// birthTimeDiffers reports whether the birth time of the file at path differs from the recorded one.
func birthTimeDiffers(path string, made uint64) bool {
	now := birthTime(path)
	return made > 0 && now > 0 && now != made
}

// birthTime returns a file's creation time in nanoseconds, or 0 if the file system does not report it.
func birthTime(path string) uint64 {
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &st); err != nil || st.Mask&unix.STATX_BTIME == 0 {
		return 0
	}
	return uint64(st.Btime.Sec)*1e9 + uint64(st.Btime.Nsec)
}

// Accept lets a server use its store again after the store was moved unchanged. Only o.Dir and o.ID are used.
func Accept(o Options) error {
	s, err := openClosed(o)
	if err != nil {
		return err
	}
	defer s.closeFiles()
	return s.accept()
}

// accept records the current files as valid. Other servers still reject the store if they have seen a later state.StoreGeneration.
func (s *Store) accept() error {
	l := s.readGeneration()
	l.Made, l.Refused = birthTime(s.path("raft.db")), ""
	if err := errors.Join(s.noteApplied(s.readApplied()), s.writeGeneration(l)); err != nil {
		return fmt.Errorf("cannot accept the Raft store in %s: %w", s.opts.Dir, err)
	}
	return nil
}
