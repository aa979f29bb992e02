package reconcile

import (
	"strings"
	"testing"

	"supd/volumes"
)

// TestOnceDue: a once step runs where nothing of the member is yet, and never over what came back.
func TestOnceDue(t *testing.T) {
	t.Parallel()
	vol := func(template string, used bool, beside string, once ...string) VolumeHistory {
		return VolumeHistory{Template: template, Name: template + "-web-0", Added: false, UseRecord: volumes.UseRecord{Used: used, Once: once, Beside: strings.Fields(beside)}}
	}
	added := vol("log", false, "")
	added.Added = true
	for _, c := range []struct {
		what  string
		names []string
		all   []VolumeHistory
		due   bool
		waits bool
	}{
		{"new", nil, []VolumeHistory{vol("data", false, "")}, true, false},
		{"another step has succeeded", nil, []VolumeHistory{vol("data", false, "", "other")}, true, false},
		{"it has succeeded, and was noted in one only", nil, []VolumeHistory{vol("data", false, "", "create"), vol("log", false, "")}, false, false},
		{"it ran", nil, []VolumeHistory{vol("data", true, "data", "create")}, false, false},
		{"renamed", nil, []VolumeHistory{vol("data", true, "data", "was-called-so")}, false, false},
		{"a volume more", nil, []VolumeHistory{vol("data", true, "data", "create"), vol("log", false, "")}, false, false},
		{"a volume more, of an older version's", nil, []VolumeHistory{vol("data", true, "", "create"), vol("log", false, "")}, false, false},
		{"added while it ran", nil, []VolumeHistory{vol("data", true, "data log", "create"), added}, false, false},
		{"the other was given up", []string{"data"}, []VolumeHistory{vol("data", true, "data log", "create"), vol("log", false, "")}, false, false},
		{"its own was given up", []string{"data"}, []VolumeHistory{vol("data", false, ""), vol("log", true, "data log", "create")}, true, false},
		{"one of its own was given up", []string{"data", "log"}, []VolumeHistory{vol("data", false, ""), vol("log", true, "data log", "create")}, false, true},
		{"which are its own is not said", nil, []VolumeHistory{vol("data", false, ""), vol("log", true, "data log", "create")}, false, true},
	} {
		due, why := OnceDue("create", c.names, c.all)
		if due != c.due || (why != nil) != c.waits {
			t.Errorf("%s: due %v, %v; want %v, waits %v", c.what, due, why, c.due, c.waits)
		}
	}
}
