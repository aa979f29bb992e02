package memberlog

import (
	"errors"
	"io"
	"os"
	"strconv"
	"sync"
	"time"
)

// Kept is how many logs of earlier starts are kept beside the current one.
const Kept = 5

// followEvery is how often a follower polls the end of a log.
const followEvery = 100 * time.Millisecond

// Options choose what Open reads.
type Options struct {
	Previous bool      // the log of the start before this one; Follow is then ignored
	Tail     int       // number of lines from the end; 0 = all, negative = none
	Since    time.Time // only output from then on, also of earlier starts; zero = this start's
	Follow   bool      // keep reading new output, across restarts, until Close
	// Timestamps puts a time before each line of the log, as exact as Since.
	Timestamps bool
}

// KeptPath returns the name of the log at path after n rotations.
func KeptPath(path string, n int) string {
	if n == 0 {
		return path
	}
	return path + "." + strconv.Itoa(n)
}

// Open returns a reader of the log at path. It needs no keeper and never blocks the writer. A missing log is
// fs.ErrNotExist. Close may be called while Read waits, which then returns io.EOF.
//   - The output begins with a whole line.
//   - A line in brackets marks bytes that were truncated or punched before they were read.
//   - Without Follow it ends where the log ended when it was opened.
//   - Since is as exact as the keeper's checks, and errs towards too much.
func Open(path string, o Options) (io.ReadCloser, error) {
	l := &reader{path: path, follow: o.Follow && !o.Previous, stamps: o.Timestamps, closed: make(chan struct{})}
	newest := 0
	if o.Previous {
		newest = 1
	}
	st, err := os.Stat(KeptPath(l.path, newest))
	if err != nil {
		return nil, err
	}
	l.chain = l.follow || (!o.Since.IsZero() && !o.Previous)
	if !l.follow {
		l.last, l.end = st, st.Size()
	}
	if err := l.begin(newest, &o); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

type reader struct {
	path   string
	follow bool
	stamps bool
	chain  bool        // continue with the log of the next start
	last   os.FileInfo // without follow: where to end
	end    int64
	closed chan struct{}
	once   sync.Once

	mu   sync.Mutex // guards what follows: held by Read but not while it waits
	file *os.File
	at   int64
	skip bool  // skip the rest of a line whose beginning is gone
	lost int64 // bytes punched before they were read
	text []byte
	mid  bool // the last read ended in the middle of a line
}

func (l *reader) Close() error {
	l.once.Do(func() { close(l.closed) })
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file == nil {
		return nil
	}
	err := l.file.Close()
	l.file = nil
	return err
}

// Read implements io.Reader.
func (l *reader) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	for {
		n, err := l.read(p)
		if n > 0 || !l.follow || !errors.Is(err, io.EOF) {
			return n, err
		}
		select {
		case <-l.closed:
			return 0, io.EOF
		case <-time.After(followEvery):
		}
	}
}

// read reads the available data from this file or, at its end, from the next.
func (l *reader) read(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		if l.file == nil {
			return 0, io.EOF
		}
		n, err := l.fileLocked(p)
		if n > 0 || !l.chain || !errors.Is(err, io.EOF) {
			return n, err
		}

		next, err := l.nextLocked()
		if err != nil {
			return 0, err
		}
		if next == nil && len(l.text) == 0 {
			return 0, io.EOF
		}
		// What was written between the read above and the rotation comes first.
		if n, err := l.fileLocked(p); n > 0 || next == nil {
			if next != nil {
				err = errors.Join(err, next.Close())
			}
			return n, err
		}
		if err := l.switchLocked(next); err != nil {
			return 0, err
		}
	}
}

// switchLocked continues with the log of the next start.
func (l *reader) switchLocked(next *os.File) error {
	old := l.file
	l.file = next
	l.at = 0
	l.skip = false
	l.lost = 0
	if l.mid { // its last line has no newline
		l.text, l.mid = []byte("\n"), false
	}
	return errors.Join(old.Close(), l.startLocked())
}

// startLocked skips a punched hole, up to the first whole line after it.
func (l *reader) startLocked() error {
	d, err := FirstData(int(l.file.Fd()), l.at)
	if d > l.at {
		l.at, l.skip = d, true
	}
	return err
}

// nextLocked opens the log that follows the current one. It returns nil if there is none yet.
func (l *reader) nextLocked() (*os.File, error) {
	st, err := l.file.Stat()
	if err != nil {
		return nil, err
	}
	if l.last != nil && os.SameFile(st, l.last) {
		return nil, nil
	}

	oldest := -1
	for i := 0; i <= Kept; i++ {
		at, err := os.Stat(KeptPath(l.path, i))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if os.SameFile(st, at) {
			if i == 0 {
				l.truncatedLocked(at)
				return nil, nil
			}
			return l.followerLocked(st, i)
		}
		oldest = i
	}

	if oldest < 0 {
		return nil, nil
	}
	return openIfExists(KeptPath(l.path, oldest)) // ours was deleted: continue with the oldest remaining log
}

// followerLocked opens the file after ours, which is at i, unless a rotation is in progress.
func (l *reader) followerLocked(ours os.FileInfo, i int) (*os.File, error) {
	f, err := openIfExists(KeptPath(l.path, i-1))
	if f == nil || err != nil {
		return nil, err
	}
	if at, err := os.Stat(KeptPath(l.path, i)); err != nil || !os.SameFile(ours, at) {
		return nil, f.Close() // it moved meanwhile, so f may not be the next
	}
	return f, nil
}

// openIfExists opens a file that a rotation may be moving. It returns nil if the caller should try again.
func openIfExists(path string) (*os.File, error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return f, err
}

// truncatedLocked handles a file that has become shorter. After a Fold the reader keeps its place in the data;
// otherwise it starts again at the beginning.
func (l *reader) truncatedLocked(st os.FileInfo) {
	if moved := l.at - FoldSize; st.Size() < l.at && moved >= 0 && moved <= st.Size() {
		l.at = moved
	}
	if st.Size() < l.at {
		l.at = 0
		l.skip = false
		l.lost = 0
		l.insertLineLocked("[supd: the log was truncated here, possibly by a program that opened /dev/stdout with >. To prevent this, set output = \"pipe\"]\n")
	}
}

// insertLineLocked inserts a notice from supd into the output.
func (l *reader) insertLineLocked(line string) {
	if l.mid {
		line = "\n" + line
	}
	l.text = append(l.text, line...)
	l.mid = false
}
