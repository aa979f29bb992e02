package proc

import (
	"cmp"
	"slices"
	"time"
)

// Reading the memory maps of a process takes about 100 µs, which is too much to repeat every few seconds for thousands
// of them. But they map few distinct files, and one readlink in /proc shows whether a file was replaced. So a CodeWatch
// checks each file once, and reads maps only if a result has changed. It also rereads them periodically, to discover
// new child processes and libraries that were loaded late.
const (
	// Maps are read again after rereadPerTree for each watched Tree, which keeps the total cost constant. The pause is
	// at least minReread, but never longer than the Tree is old.
	rereadPerTree = 300 * time.Millisecond
	minReread     = 10 * time.Second
	// maxRereads bounds how many Trees one Check reads again only because they are due. After a start of many, all are
	// young and due soon.
	maxRereads = 20
	// readBudget bounds how long one Check reads maps. The rest is left for the next.
	readBudget = 200 * time.Millisecond
)

// Tree identifies a main process, together with the processes that it has started.
type Tree struct {
	PID     int
	Started time.Time
}

// OutdatedFile is a program or library that a process runs, and that has changed on disk since it was loaded.
type OutdatedFile struct {
	Path    string `json:"path"`
	Main    bool   `json:"main,omitempty"`    // it is the program of the main process
	Removed bool   `json:"removed,omitempty"` // no file has taken its place
}

// CodeWatch finds processes that run outdated files. It reports only processes that it has permission to trace. The
// zero value is ready to use. It is not safe for concurrent use.
type CodeWatch struct {
	trees map[Tree]*treeCode
}

// treeCode is what a Tree had mapped when its maps were last read.
type treeCode struct {
	mappings []mapping // one for each file
	reread   time.Time
}

// Check returns the outdated files of each Tree, with the main program first. A Tree that it has not had time to read
// yet is left out. descendants lists the other processes of a Tree.
func (w *CodeWatch) Check(trees []Tree, descendants func(Tree) []int, now time.Time) map[Tree][]OutdatedFile {
	began := time.Now()
	pause := max(minReread, time.Duration(len(trees))*rereadPerTree)
	known := w.trees
	w.trees = make(map[Tree]*treeCode, len(trees))
	found := make(map[Tree][]OutdatedFile, len(trees))
	seen, due := verdicts{}, longestDue(known, now)

	for _, t := range trees {
		code := known[t]
		files, current := seen.outdated(t, code)
		if (!current || due[code]) && time.Since(began) < readBudget {
			code = &treeCode{
				mappings: readMappings(t.PID, descendants(t), code),
				reread:   now.Add(min(pause, now.Sub(t.Started))),
			}
			files, current = seen.outdated(t, code)
		}
		w.trees[t] = code
		if current {
			found[t] = files
		}
	}
	return found
}

// longestDue returns up to maxRereads Trees that are due, those that have waited longest first.
func longestDue(trees map[Tree]*treeCode, now time.Time) map[*treeCode]bool {
	var due []*treeCode
	for _, code := range trees {
		if code != nil && !now.Before(code.reread) {
			due = append(due, code)
		}
	}
	slices.SortFunc(due, func(a, b *treeCode) int { return a.reread.Compare(b.reread) })
	chosen := map[*treeCode]bool{}
	for _, code := range due[:min(len(due), maxRereads)] {
		chosen[code] = true
	}
	return chosen
}

// verdicts caches the result for each file during one Check.
type verdicts map[fileHandle]verdict

// outdated lists the outdated files of a Tree. It reports false if the Tree's maps must be read first.
func (v verdicts) outdated(t Tree, code *treeCode) (files []OutdatedFile, current bool) {
	if code == nil {
		return nil, false
	}
	for _, m := range code.mappings {
		is, known := v[m.file]
		if !known {
			if is = m.examine(); is != unmapped { // another process may still have it
				v[m.file] = is
			}
		}
		switch f := m.file.Value(); is {
		case intact:
		case replaced, removed:
			files = append(files, OutdatedFile{Path: f.origin, Main: f.main, Removed: is == removed})
		case renamed:
			return nil, false
		case unmapped: // the exit of a child process changes nothing, unless the child was outdated
			if m.pid == t.PID || f.name != f.origin {
				return nil, false
			}
		}
	}

	slices.SortFunc(files, func(a, b OutdatedFile) int {
		switch {
		case a.Main == b.Main:
			return cmp.Compare(a.Path, b.Path)
		case a.Main:
			return -1
		}
		return 1
	})
	return files, true
}
