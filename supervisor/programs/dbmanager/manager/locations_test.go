package manager

import (
	"errors"
	"fmt"
	"os"
	"testing"
)

func TestOnlyAnUnchangedSoleLocationIsConfirmed(t *testing.T) {
	dir, err := os.Readlink("/proc/self/cwd")
	if err != nil {
		t.Skipf("NOT TESTED: the system does not show working directories: %v", err)
	}
	sole := fmt.Sprintf("%d fixed\t%s", os.Getpid(), dir)

	tests := map[string]struct {
		locations, outside string
		needsScript, want  bool
	}{
		"nothing has changed":                  {locations: sole, want: true},
		"the script has not run yet":           {},
		"the server has another directory":     {locations: sole + "/earlier"},
		"the server has exited":                {locations: "0 fixed\t" + dir},
		"the script has found more locations":  {locations: sole + "\ntablespace\t/tmp/space"},
		"the directory is outside the volumes": {locations: sole, outside: "fixed " + dir},
		"the server has chosen a new location": {locations: sole, needsScript: true},
	}
	for name, test := range tests {
		call := &Call{RunDir: t.TempDir()}
		err := errors.Join(Overwrite(call.Path(locationsFile), test.locations), Overwrite(call.Path(outsideFile), test.outside),
			Overwrite(call.Path(checkedUntilFile), "1"))
		if err != nil {
			t.Fatal(err)
		}

		result := ConfirmLocations(func(*Call, Server) (bool, error) { return test.needsScript, nil })(t.Context(), call)
		until, err := ReadText(call.Path(checkedUntilFile))
		if confirmed, advanced := result == nil, until != "1"; err != nil || confirmed != test.want || advanced != test.want {
			t.Errorf("%s: got the result %v and the time %q (%v), want a confirmation and a new time: %t", name, result, until, err, test.want)
		}
	}
}
