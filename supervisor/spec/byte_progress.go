package spec

import (
	"strconv"
	"strings"
)

// ByteProgress says how much of a long task is done. Total is 0 if it is unknown.
type ByteProgress struct {
	Done  int64 `json:"done,omitempty"`
	Total int64 `json:"total,omitempty"`
}

// ParseByteProgress parses "DONE" or "DONE/TOTAL", as a replication command prints it after "progress=".
func ParseByteProgress(text string) (_ ByteProgress, ok bool) {
	doneText, totalText, hasTotal := strings.Cut(text, "/")
	if !hasTotal {
		totalText = "0"
	}

	done, doneErr := strconv.ParseUint(doneText, 10, 63)
	total, totalErr := strconv.ParseUint(totalText, 10, 63)
	if doneErr != nil || totalErr != nil {
		return ByteProgress{}, false
	}
	return ByteProgress{Done: int64(done), Total: int64(total)}, true
}
