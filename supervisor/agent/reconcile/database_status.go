package reconcile

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/spec"
)

// maxHistory bounds what a status command can put into the log.
const maxHistory = 64

// findingWord matches the findings that messages may quote.
var findingWord = regexp.MustCompile(`^[\w.,:%-]{1,64}$`)

// ParseStatus parses the last line that the status command printed after an order. An error quotes none of it.
func ParseStatus(line string, after spec.ReplicationCommand) (s state.DatabaseStatus, _ error) {
	hasReplicas := false
	for word := range strings.FieldsSeq(line) {
		key, value, ok := strings.Cut(word, "=")
		if !ok {
			return state.DatabaseStatus{}, errors.New("the last line of its output does not consist of KEY=VALUE words")
		}
		if !parseRequiredKey(&s, key, value) {
			return state.DatabaseStatus{}, fmt.Errorf("the value of %s is invalid", key)
		}
		parseOptionalKey(&s, key, value)
		hasReplicas = hasReplicas || key == "replicas"
	}

	actsAsPrimary := after == spec.CommandPromote && s.Findings.Role != spec.RoleReplica
	if actsAsPrimary && !hasReplicas && !s.Unobserved() {
		return state.DatabaseStatus{}, errors.New("the primary did not print replicas=N")
	}
	return s, nil
}

// RefusedWithMessage is the value of the key refusing whose cause is in a line of its own.
const RefusedWithMessage = "error"

// ServerMessage returns the text of the last line of a status command's output that has the form message=TEXT, or "".
func ServerMessage(output string) (message string) {
	for line := range strings.Lines(output) {
		if text, found := strings.CutPrefix(line, "message="); found {
			message = failure.OneLine(text)
		}
	}
	return message
}

// parseRequiredKey stores a key that an election depends on. It returns false if the value is invalid.
func parseRequiredKey(s *state.DatabaseStatus, key, value string) (valid bool) {
	var err error
	switch key {
	case "position":
		s.Position, err = strconv.ParseInt(value, 10, 64)
		s.HasPosition = true
	case "replicas":
		s.Replicas, err = strconv.Atoi(value)
	case "streaming":
		s.Streaming, err = strconv.ParseBool(value)
	case "history":
		s.History = value
	}
	return err == nil && s.Position >= 0 && s.Replicas >= 0 && len(s.History) <= maxHistory
}

// parseOptionalKey stores a key that release 0.3.0 ignored. A user's command may already print such a key with another
// meaning, so an invalid value is ignored too.
func parseOptionalKey(s *state.DatabaseStatus, key, value string) {
	switch key {
	case "received":
		if received, err := strconv.ParseUint(value, 10, 63); err == nil {
			s.Received, s.HasReceived = int64(received), true
		}
	case "saved":
		if saved, err := strconv.ParseUint(value, 10, 63); err == nil {
			s.Saved = int64(saved)
		}
	case "progress":
		s.Progress, _ = spec.ParseByteProgress(value)
	case "role":
		if value == spec.RolePrimary || value == spec.RoleReplica {
			s.Findings.Role = value
		}
	case "excludes":
		s.Excludes = value == "true"
	case "durable":
		s.Findings.Unsaved = value == "false"
	case "weakened":
		s.Findings.Weakened = finding(value)
	case "broken":
		s.Findings.Broken = finding(value)
	case "syncing":
		s.Findings.Syncing = finding(value)
	case "refusing":
		s.Findings.Refusing = finding(value)
	case "blocked":
		s.Findings.Blocked = finding(value)
	case "notice":
		s.Findings.Notice = finding(value)
	}
}

// finding returns the value of a key of state.Findings, or "" if the value denies the finding.
func finding(value string) string {
	switch {
	case value == "" || value == "false" || value == "no" || value == "0":
		return ""
	case !findingWord.MatchString(value):
		return "unknown"
	}
	return value
}
