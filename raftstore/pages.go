package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
)

// bbolt trusts its file. A page that is its own child makes it loop forever, a page with two parents makes it panic in
// a background goroutine, and a wrong count loses entries. So the pages are checked before bbolt opens them. The format
// is bbolt's version 2, unchanged since boltdb.

// The first two pages are meta pages, and bbolt uses the newer one whose checksum is valid. Each is written within one
// sector, so a power cut cannot tear it. A wrong checksum is therefore damage, and may hide the newer state.
const (
	metaAt   = 16 // offset of the metadata in the page. The offsets below are relative to it
	metaRoot = 16 // the page of the root bucket
	metaHigh = 40 // the first unused page
	metaTx   = 48 // the transaction ID, which identifies the newer page
	metaSum  = 56 // the checksum of the preceding bytes
)

// Pages and their elements.
const (
	pageHead   = 16 // id, flags, count, overflow
	pageBranch = 1
	pageLeaf   = 2
	elementLen = 16
	isBucket   = 1  // flag of a leaf element
	bucketHead = 16 // root and sequence. An inline bucket has root 0, and its page follows
)

// pages checks the pages of a bbolt file.
type pages struct {
	file io.ReaderAt
	size int64 // of a page
	high uint64
	seen map[uint64]bool
}

// checkPages verifies that every reachable page is well formed, is referenced once, and has its keys in order.
func checkPages(path string, pageSize int) (err error) {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()

	p := pages{file: f, size: int64(pageSize), seen: map[uint64]bool{0: true, 1: true}}
	var root, newest uint64
	for page := range int64(2) {
		var meta [metaSum + 8]byte
		if _, err := f.ReadAt(meta[:], page*p.size+metaAt); err != nil {
			return fmt.Errorf("page %d: %w", page, err)
		}
		h := fnv.New64a()
		_, _ = h.Write(meta[:metaSum]) // never fails
		if h.Sum64() != binary.NativeEndian.Uint64(meta[metaSum:]) {
			return fmt.Errorf("checksum mismatch in page %d", page)
		}
		if tx := binary.NativeEndian.Uint64(meta[metaTx:]); tx >= newest {
			newest = tx
			root = binary.NativeEndian.Uint64(meta[metaRoot:])
			p.high = binary.NativeEndian.Uint64(meta[metaHigh:])
		}
	}

	_, err = p.walk(root, nil, nil)
	return err
}

// walk checks a page and its descendants, and returns the last key. Keys must be in [least, most). A nil bound is open.
func (p *pages) walk(id uint64, least, most []byte) (last []byte, err error) {
	var head [pageHead]byte
	if id >= p.high || p.seen[id] {
		return nil, fmt.Errorf("page %d is referenced twice or is not allocated", id)
	}
	if _, err := p.file.ReadAt(head[:], int64(id)*p.size); err != nil {
		return nil, fmt.Errorf("page %d: %w", id, err)
	}

	more := uint64(binary.NativeEndian.Uint32(head[12:]))
	if binary.NativeEndian.Uint64(head[:]) != id || id+more >= p.high {
		return nil, fmt.Errorf("page %d has an invalid header", id)
	}
	for i := id; i <= id+more; i++ {
		if p.seen[i] {
			return nil, fmt.Errorf("page %d is used twice", i)
		}
		p.seen[i] = true
	}

	b := make([]byte, int64(1+more)*p.size)
	if _, err := p.file.ReadAt(b, int64(id)*p.size); err != nil {
		return nil, fmt.Errorf("page %d: %w", id, err)
	}
	if last, err = p.elements(b, least, most); err != nil {
		return nil, fmt.Errorf("page %d: %w", id, err)
	}
	return last, nil
}

// elements checks the elements of a page, which must be contiguous, and the pages below them.
func (p *pages) elements(b, least, most []byte) (last []byte, err error) {
	if len(b) < pageHead {
		return nil, errors.New("the page is truncated")
	}
	kind, count := binary.NativeEndian.Uint16(b[8:]), int(binary.NativeEndian.Uint16(b[10:]))
	if (kind != pageBranch && kind != pageLeaf) || (kind == pageBranch && count == 0) {
		return nil, errors.New("invalid page type or empty branch page")
	}

	next := pageHead + count*elementLen
	last = least
	for i := range count {
		at := pageHead + i*elementLen
		if at+elementLen > len(b) {
			return nil, errors.New("the page is truncated")
		}
		word := func(n int) int { return int(binary.NativeEndian.Uint32(b[at+4*n:])) }
		flags := word(0)
		pos := word(1)
		keyLen := word(2)
		valueLen := word(3)
		if kind == pageBranch {
			flags = 0
			pos = word(0)
			keyLen = word(1)
			valueLen = 0
		}
		if at+pos != next || flags > isBucket || next+keyLen+valueLen > len(b) {
			return nil, fmt.Errorf("element %d has an invalid offset, size or flag", i)
		}

		key, value := b[next:next+keyLen], b[next+keyLen:next+keyLen+valueLen]
		next += keyLen + valueLen
		order := bytes.Compare(key, last)
		ascends := order > 0 || (order == 0 && i == 0) // the first key may equal the lower bound
		belowBound := most == nil || bytes.Compare(key, most) < 0
		if !ascends || !belowBound {
			return nil, fmt.Errorf("element %d is out of order", i)
		}
		last = key

		switch {
		case kind == pageBranch:
			end := most
			if i < count-1 {
				if end, err = p.keyOf(b, at+elementLen); err != nil {
					return nil, err
				}
			}
			if last, err = p.walk(binary.NativeEndian.Uint64(b[at+8:]), key, end); err != nil {
				return nil, err
			}
		case flags == isBucket:
			if err := p.bucket(value); err != nil {
				return nil, err
			}
		}
	}
	return last, nil
}

// keyOf returns the key of the branch element at an offset.
func (p *pages) keyOf(b []byte, at int) ([]byte, error) {
	from := at + int(binary.NativeEndian.Uint32(b[at:]))
	to := from + int(binary.NativeEndian.Uint32(b[at+4:]))
	if from > len(b) || to > len(b) {
		return nil, errors.New("a key extends past the end of the page")
	}
	return b[from:to], nil
}

// bucket checks a bucket, which either has its own pages or is stored inline in its value.
func (p *pages) bucket(value []byte) error {
	if len(value) < bucketHead {
		return errors.New("a bucket header is truncated")
	}
	root := binary.NativeEndian.Uint64(value)
	if root == 0 {
		_, err := p.elements(value[bucketHead:], nil, nil)
		return err
	}
	_, err := p.walk(root, nil, nil)
	return err
}
