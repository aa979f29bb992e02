package builtin

import (
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// The fields of a definition that need a minimum version.
const (
	failoverField = "failover"
	tlsField      = "tls"
	archiveField  = "archive"
)

// Minimum is the oldest version of a server or tool with which a field of a definition works.
type Minimum struct {
	Field, Software, Version string
	// Tool is the name of the program, or "" for the server.
	Tool string
	// PreventsStart means that a member with an older version never becomes ready.
	PreventsStart bool
}

// Minimums returns the versions that the Program needs as the main process of a revision.
func (b *BuiltIn) Minimums(t *spec.Template) []Minimum {
	if !b.isDatabase() {
		return nil
	}
	uses := map[string]bool{failoverField: t.Replication() != nil, tlsField: t.TLS != "", archiveField: t.Archive != nil}
	return xslices.Filter(b.database.minimums, func(m Minimum) bool { return uses[m.Field] })
}

// Admits reports whether a version is new enough. One that is not a number, such as that of a substitute, counts as such.
func (m Minimum) Admits(version string) bool {
	found := numbersOf(version)
	return found == nil || slices.Compare(found, numbersOf(m.Version)) >= 0
}

func numbersOf(version string) (numbers []int) {
	for part := range strings.SplitSeq(version, ".") {
		number, err := strconv.Atoi(part)
		if err != nil {
			return nil
		}
		numbers = append(numbers, number)
	}
	return numbers
}
