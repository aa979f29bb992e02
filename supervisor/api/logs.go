package api

import (
	"net/url"
	"strconv"
	"time"
)

// LogOptions select lines from a member's log.
type LogOptions struct {
	Process  string // default: the main process
	Previous bool   // read the log of the previous start
	Follow   bool   // stream new lines until the context is done
	Tail     int    // number of lines from the end of the log, or negative for all lines
	// Since (a duration, measured on the member's node) or SinceTime selects the lines written after that point,
	// including lines from earlier starts. Set at most one. By default, only the log of the current start is read.
	Since     time.Duration
	SinceTime time.Time
	// Timestamps prefixes each line with the time at which it was written.
	Timestamps bool
	// Redacted returns only lines that are known to be free of the member's secrets, or else fails with spec.CodeRefused.
	// Set it whenever the user has not asked for the log itself. It excludes Follow and Timestamps.
	Redacted bool
}

// From returns the time of the earliest selected line, or zero if there is no lower bound.
func (o LogOptions) From(now time.Time) time.Time {
	if o.Since > 0 {
		return now.Add(-o.Since)
	}
	return o.SinceTime
}

// Query encodes the options as query parameters.
func (o LogOptions) Query() url.Values {
	q := url.Values{}
	if o.Process != "" {
		q.Set("process", o.Process)
	}
	if o.Previous {
		q.Set("previous", "1")
	}
	if o.Follow {
		q.Set("follow", "1")
	}
	if o.Timestamps {
		q.Set("timestamps", "1")
	}
	if o.Redacted {
		q.Set("redacted", "1")
	}
	if o.Tail >= 0 {
		q.Set("tail", strconv.Itoa(o.Tail))
	}
	if o.Since > 0 {
		q.Set("since", o.Since.String())
	}
	if !o.SinceTime.IsZero() {
		q.Set("sinceTime", o.SinceTime.Format(time.RFC3339Nano))
	}
	return q
}
