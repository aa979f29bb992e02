package state

import (
	"iter"
	"slices"
	"strings"
)

// ProgramReport is what a node has observed about a member's built-in Programs and images. Each path is the first of its kind. A
// stopped member keeps its last report.
type ProgramReport struct {
	// OldScripts means that the member runs scripts that its next start will replace.
	OldScripts bool `json:"oldScripts,omitempty"`
	// AtRisk is a path with data that the server will not find after a restart or a reboot.
	AtRisk string `json:"atRisk,omitempty"`
	// RescueIn names the process in which program-data can move that data into the volume, if it can.
	RescueIn string `json:"rescueIn,omitempty"`
	// Kept is the path on the node of data that an earlier start left outside the volumes.
	Kept string `json:"kept,omitempty"`
	// Warning describes a problem that did not prevent the server's start.
	Warning string `json:"warning,omitempty"`
	// Archive describes why the server cannot use the repository of the set's archive.
	Archive string `json:"archive,omitempty"`
	// Unchecked means that the node has repeatedly failed to check the server's locations.
	Unchecked bool `json:"unchecked,omitempty"`
	// InLayer is the largest directory with data that a process has written into its image's root file system.
	InLayer string `json:"inLayer,omitempty"`
	// KeptLayer is the path on the node of such data from an earlier start.
	KeptLayer string `json:"keptLayer,omitempty"`
	// Notices has a line for each condition of a running database that users should know about. Only LibrariesNotice and FilesNotice affect decisions.
	Notices NoticeList `json:"notices,omitempty"`
}

// NoticeList has one line for each notice: a word, and optionally a space and a detail. Every change is written to the log, so a
// detail must not contain a figure that keeps changing.
type NoticeList string

// FilesNotice is not a condition. Its detail has a digest for each ComparedFile. It matters only if it differs
// between members.
const FilesNotice = "files"

// LargestNotice exists while the disk of a database is filling up. Its detail names the largest part of the data directory.
const LargestNotice = "largest"

// LibrariesNotice lists the libraries that a member's databases use, and that its host lacks.
const LibrariesNotice = "libraries-missing"

// TablesNotice lists some of the primary's databases and tables that a replica lacks at the same position.
const TablesNotice = "tables-missing"

// LibrariesBehind returns the libraries that the databases use, and that are missing on m's host but not on other's. Statements
// that need them would fail if m became the primary, so supd prefers another member and warns. A library that both hosts lack
// makes neither member the worse choice.
func (m *Member) LibrariesBehind(other *Member) []string {
	theirs := other.missingLibraries()
	return slices.DeleteFunc(m.missingLibraries(), func(name string) bool { return slices.Contains(theirs, name) })
}

func (m *Member) missingLibraries() []string {
	if detail := m.Notices().Detail(LibrariesNotice); detail != "" {
		return strings.Split(detail, ", ")
	}
	return nil
}

// Detail returns the detail of a notice, or "".
func (l NoticeList) Detail(word string) string {
	for listed, detail := range l.All() {
		if listed == word {
			return detail
		}
	}
	return ""
}

// All returns the words and their details.
func (l NoticeList) All() iter.Seq2[string, string] {
	return func(yield func(word, detail string) bool) {
		for line := range strings.Lines(string(l)) {
			word, detail, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
			if !yield(word, detail) {
				return
			}
		}
	}
}

// With returns the list with another notice. detail must be one line, and may be empty.
func (l NoticeList) With(word, detail string) NoticeList {
	return l + NoticeList(strings.TrimSpace(word+" "+detail)+"\n")
}

// Has reports whether the list has a notice.
func (l NoticeList) Has(word string) bool {
	for listed := range l.All() {
		if listed == word {
			return true
		}
	}
	return false
}

// Notices returns the notices about a member's running database. It returns none for a member that was asked to stop or has not
// reported in its present epoch, because the last report then describes a server that is gone or about to be.
func (m *Member) Notices() NoticeList {
	if m.Desired != DesiredRun || m.Seen.Epoch != m.Epoch {
		return ""
	}
	return m.Seen.Program.Notices
}
