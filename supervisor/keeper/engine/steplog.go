package engine

import "os"

// stepLogMax limits the size of the log of a step or hook. One rotated file is kept, with .1 appended.
const stepLogMax = 4 << 20

// stepLog appends a Run's output to a file as it arrives. A write error does not fail the Run: the result holds the
// last lines anyway, and its Logged reports whether the file has everything.
type stepLog struct {
	path string
	file *os.File
	size int64
	bad  bool
	mid  bool // the last line has no newline yet
}

func openStepLog(path string) *stepLog {
	l := &stepLog{path: path}
	if path != "" {
		l.open()
	}
	return l
}

func (l *stepLog) open() {
	var err error
	l.file, l.size, err = openAppend(l.path)
	l.bad = err != nil
}

func (l *stepLog) write(b []byte) {
	if l.file == nil || l.bad || len(b) == 0 {
		return
	}
	if l.size > stepLogMax {
		l.file.Close()
		l.file = nil
		l.bad = os.Rename(l.path, l.path+".1") != nil
		if l.bad {
			return
		}
		l.open()
		if l.bad {
			return
		}
	}
	n, err := l.file.Write(b)
	l.size += int64(n)
	l.bad, l.mid = err != nil, b[len(b)-1] != '\n'
}

// close reports whether everything was written. If end is set it completes the last line, so that the next Run begins
// on a new one.
func (l *stepLog) close(end bool) (logged bool) {
	if l.file == nil {
		return false
	}
	if end && l.mid {
		l.write([]byte{'\n'})
	}
	err := l.file.Close()
	l.file = nil
	return !l.bad && err == nil
}
