package build

import (
	"os"
	"strings"
	"testing"
)

func TestChangelogHasSectionForVersion(t *testing.T) {
	t.Parallel()
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}

	if heading := "## " + Version(); !strings.Contains(string(changelog), "\n"+heading+"\n") {
		t.Errorf("CHANGELOG.md has no heading %q", heading)
	}
}

func TestCommitComesFromBuildSettings(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ revision, modified, want string }{
		{"0123456789abcdef0123", "false", "0123456789ab"},
		{"0123456789abcdef0123", "true", "0123456789ab-dirty"},
		{"0123", "", "0123"},
		{"", "", "unknown"},
	} {
		if got := commitOf(map[string]string{"vcs.revision": c.revision, "vcs.modified": c.modified}); got != c.want {
			t.Errorf("revision %q, modified %q: got %q, want %q", c.revision, c.modified, got, c.want)
		}
	}
}
