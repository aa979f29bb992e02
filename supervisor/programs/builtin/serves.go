package builtin

import (
	"regexp"

	"supd/supervisor/spec"
)

// waitLoop matches the shell loops with which scripts wait for their peers, except in comment lines.
var waitLoop = regexp.MustCompile(`(?m)^[ \t]*([^#\s].*)?\b(until|while)\s`)

// Serves reports whether the main process of a definition visibly starts the Program's server. mayWait means that one of
// the definition's scripts may first wait for other members.
func (b *BuiltIn) Serves(set *spec.StatefulSetSpec) (serves, mayWait bool) {
	texts := textsOf(set)
	if tooLarge(set, texts) || !b.processOf(set, 0, texts, nil).serves {
		return false, false
	}
	return true, waitLoop.MatchString(texts)
}
