package spec

import (
	"regexp"
	"strings"
)

// WithNamespace appends -n to a supctl command or to its last argument, unless ns is the default namespace. Use it for
// every command that a message suggests.
func WithNamespace(command, ns string) string {
	if ns == "" || ns == DefaultNS {
		return command
	}
	return command + " -n " + ns
}

// hint matches a supctl command about one object of a namespace, up to that object's name.
var hint = regexp.MustCompile(
	`supctl (?:(?:explain|logs|restart|wait|rollout [a-z]+|events --for) [a-z0-9][a-z0-9./-]*|volume [a-z-]+ [a-z0-9-]+-[0-9][\w.-]*)`)

// HintsIn adds -n to the supctl commands in a message about namespace ns, unless they have it. It is for text that was
// stored or written by another node, such as events and the messages of members. New text uses WithNamespace.
// It matches only the syntax of supctl's commands, so the sentences around them can be reworded.
func HintsIn(ns, message string) string {
	if ns == "" || ns == DefaultNS || !strings.Contains(message, "supctl ") {
		return message
	}
	var out strings.Builder
	done := 0
	for _, at := range hint.FindAllStringIndex(message, -1) {
		command := strings.TrimRight(message[at[0]:at[1]], ".")
		end := at[0] + len(command)
		rest, _, _ := strings.Cut(message[end:], "supctl ")
		isField := strings.HasPrefix(command, "supctl explain") && strings.Contains(command, ".") && !strings.Contains(command, "/")
		if isField || strings.Contains(command, " node/") || strings.HasSuffix(command, "/") || strings.Contains(rest, " -n ") {
			continue
		}
		out.WriteString(WithNamespace(message[done:end], ns))
		done = end
	}
	return out.String() + message[done:]
}
