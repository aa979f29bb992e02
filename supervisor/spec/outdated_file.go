package spec

import (
	"slices"
	"strings"
)

// OutdatedFile is a program or library that a member runs, and that has changed on its node's disk. The member runs the
// old code until it is restarted.
type OutdatedFile struct {
	Path  string `json:"path"`
	State string `json:"state"`
}

// The states of an OutdatedFile.
const (
	FileReplaced = "Replaced" // a different file now exists at the path
	FileRemoved  = "Removed"  // a library or helper program was deleted, for example because the new version has another name
	FileMissing  = "Missing"  // the program of a process was deleted, so the process may be unable to start again
)

// DescribeOutdatedFiles returns a phrase such as "/usr/bin/a was replaced, /usr/lib/b.so was removed".
func DescribeOutdatedFiles(files []OutdatedFile) string {
	parts := make([]string, len(files))
	for i, f := range files {
		switch f.State {
		case FileMissing:
			parts[i] = f.Path + " is missing"
		case FileRemoved:
			parts[i] = f.Path + " was removed"
		default:
			parts[i] = f.Path + " was replaced"
		}
	}
	return strings.Join(parts, ", ")
}

// ProgramMissing reports whether the program of a process was deleted and not replaced.
func ProgramMissing(files []OutdatedFile) bool {
	return slices.ContainsFunc(files, func(f OutdatedFile) bool { return f.State == FileMissing })
}

// AnnotationRestartOnChange makes supd restart the members of a set, in order, when files that they use have changed on
// their nodes. Its value is a list of Changes, separated by commas. It is an annotation so that a Kubernetes manifest
// can have it too.
const AnnotationRestartOnChange = "supd/restart-on-change"

// Change is a kind of file that AnnotationRestartOnChange can name.
type Change string

// The kinds of Change.
const (
	ChangedPrograms Change = "programs" // and libraries
	ChangedSecrets  Change = "secrets"
)

func restartOnChange(annotations map[string]string) []string {
	return strings.FieldsFunc(annotations[AnnotationRestartOnChange], func(r rune) bool { return r == ',' || r == ' ' })
}

// RestartsOn reports whether a set with these annotations is restarted after the given kind of change.
func RestartsOn(annotations map[string]string, c Change) bool {
	return slices.Contains(restartOnChange(annotations), string(c))
}

func (v *validator) restartOnChange(annotations map[string]string) {
	for _, word := range restartOnChange(annotations) {
		if c := Change(word); c != ChangedPrograms && c != ChangedSecrets {
			v.warn("metadata.annotations",
				"%q in %s is ignored. Use %s, %s or both, separated by a comma",
				word, AnnotationRestartOnChange, ChangedPrograms, ChangedSecrets)
		}
	}
}
