package manager

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/flock"
)

const (
	// noticesFile has a line for each notice: its word, and optionally a space and its detail. The node reads it every ten seconds.
	noticesFile = "supd-notices"
	noticesLock = "notices.lock"
)

// Notices holds the conditions that supctl status shows for the server, and that never affect the member's health. A key is a word
// of lowercase letters and hyphens, which package explain describes. A value is one line of detail, or "". Every change is written
// to the cluster's log, so a detail must not contain a figure that keeps changing.
type Notices map[string]string

// Has reports whether a notice exists.
func (n Notices) Has(word string) bool {
	_, exists := n[word]
	return exists
}

// Set adds a notice without a detail, or removes it.
func (n Notices) Set(word string, applies bool) {
	if applies {
		n[word] = ""
	} else {
		delete(n, word)
	}
}

// SetDetail adds a notice, or removes it if the detail is empty.
func (n Notices) SetDetail(word, detail string) {
	n[word] = detail
	if detail == "" {
		delete(n, word)
	}
}

// NoticeLibraries lists the libraries that a server's databases use, and that its host lacks.
const NoticeLibraries = "libraries-missing"

// SetList is SetDetail for the first few of some names.
func (n Notices) SetList(word string, names []string) {
	const most = 8
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	n.SetDetail(word, strings.Join(names[:min(len(names), most)], ", "))
}

func parseNotices(text string) Notices {
	notices := Notices{}
	for line := range strings.Lines(text) {
		word, detail, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		notices[word] = detail
	}
	return notices
}

func (n Notices) String() string {
	var lines []string
	for _, word := range slices.Sorted(maps.Keys(n)) {
		lines = append(lines, strings.Join(strings.Fields(word+" "+n[word]), " "))
	}
	return strings.Join(lines, "\n")
}

// UpdateNotices lets a function change the server's notices. Any command may call it.
func (c *Call) UpdateNotices(ctx context.Context, change func(Notices)) (err error) {
	lock, err := LockFile(ctx, c.Path(noticesLock))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, flock.Release(lock)) }()

	before, err := ReadText(c.Path(noticesFile))
	if err != nil {
		return err
	}
	notices := parseNotices(before)
	change(notices)

	if after := notices.String(); after != before {
		return durable.ReplaceUnsynced(c.Path(noticesFile), []byte(after), 0o600)
	}
	return nil
}
