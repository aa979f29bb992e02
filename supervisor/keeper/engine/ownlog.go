package engine

import (
	"errors"
	"os"
	"sync"

	"supd/supervisor/keeper/memberlog"
)

// ownLogMax limits the size of the keeper's own log. One rotated file is kept, with .1 appended.
const ownLogMax = 8 << 20

// ownLog is the file that the keeper's own log goes to. What cannot be written is lost: the members come first.
type ownLog struct {
	path  string
	limit int64

	mu   sync.Mutex // guards what follows
	file *os.File
	size int64
}

func openOwnLog(path string, limit int64) (*ownLog, error) {
	l := &ownLog{path: path, limit: limit}
	return l, l.openLocked()
}

func (l *ownLog) openLocked() error {
	f, size, err := openAppend(l.path)
	if err == nil {
		l.file, l.size = f, size
	}
	return err
}

// openAppend opens or creates a log for appending, and returns its size.
func openAppend(path string) (*os.File, int64, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, memberlog.Mode)
	if err != nil {
		return nil, 0, err
	}
	st, err := f.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, st.Size(), nil
}

// Write implements io.Writer; one call is one line.
func (l *ownLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.size > 0 && l.size+int64(len(p)) > l.limit {
		l.rotateLocked()
	}
	n, err := l.file.Write(p)
	l.size += int64(n)
	return n, err
}

// rotateLocked begins a new file. If that fails, the old one stays in use.
func (l *ownLog) rotateLocked() {
	if os.Rename(l.path, l.path+".1") != nil {
		return
	}
	old := l.file
	if l.openLocked() == nil {
		_ = old.Close() // it was only appended to
	}
}

func (l *ownLog) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.file.Close()
}
