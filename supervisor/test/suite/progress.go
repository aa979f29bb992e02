package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// progress is a file with one line for each piece of work that has passed. Without a path, it remembers nothing.
type progress struct {
	path string
	// lines is what the file contained when this run began.
	lines []string
}

func readProgress(path string) (*progress, error) {
	p := &progress{path: path}
	if path == "" {
		return p, nil
	}

	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return p, os.MkdirAll(filepath.Dir(path), 0o755)
	}
	p.lines = slices.Collect(strings.Lines(string(text)))
	return p, err
}

func (p *progress) has(work string) bool { return slices.Contains(p.lines, work+"\n") }

// earlier returns how many pieces of work had passed before this run.
func (p *progress) earlier() int { return len(p.lines) }

// add appends a line in a single write, so jobs may call it at the same time.
func (p *progress) add(work string) error {
	if p.path == "" {
		return nil
	}

	file, err := os.OpenFile(p.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	_, err = file.WriteString(work + "\n")
	return errors.Join(err, file.Close())
}
