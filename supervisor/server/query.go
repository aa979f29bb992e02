package server

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// The query parameters of the API.
var (
	booleanParameters = []string{"consistent", "dryRun", "failover", "follow", "offline", "previous", "redacted", "timestamps", "usage", "watch"}
	valueParameters   = []string{
		"acceptUnhealthy", "action", "after", "confirm", "for", "image", "labelSelector", "minIndex", "port", "process", "reason", "replicas",
		"set", "since", "sinceTime", "tail", "toRevision", "untilTime",
	}
)

// checkQuery rejects a query that would select different objects than intended, or make a change that was meant as
// a dry run. Other unknown parameters and values get a warning: a newer client may send them, and the first release
// ignored them. It rewrites booleans as 1 or 0, which handlers and leaders of every version read alike.
func checkQuery(w http.ResponseWriter, r *http.Request) error {
	q, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil && !onlyReasonUnreadable(r.URL.RawQuery) {
		return spec.Errorf(spec.CodeInvalid, "invalid query string: %v", err)
	}

	var unknown, unreadable []string
	if err != nil {
		unreadable = append(unreadable, "reason")
	}
	for _, name := range slices.Sorted(maps.Keys(q)) {
		switch lower := strings.ToLower(name); {
		case slices.Contains(valueParameters, name):
		case slices.Contains(booleanParameters, name):
			given := q.Get(name)
			value, ok := canonicalBoolean(given)
			if !ok && name == "dryRun" {
				return spec.Errorf(spec.CodeInvalid, "invalid value for query parameter %s: expected 1 or 0", name)
			}
			if !ok && given != "" {
				unreadable = append(unreadable, name)
			}
			if value != given {
				q.Set(name, value)
				r.URL.RawQuery = q.Encode()
			}
		case strings.HasSuffix(lower, "selector") && strings.Join(q[name], "") != "": // an empty one selects everything
			return spec.Errorf(spec.CodeInvalid, "unknown query parameter %.40q. To select objects, use labelSelector", name)
		case strings.HasPrefix(lower, "dry"):
			return spec.Errorf(spec.CodeInvalid, "unknown query parameter %.40q. Nothing was changed. For a dry run, use dryRun=1", name)
		default:
			unknown = append(unknown, name)
		}
	}

	if len(unreadable) > 0 {
		warn(w, "query parameters with invalid values were ignored: "+strings.Join(unreadable, ", "))
	}
	if len(unknown) > 0 && r.Header.Get(api.HeaderForwarded) == "" {
		warn(w, fmt.Sprintf("unknown query parameters were ignored: %.40s", strings.Join(unknown, ", ")))
	}
	return nil
}

// canonicalBoolean returns "1" or "0" for the usual spellings of a boolean, in any case. Anything else is "0" and not ok.
func canonicalBoolean(text string) (value string, ok bool) {
	switch strings.ToLower(text) {
	case "1", "true", "yes", "on":
		return "1", true
	case "0", "false", "no", "off":
		return "0", true
	}
	return "0", false
}

// onlyReasonUnreadable reports whether a query is valid except for a stray % in its reason, which changes no request's
// effect.
func onlyReasonUnreadable(query string) bool {
	for pair := range strings.SplitSeq(query, "&") {
		if _, err := url.ParseQuery(pair); err != nil && (!strings.HasPrefix(pair, "reason=") || strings.Contains(pair, ";")) {
			return false
		}
	}
	return true
}
