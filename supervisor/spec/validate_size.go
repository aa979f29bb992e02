package spec

import (
	"encoding/json"
	"fmt"
)

// Bounds on lists whose items are compared with each other, or with those of another list. They keep the cost of
// checking a definition proportional to its size.
const (
	maxItems = 500  // processes, init steps, volumes, scratch directories, and scripts and directories of a Program
	maxPorts = 5000 // of one process
	// maxProblems is the maximum number of errors, and separately of warnings, reported for one object.
	maxProblems = 200
)

func (v *validator) atMost(path string, n, most int) bool {
	if n > most {
		v.bad(path, "the list has too many items (%d, maximum %d)", n, most)
	}
	return n <= most
}

// SizeProblems is the part of Validate that refuses lists which are too long. It allocates almost nothing.
func (s *StatefulSetSpec) SizeProblems() []Problem {
	v := &validator{}
	v.setFits(s)
	return v.problems
}

// setFits reports whether the lists of a set are short enough to be checked.
func (v *validator) setFits(s *StatefulSetSpec) bool {
	ok := v.atMost("spec.processes", len(s.Processes), maxItems) && v.atMost("spec.init", len(s.Init), maxItems) &&
		v.atMost("spec.volumes", len(s.Volumes), maxItems) && v.atMost("spec.scratch", len(s.Scratch), maxItems)
	for i := 0; ok && i < len(s.Processes); i++ {
		ok = v.atMost(indexed("spec.processes", i)+".ports", len(s.Processes[i].Ports), maxPorts)
	}
	return ok
}

// programFits is setFits for a Program.
func (v *validator) programFits(p *ProgramSpec) bool {
	return v.atMost("spec.init", len(p.Init), maxItems) &&
		v.atMost("spec.scratch", len(p.Scratch), maxItems) &&
		v.atMost("spec.scripts", len(p.Scripts), maxItems) &&
		v.atMost("spec.directories", len(p.Directories), maxItems) &&
		v.atMost("spec.ports", len(p.Ports), maxPorts)
}

// mergedTooLarge reports a set that would be far too large to store with its Programs, without merging them. Each use of
// an image copies the Program, and each init step of a Program copies the variables of the process.
func mergedTooLarge(set *StatefulSetSpec, programs func(string) *ProgramSpec) []Problem {
	v := &validator{}
	if !v.setFits(set) || programs == nil {
		return v.problems
	}

	size := 0
	for i, e := range (Template{Init: set.Init, Processes: set.Processes}).Execs() {
		if e.Runtime() != EmulatedImage {
			continue
		}
		p := programs(e.Image)
		if p == nil {
			continue
		}

		size += encodedSize(p)
		if i < len(set.Processes) && len(p.Init) > 0 {
			size += len(p.Init) * (encodedSize(e) + encodedSize(p.Env))
		}
		if size > 4*MaxEntry || !v.programFits(p) {
			return []Problem{{Path: "spec.processes", Message: fmt.Sprintf(
				"the set and its Programs exceed the size limit of %d KiB. Store large files on the hosts instead", MaxEntry>>10)}}
		}
	}
	return nil
}

func encodedSize(value any) int {
	b, err := json.Marshal(value)
	if err != nil {
		return 0 // validation reports what cannot be encoded
	}
	return len(b)
}
