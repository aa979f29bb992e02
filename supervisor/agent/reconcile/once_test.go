package reconcile

import (
	"strings"
	"testing"

	"supd/volumes"
)

// A once step runs on new volumes only, and never on a volume that the member has used.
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
		{"a new volume", nil, []VolumeHistory{vol("data", false, "")}, true, false},
		{"another step has succeeded", nil, []VolumeHistory{vol("data", false, "", "other")}, true, false},
		{"the step is recorded in only one volume", nil, []VolumeHistory{vol("data", false, "", "create"), vol("log", false, "")}, false, false},
		{"the step has run on a used volume", nil, []VolumeHistory{vol("data", true, "data", "create")}, false, false},
		{"the step was renamed", nil, []VolumeHistory{vol("data", true, "data", "was-called-so")}, false, false},
		{"the definition has one more volume", nil, []VolumeHistory{vol("data", true, "data", "create"), vol("log", false, "")}, false, false},
		{"one more volume beside a claim of release 58a1537", nil, []VolumeHistory{vol("data", true, "", "create"), vol("log", false, "")}, false, false},
		{"a volume was added while the member ran", nil, []VolumeHistory{vol("data", true, "data log", "create"), added}, false, false},
		{"a volume that the step does not use was replaced", []string{"data"}, []VolumeHistory{vol("data", true, "data log", "create"), vol("log", false, "")}, false, false},
		{"the step's volume was replaced", []string{"data"}, []VolumeHistory{vol("data", false, ""), vol("log", true, "data log", "create")}, true, false},
		{"one of the step's two volumes was replaced", []string{"data", "log"}, []VolumeHistory{vol("data", false, ""), vol("log", true, "data log", "create")}, false, true},
		{"a volume was replaced and the step names none", nil, []VolumeHistory{vol("data", false, ""), vol("log", true, "data log", "create")}, false, true},
	} {
		due, why := OnceDue("create", c.names, c.all)
		if due != c.due || (why != nil) != c.waits {
			t.Errorf("%s: got due=%v and the failure %v, want due=%v and waits=%v", c.what, due, why, c.due, c.waits)
		}
	}
}
