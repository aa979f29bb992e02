package redis

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"

	"supd/supervisor/programs/dbmanager/manager"
)

// trimUnwrittenTail cuts zeros off the end of a stopped server's append-only file. A power failure leaves them if the file's size
// reached the disk before its data, and Redis then refuses the whole file. No command is lost, because each ends with a newline.
func (m *member) trimUnwrittenTail() (err error) {
	manifest, err := manager.ReadText(m.logPath(manifestFile))
	_, names := parseManifest(manifest)
	if err != nil || len(names) == 0 {
		return err
	}
	last := names[len(names)-1]
	if !strings.HasSuffix(last, ".incr.aof") { // a base may be a snapshot, whose checksum can end with zeros
		return nil
	}

	file, err := os.OpenFile(m.logPath(last), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) { // markIfShrunk handles missing files
		return nil
	} else if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()

	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	written, err := sizeWithoutZeros(file, size)
	if err != nil || written == size {
		return err
	}

	m.Say("removing %d bytes that were never written from the end of %s", size-written, last)
	return errors.Join(file.Truncate(written), file.Sync())
}

// sizeWithoutZeros returns the offset behind the last byte that is not zero.
func sizeWithoutZeros(file io.ReaderAt, size int64) (int64, error) {
	buffer := make([]byte, 64<<10)
	for size > 0 {
		start := max(0, size-int64(len(buffer)))
		chunk := buffer[:size-start]
		if _, err := file.ReadAt(chunk, start); err != nil {
			return 0, err
		}
		if kept := bytes.TrimRight(chunk, "\x00"); len(kept) > 0 {
			return start + int64(len(kept)), nil
		}
		size = start
	}
	return 0, nil
}
