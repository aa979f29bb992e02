// Package pgwal finds the commits and the new tablespaces in PostgreSQL's WAL files. It reads only the framing of the
// records, which has not changed since version 9.5. The server verifies their checksums when it replays them.
package pgwal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"supd/supervisor/programs/dbmanager/catalog"
)

// The layout of a page's header.
const (
	shortPageHeader = 24
	longPageHeader  = 40 // the first page of a file has it
	continuesRecord = 1  // a flag
)

// The layout of a record.
const (
	recordHeader = 24
	alignment    = 8
	// keptBytes suffices for the time of a commit, and for the path of a tablespace.
	keptBytes = 2048

	toplevelHeader  = 252
	originHeader    = 253
	longDataHeader  = 254
	shortDataHeader = 255
)

// kind is a resource manager and one of its operations.
type kind struct{ manager, operation byte }

var (
	switchFile       = kind{manager: 0, operation: 0x40}
	commit           = kind{manager: 1, operation: 0x00}
	prepare          = kind{manager: 1, operation: 0x10}
	commitPrepared   = kind{manager: 1, operation: 0x30}
	abortPrepared    = kind{manager: 1, operation: 0x40}
	createTablespace = kind{manager: 5, operation: 0x00}
)

// postgresEpoch is 2000-01-01 in Unix microseconds.
const postgresEpoch = 946684800 * 1000000

var native = binary.NativeEndian

// Tablespace is a record that creates one.
type Tablespace struct {
	End  catalog.LSN
	Path string
}

// Scanner reads successive WAL files.
type Scanner struct {
	OnCommit     func(catalog.Commit)
	OnTablespace func(Tablespace)

	// record has the beginning of the current record, which can continue in the next page or file. left is the number of
	// its bytes that are still to come.
	record []byte
	left   int
}

// Scan reads the complete file that begins at a position.
func (s *Scanner) Scan(file io.Reader, start catalog.LSN, size uint64) error {
	first := make([]byte, longPageHeader)
	if _, err := io.ReadFull(file, first); err != nil {
		return err
	}
	pageSize := native.Uint32(first[36:])
	if pageSize < 1<<10 || pageSize > 1<<16 {
		return errors.New("the file has no valid header")
	}

	file = io.MultiReader(bytes.NewReader(first), file)
	page := make([]byte, pageSize)
	header := longPageHeader
	for position := start; position < start+catalog.LSN(size); position += catalog.LSN(pageSize) {
		if _, err := io.ReadFull(file, page); err != nil {
			return err
		}
		switched, err := s.scanPage(page, position, header)
		if switched || err != nil {
			return err
		}
		header = shortPageHeader
	}
	return nil
}

// scanPage reports whether a record has ended the file.
func (s *Scanner) scanPage(page []byte, position catalog.LSN, offset int) (switched bool, err error) {
	if catalog.LSN(native.Uint64(page[8:])) != position {
		return false, fmt.Errorf("the page at %s is invalid", position)
	}

	switch continued := int(native.Uint32(page[16:])); {
	case native.Uint16(page[2:])&continuesRecord == 0: // a crash can leave a record unfinished
		s.left = 0
	case s.left == 0: // the record began before the first file
		offset = align(offset + continued)
	case s.left != continued:
		return false, fmt.Errorf("the page at %s does not continue the previous one", position)
	}

	for offset < len(page) {
		if s.left == 0 {
			s.record = s.record[:0]
			s.left = int(native.Uint32(page[offset:]))
			if s.left < recordHeader {
				return false, fmt.Errorf("the record at %s is invalid", position+catalog.LSN(offset))
			}
		}

		part := page[offset:min(len(page), offset+s.left)]
		s.record = append(s.record, part[:min(len(part), keptBytes-len(s.record))]...)
		s.left -= len(part)
		offset = align(offset + len(part))
		if s.left > 0 {
			break
		}
		if switched, err = s.finish(position + catalog.LSN(offset)); switched || err != nil {
			return switched, err
		}
	}
	return false, nil
}

func align(offset int) int { return (offset + alignment - 1) / alignment * alignment }

// finish interprets the record that ends at a position.
func (s *Scanner) finish(end catalog.LSN) (switched bool, err error) {
	k := kind{manager: s.record[17], operation: s.record[16] & 0xF0}
	if k.manager == commit.manager {
		k.operation &= 0x70 // the highest bit says that more fields follow
	}

	offset, length := 0, 8
	switch k {
	case switchFile:
		return true, nil
	case commit, commitPrepared, abortPrepared:
	case prepare:
		offset = 16
	case createTablespace:
		offset, length = 4, 1
	default:
		return false, nil
	}

	data := mainData(s.record[recordHeader:])
	if len(data) < offset+length {
		return false, fmt.Errorf("the record before %s is invalid", end)
	}
	if k == createTablespace {
		path, _, _ := bytes.Cut(data[offset:], []byte{0})
		s.OnTablespace(Tablespace{End: end, Path: string(path)})
		return false, nil
	}

	micros := int64(native.Uint64(data[offset:]))
	s.OnCommit(catalog.Commit{End: end, Time: time.UnixMicro(micros + postgresEpoch).UTC()})
	return false, nil
}

// mainData returns the data of a record that refers to no block, or nil.
func mainData(body []byte) []byte {
	lengths := map[byte]int{toplevelHeader: 5, originHeader: 3, longDataHeader: 5, shortDataHeader: 2}
	for len(body) > 0 {
		id := body[0]
		if lengths[id] == 0 || lengths[id] > len(body) {
			return nil
		}
		body = body[lengths[id]:]
		if id == longDataHeader || id == shortDataHeader {
			return body
		}
	}
	return nil
}
