package copier

import (
	"bytes"
	"encoding/gob"

	"supd/volumes"
)

// fileLists is sent by the source as data before its offer. A node of release 0.3.0 sends no lists, and discards those
// that it receives. The format is gob, because file names need not be valid UTF-8.
type fileLists struct {
	// Allocations is set in a final pass.
	Allocations []volumes.Allocation
	// Unchanged is as in volumes.Changes.
	Unchanged []string
}

// maxFileLists bounds the memory that a source can make its destination use. It suffices for millions of files.
const maxFileLists = 1 << 30

func (f fileLists) send(l *link) error {
	var encoded bytes.Buffer
	if err := gob.NewEncoder(&encoded).Encode(f); err != nil {
		return err
	}
	l.relay(&encoded)
	return nil
}

// encodedLists receives the data of fileLists.send.
type encodedLists struct{ data bytes.Buffer }

func (e *encodedLists) Write(b []byte) (int, error) {
	if e.data.Len() > maxFileLists {
		return 0, bytes.ErrTooLarge
	}
	return e.data.Write(b)
}

func (e *encodedLists) decode() (lists fileLists, err error) {
	if e.data.Len() == 0 {
		return lists, nil
	}
	if err := gob.NewDecoder(&e.data).Decode(&lists); err != nil {
		return lists, newFault(permanent, "the source's list of files is invalid or too long: %v", err)
	}
	return lists, nil
}
