package keeper

import "bytes"

// progressPrefix begins a line in which a Run reports its progress.
const progressPrefix = "progress="

// maxProgressLine bounds such a line.
const maxProgressLine = 64

// ProgressScanner finds the lines "progress=DONE" and "progress=DONE/TOTAL" in the output of a Run. The zero value is
// ready for use.
type ProgressScanner struct {
	// Figure is the text after the equals sign in the latest such line.
	Figure string

	line []byte // the start of the incomplete line
}

// Scan reads the next part of the output, and reports whether DONE has changed.
func (s *ProgressScanner) Scan(output []byte) (changed bool) {
	for len(output) > 0 {
		text, rest, complete := bytes.Cut(output, []byte("\n"))
		room := maxProgressLine + 1 - len(s.line)
		s.line = append(s.line, text[:min(len(text), room)]...)
		output = rest

		if complete {
			changed = s.finishLine() || changed
		}
	}
	return changed
}

func (s *ProgressScanner) finishLine() (changed bool) {
	figure, isProgress := bytes.CutPrefix(s.line, []byte(progressPrefix))
	tooLong := len(s.line) > maxProgressLine
	s.line = s.line[:0]
	if !isProgress || tooLong {
		return false
	}

	before, _, _ := bytes.Cut([]byte(s.Figure), []byte("/"))
	done, _, _ := bytes.Cut(figure, []byte("/"))
	s.Figure = string(figure)
	return !bytes.Equal(before, done)
}
