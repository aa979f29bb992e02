package copier

import (
	"bytes"
	"context"
	"encoding/gob"

	"supd/volumes"
)

// In a final pass, the source sends its volumes.Allocation list as data before its offer. A node of release c4f07b1 sends
// no list, and discards one that it receives. The format is gob, because file names need not be valid UTF-8.

// maxAllocationList bounds the memory that a source can make its destination use. It suffices for millions of files.
const maxAllocationList = 1 << 30

func sendAllocations(l *link, s volumes.Source) error {
	files, err := s.Allocations()
	if err != nil {
		return err
	}

	var list bytes.Buffer
	if err := gob.NewEncoder(&list).Encode(files); err != nil {
		return err
	}
	l.relay(&list)
	return nil
}

// allocateLike preallocates the space of a source on the same node in its copy. cp turns that space into holes too.
func allocateLike(ctx context.Context, dir volumes.Dir, s volumes.Source) error {
	files, err := s.Allocations()
	if err != nil {
		return err
	}
	return dir.Allocate(ctx, files)
}

// allocationList receives the data of sendAllocations.
type allocationList struct{ data bytes.Buffer }

func (a *allocationList) Write(b []byte) (int, error) {
	if a.data.Len() > maxAllocationList {
		return 0, bytes.ErrTooLarge
	}
	return a.data.Write(b)
}

func (a *allocationList) decode() (files []volumes.Allocation, err error) {
	if a.data.Len() == 0 {
		return nil, nil
	}
	if err := gob.NewDecoder(&a.data).Decode(&files); err != nil {
		return nil, newFault(permanent, "the source's list of files is invalid or too long: %v", err)
	}
	return files, nil
}
