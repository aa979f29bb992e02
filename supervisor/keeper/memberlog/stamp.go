package memberlog

import (
	"bytes"
	"syscall"
	"time"
)

// stampLocked queues data, which is at the current offset, with a time before each line: the earliest at which the line
// is known to have been in the file.
func (l *reader) stampLocked(data []byte) error {
	var st syscall.Stat_t
	if err := syscall.Fstat(int(l.file.Fd()), &st); err != nil {
		return err
	}

	var marks []mark
	for n := 0; n <= Kept && len(marks) == 0; n++ { // the file may have been renamed since it was opened
		var err error
		if marks, err = readIndex(KeptPath(l.path, n), st.Ino, st.Size); err != nil {
			return err
		}
	}

	for line := range bytes.Lines(data) {
		for len(marks) > 0 && marks[0].offset <= l.at {
			marks = marks[1:]
		}
		at := st.Mtim.Nano()
		if len(marks) > 0 {
			at = min(at, marks[0].at)
		}
		if !l.mid {
			l.text = append(time.Unix(0, at).UTC().AppendFormat(l.text, time.RFC3339), ' ')
		}
		l.text = append(l.text, line...)
		l.at += int64(len(line))
		l.mid = line[len(line)-1] != '\n'
	}
	return nil
}
