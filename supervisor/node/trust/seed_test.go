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
		"a new node on its own":                {false, 1, true, ""},
		"a new node with others and no secret": {false, 3, false, "supd secret"},
		"a new node with others and a secret":  {true, 3, false, ""},
		"a new node that waits for a cluster":  {false, 0, false, ""},
		"member":                               {true, 0, false, ""},
		"member that formed alone":             {true, 1, false, ""},
	} {
		makes, err := makesSeed(x.hasCA, x.expect)
		if makes != x.makes || (err == nil) != (x.err == "") || (err != nil && !strings.Contains(err.Error(), x.err)) {
			t.Errorf("%s: makesSeed = %t, %v, want %t and the error %q", name, makes, err, x.makes, x.err)
		}
	}
}
