package main

import (
	"cmp"
	"io"
	"os"
	"strings"

	"github.com/jedib0t/go-pretty/v6/text"
	"golang.org/x/term"
)

// terminalSize reports whether w is a terminal that can be drawn on, and its size. The default size is 80 by 24.
func terminalSize(w io.Writer) (width, height int, ok bool) {
	if f, isFile := w.(*os.File); isFile && os.Getenv("TERM") != "dumb" {
		var err error
		width, height, err = term.GetSize(int(f.Fd()))
		ok = err == nil
	}
	return cmp.Or(max(width, 0), 80), cmp.Or(max(height, 0), 24), ok
}

// fit truncates a line to the given number of terminal columns.
func fit(line string, width int) string {
	if text.StringWidth(line) <= width {
		return line
	}
	used := len("...")
	for i, r := range line {
		if used += text.RuneWidth(r); used > width {
			return line[:i] + "..."
		}
	}
	return line
}

// ink is the color or style of a line on a terminal, as the parameter of an SGR sequence.
type ink string

const (
	inkPlain ink = ""
	inkBold  ink = "1"
	inkRed   ink = "31" // failed
	inkAmber ink = "33" // in progress or waiting
)

// reversed is the ink with foreground and background swapped.
func (i ink) reversed() ink { return ink(strings.TrimPrefix(string(i)+";7", ";")) }

// paint escapes line, and returns it in ink if standard output is a terminal and NO_COLOR is not set.
func (a *app) paint(i ink, line string) drawn {
	line = printable(line)
	if _, _, terminal := terminalSize(a.stdout); !terminal || i == inkPlain || os.Getenv("NO_COLOR") != "" {
		return drawn(line)
	}
	return drawn("\x1b[" + string(i) + "m" + line + "\x1b[0m")
}
