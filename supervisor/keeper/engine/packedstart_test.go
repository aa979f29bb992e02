package engine

import (
	"slices"
	"strings"
	"testing"

	"supd/supervisor/keeper"
)

// A process holds its Start with the environment packed. Unpacking returns the original.
func TestPackedStartRoundTrip(t *testing.T) {
	t.Parallel()
	for name, env := range map[string][]string{
		"none": nil, "small": {"PATH=/usr/bin:/bin", ""}, "large": {strings.Repeat("x", 3000), "LINES=a\nb", ""},
		"zero byte": {strings.Repeat("x", 3000), "A=\x00"},
	} {
		a := packStart(keeper.Start{Member: "default/web-0", Epoch: 7, Exec: keeper.Exec{Argv: []string{"/bin/true"}, Env: env}})
		got := a.unpack()
		if !slices.Equal(got.Env, env) || got.Member != "default/web-0" || got.Epoch != 7 || len(got.Argv) != 1 {
			t.Errorf("%s: the Start changed when it was packed: %.200v", name, got)
		}
		if a.Start.Env != nil {
			t.Errorf("%s: the environment is held twice", name)
		}
	}
}
