package explain

import (
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// Qualified prefixes a name with its namespace, unless that is the default namespace.
func Qualified(ns, name string) string {
	if ns == spec.DefaultNS {
		return name
	}
	return ns + "/" + name
}

// FormatTime formats a time for messages and headers.
func FormatTime(t time.Time) string { return t.UTC().Truncate(time.Second).Format(time.RFC3339) }

// ResultWord returns the outcome of a write: created, configured or unchanged.
func ResultWord(res state.Result) string {
	switch {
	case res.Created:
		return api.Created
	case res.Changed:
		return api.Configured
	}
	return api.Unchanged
}
