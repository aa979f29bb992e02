package postgres

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// memberFiles has the texts of pg_hba.conf, pg_ident.conf, postgresql.auto.conf and postgresql.conf.
type memberFiles struct{ rules, names, system, main string }

// filesDigest returns three words, which differ between members if their access rules do, their values of ALTER SYSTEM, or their
// postgresql.conf. It ignores comments, spacing and supd's own lines.
//
// The declared rules count only if they were edited, because members load them in turn.
func filesDigest(files memberFiles, access []string) string {
	rules := files.rules + "\n"
	if len(access) > 0 {
		before, after, isIntact := strings.Cut(rules, accessBlock(access, true))
		rules = before + after
		if !isIntact {
			rules += "edited\n"
		}
	}

	isOwn := func(line string) bool {
		isReplicas := strings.Replace(line, "hostssl", "host", 1) == replicasRule
		return isReplicas || line == localRule || strings.HasPrefix(line, localAccount+" ")
	}
	rules = withoutLines(rules, func(line string) bool { return strings.Contains(line, tlsMark) })
	lines := slices.DeleteFunc(slices.Concat(significantLines(rules), significantLines(files.names)), isOwn)

	settings := map[string]string{} // the last value of each
	for _, line := range significantLines(files.system) {
		settings[nameIn(line)] = line
	}
	return checksum(lines) + " " + checksum(slices.Sorted(maps.Values(settings))) + " " + checksum(significantLines(files.main))
}

// significantLines returns the lines that are neither empty nor comments, with single spaces.
func significantLines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 0 && !strings.HasPrefix(words[0], "#") {
			lines = append(lines, strings.Join(words, " "))
		}
	}
	return lines
}

// checksum enters the cluster's log, and the files can contain a password, so it is short.
func checksum(lines []string) string {
	sum := sha256.Sum256([]byte(strings.Join(lines, "\n")))
	return fmt.Sprintf("%x", sum[:3])
}
