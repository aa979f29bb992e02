package launch

import (
	"errors"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestACommandLineInPlaceOfAProgramIsExplained(t *testing.T) {
	t.Parallel()
	for program, isLine := range map[string]bool{"sleep 5": true, "/bin/sleep 5": true, "sh /srv/app": true, "absent": false, "/absent": false} {
		e := &Exec{Argv: []string{program}}
		path, err := lookPath(e, nil)
		if err == nil {
			err = execError(e, path, unix.ENOENT)
		}
		if !errors.Is(err, unix.ENOENT) || strings.Contains(err.Error(), "each argument separately") != isLine {
			t.Errorf("%q: got %v, want ENOENT, with the advice to split it: %v", program, err, isLine)
		}
	}
}
