package buildtest

import (
	"encoding/json"
	"os"
	"path/filepath"
)

// ShiftFile holds a duration such as -2h. The programs of CopyShiftable look for it beside each absolute path in their
// arguments, so one in a node's directory of supd dev applies to that node's daemon and keeper.
const ShiftFile = "clock-shift"

// CopyShiftable is Copy with a supd and a keeper that add the duration in ShiftFile to the wall clock, also in the standard
// library. Monotonic clocks are unchanged, as when NTP steps a clock. Only the main packages are compiled again. It
// requires amd64.
func CopyShiftable(dir string) error {
	source, err := Source()
	if err != nil {
		return err
	}
	if err := Copy(dir); err != nil {
		return err
	}

	programs := []string{"./cmd/supd", "./cmd/supd-keeper"}
	added := map[string]string{}
	for _, program := range programs {
		for _, file := range []string{"shiftclock.go", "shiftclock_amd64.s"} {
			added[filepath.Join(source, program, file)] = filepath.Join(source, "supervisor/test/buildtest/testdata/shiftclock", file)
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": added})
	if err != nil {
		return err
	}
	overlay := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(overlay, text, 0o644); err != nil {
		return err
	}

	build := []string{"build", "-buildvcs=false", "-overlay", overlay, "-ldflags=-s -w -checklinkname=0", "-o", dir + "/"}
	return run(source, "go", append(build, programs...)...)
}
