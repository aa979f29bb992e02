package keeper_test

import (
	"strings"
	"testing"

	"supd/supervisor/keeper"
)

func TestProgressScanner(t *testing.T) {
	t.Parallel()
	var scanner keeper.ProgressScanner
	for _, step := range []struct {
		output  string
		changed bool
		figure  string
	}{
		{"copying\nprogress=1/9\n", true, "1/9"},
		{"progress=1/10\n", false, "1/10"},
		{"progr", false, "1/10"},
		{"ess=2\n", true, "2"},
		{"no progress=3\n", false, "2"},
		{"progress=" + strings.Repeat("4", 1000) + "\n", false, "2"},
		{"progress=5\nprogress=6\ndone\n", true, "6"},
	} {
		if changed := scanner.Scan([]byte(step.output)); changed != step.changed || scanner.Figure != step.figure {
			t.Errorf("after %q: got %v and %q, want %v and %q", step.output, changed, scanner.Figure, step.changed, step.figure)
		}
	}
}
