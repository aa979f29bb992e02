package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// pass is a line of the progress file: COMMIT SECONDS WORK.
type pass struct {
	commit  string
	seconds int
	work    string
}

// progress is a file with one line for each piece of work that has passed. Without a path, it remembers nothing.
type progress struct {
	path   string
	commit string // the source that this run tests
	// earlier is what the file contained when this run began.
	earlier []pass

	mu  sync.Mutex // guards now and the file
	now []pass
}

func readProgress(path, commit string) (*progress, error) {
	p := &progress{path: path, commit: commit}
	if path == "" {
		return p, nil
	}

	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return p, os.MkdirAll(filepath.Dir(path), 0o755)
	}
	if err != nil {
		return nil, err
	}

	for line := range strings.Lines(string(text)) {
		var read pass
		if _, err := fmt.Sscan(line, &read.commit, &read.seconds); err != nil {
			return nil, fmt.Errorf("cannot continue from %s, because its line %q is not COMMIT SECONDS TEST. Run the whole tier again", path, line)
		}
		read.work = strings.Join(strings.Fields(line)[2:], " ")
		p.earlier = append(p.earlier, read)
	}
	return p, nil
}

// sourceCommit names the source in the working directory. Uncommitted changes add "-dirty".
func sourceCommit() string {
	out, err := exec.Command("git", "describe", "--always", "--dirty", "--abbrev=12", "--exclude=*").Output()
	if err != nil { // the tests also run without git's history
		return "unknown"
	}
	return strings.TrimSpace(string(out))
}

func (p *progress) has(work string) bool {
	return slices.ContainsFunc(p.earlier, func(e pass) bool { return e.work == work })
}

// add records that a piece of work has passed.
func (p *progress) add(work string, seconds float64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now = append(p.now, pass{commit: p.commit, seconds: int(seconds), work: work})
	return p.writeLocked()
}

// retract forgets a pass of this run.
func (p *progress) retract(work string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now = slices.DeleteFunc(p.now, func(n pass) bool { return n.work == work })
	return p.writeLocked()
}

// writeLocked replaces the file in one step, so that an interruption loses no pass.
func (p *progress) writeLocked() error {
	if p.path == "" {
		return nil
	}

	var text []byte
	for _, line := range slices.Concat(p.earlier, p.now) {
		text = fmt.Appendf(text, "%s %d %s\n", line.commit, line.seconds, line.work)
	}
	if err := os.WriteFile(p.path+".new", text, 0o644); err != nil {
		return err
	}
	return os.Rename(p.path+".new", p.path)
}

// describeEarlier says how much a continued run has left out, and how much of that has not passed with this source.
func (p *progress) describeEarlier() string {
	if len(p.earlier) == 0 {
		return ""
	}

	isExact := p.commit != "unknown" && !strings.HasSuffix(p.commit, "-dirty")
	others := 0
	for _, e := range p.earlier {
		if !isExact || e.commit != p.commit {
			others++
		}
	}
	return fmt.Sprintf("This run did not repeat the %d parts that had passed earlier. Of those, %d passed on another commit or with uncommitted changes.\n",
		len(p.earlier), others)
}
