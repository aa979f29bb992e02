package storage

import (
	"strings"
	"testing"

	"supd/raftstore/state"
)

func TestOnlyValidNoticesAreReported(t *testing.T) {
	tests := map[string]struct {
		earlier, want state.NoticeList
		file          string
	}{
		"no file":                   {},
		"a word and a detail":       {file: "memory\nchanged a,\tb", want: "memory\nchanged a, b\n"},
		"a word of another process": {earlier: "memory\n", file: "memory other\n", want: "memory\n"},
		"lines without a word":      {file: "\nMemory\nx=1\n" + strings.Repeat("a", 41)},
	}
	for name, test := range tests {
		if got := addNotices(test.earlier, test.file); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestNoticesAreBounded(t *testing.T) {
	var file strings.Builder
	for letter := 'a'; letter <= 'z'; letter++ {
		file.WriteString(string(letter) + "\n")
	}
	if got := addNotices("", file.String()); strings.Count(string(got), "\n") != maxNotices {
		t.Errorf("got %q, want %d notices", got, maxNotices)
	}
}
