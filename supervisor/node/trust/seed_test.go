package trust

import (
	"strings"
	"testing"
)

func TestMakesSeed(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		hasCA  bool
		expect int
		makes  bool
		err    string
	}{
		"new, alone":                      {false, 1, true, ""},
		"new, with others":                {false, 3, false, "supd secret"},
		"new, with others, by the secret": {true, 3, false, ""},
		"new, waits":                      {false, 0, false, ""},
		"member":                          {true, 0, false, ""},
		"member that formed alone":        {true, 1, false, ""},
	} {
		makes, err := makesSeed(x.hasCA, x.expect)
		if makes != x.makes || (err == nil) != (x.err == "") || (err != nil && !strings.Contains(err.Error(), x.err)) {
			t.Errorf("%s: %t, %v", name, makes, err)
		}
	}
}
