// Package redact removes confidential values from messages, and keeps the rest of each message readable.
//
// A value is found regardless of case, in its usual encodings, and where a message was cut off in the middle of it. It
// is left alone if it is too short or too common to be confidential, or if the reader can see it elsewhere. Replacing
// such a text would garble the message, and would even reveal the value.
package redact

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Hidden is the label of a value that has no name.
const Hidden = "(hidden)"

// Item is a text to hide, and the label that messages show in its place.
type Item struct{ Text, Label string }

// Redactor holds the texts to hide. Its methods may be called from several goroutines. The zero value is ready to use,
// and a nil Redactor hides nothing.
type Redactor struct {
	mu     sync.Mutex // guards what follows
	groups map[string][]Item
	public func() string
	index  map[string][]form // by their first minLength bytes; nil until Apply needs it
	shown  map[string]bool   // by Item.Text: whether the public text has it
}

// Set replaces the items of a group.
func (r *Redactor) Set(group string, items []Item) {
	if r == nil {
		return
	}
	items = slices.DeleteFunc(slices.Clone(items), func(it Item) bool { return harmless(it.Text) })
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.Equal(r.groups[group], items) {
		return
	}
	if r.groups == nil {
		r.groups = map[string][]Item{}
	}
	r.groups[group] = items
	r.index, r.shown = nil, nil
}

// SetPublic sets the text that readers of the messages can see anyway. public is called only when a message
// contains an item.
func (r *Redactor) SetPublic(public func() string) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.public, r.shown = public, nil
}

// Empty reports whether r has never had anything to hide.
func (r *Redactor) Empty() bool {
	if r == nil {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.groups) == 0
}

// Apply returns message with each hidden text replaced by its label. Of texts that overlap, the first and longest gives
// the label.
func (r *Redactor) Apply(message string) string {
	if len(message) < minLength || r.Empty() {
		return message
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.indexLocked()
	public := sync.OnceValue(func() string {
		if r.public == nil {
			return ""
		}
		return lower(r.public())
	})

	var out strings.Builder
	text, done := lower(message), 0
	for i := 0; i+minLength <= len(text); i++ {
		end, label := i, ""
		for _, f := range r.index[text[i:i+minLength]] {
			if n := f.match(text, i); i+n > end && !r.shownLocked(f.of.Text, public) {
				end, label = i+n, f.of.Label
			}
		}
		if end > i && i >= done {
			out.WriteString(message[done:i] + label)
		}
		if end > i {
			done = max(done, end)
		}
	}
	return out.String() + message[done:]
}

func (r *Redactor) indexLocked() {
	if r.index != nil {
		return
	}
	r.index = map[string][]form{}
	for _, group := range slices.Sorted(maps.Keys(r.groups)) {
		for i := range r.groups[group] {
			for _, f := range formsOf(&r.groups[group][i]) {
				r.index[f.text[:minLength]] = append(r.index[f.text[:minLength]], f)
			}
		}
	}
	for _, forms := range r.index { // the shorter label wins among equal texts
		slices.SortStableFunc(forms, func(a, b form) int { return cmp.Compare(len(a.of.Label), len(b.of.Label)) })
	}
}

func (r *Redactor) shownLocked(text string, public func() string) bool {
	shown, known := r.shown[text]
	if !known {
		if r.shown == nil {
			r.shown = map[string]bool{}
		}
		shown = strings.Contains(public(), lower(strings.TrimSpace(text)))
		r.shown[text] = shown
	}
	return shown
}

// lower lowers ASCII letters only, so that every byte keeps its position.
func lower(s string) string {
	if !strings.ContainsFunc(s, func(c rune) bool { return 'A' <= c && c <= 'Z' }) {
		return s
	}
	b := []byte(s)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c + 'a' - 'A'
		}
	}
	return string(b)
}
