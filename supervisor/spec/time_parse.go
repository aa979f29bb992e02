package spec

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// zonedTime splits a time into the part before its zone, the hours and minutes of an offset, the name of a zone, and
// the year that date(1) prints last. A name after an offset is redundant.
var zonedTime = regexp.MustCompile(`^(.*?\d:\d\d(?:[.,]\d+)?|\d{8}T\d{4,6}) ?(?:([+-]\d\d)(?::?(\d\d))?(?: [A-Z]{3,5})?|([A-Z]{1,5}))( \d{4})?$`)

// localLayouts are the forms of a date and a time of day. Those in which the day could be the month are missing on purpose.
var localLayouts = []string{
	"2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02 15:04:05", "2006-01-02 15:04", "2006/01/02 15:04:05", "2006/01/02 15:04",
	"20060102T150405", "20060102T1504", "Mon, 2 Jan 2006 15:04:05", "2 Jan 2006 15:04:05", "Mon Jan 2 15:04:05 2006",
}

// zoneOffsets has the abbreviations that stand for only one offset. Others, such as CST and IST, have several meanings.
var zoneOffsets = map[string]string{
	"Z": "+00", "UTC": "+00", "GMT": "+00", "WET": "+00", "WEST": "+01", "CET": "+01", "CEST": "+02", "EET": "+02", "EEST": "+03",
	"JST": "+09", "KST": "+09", "EST": "-05", "EDT": "-04", "MST": "-07", "MDT": "-06", "PDT": "-07",
}

// maxTimeLength is longer than any valid time.
const maxTimeLength = 80

// ParseTime parses a date and a time with its zone, as in RFC 3339 or as databases and logs print it.
func ParseTime(text string) (time.Time, error) {
	invalid := fmt.Errorf("%.80q is not a valid time. Specify a date, a time and a zone, such as 2026-03-01T14:05:00Z", text)
	if len(text) > maxTimeLength {
		return time.Time{}, invalid
	}
	plain := strings.ToUpper(strings.Join(strings.Fields(text), " "))

	match := zonedTime.FindStringSubmatch(plain)
	if match == nil {
		if _, lacksOnlyZone := parseAtOffset(plain, "+00:00"); lacksOnlyZone {
			return time.Time{}, fmt.Errorf("%q has no time zone. Append Z for UTC, or an offset such as +01:00", text)
		}
		return time.Time{}, invalid
	}

	local, zone := match[1]+match[5], match[4]
	hours := cmp.Or(match[2], zoneOffsets[zone])
	if hours == "" {
		return time.Time{}, fmt.Errorf("the time zone of %q is unknown or ambiguous. Replace %s with an offset such as +01:00", text, zone)
	}
	parsed, ok := parseAtOffset(local, hours+":"+cmp.Or(match[3], "00"))
	if !ok {
		return time.Time{}, invalid
	}
	return parsed, nil
}

func parseAtOffset(local, offset string) (time.Time, bool) {
	for _, layout := range localLayouts {
		if parsed, err := time.Parse(layout+" -07:00", local+" "+offset); err == nil {
			return parsed.UTC(), true
		}
	}
	return time.Time{}, false
}
