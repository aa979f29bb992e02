package keeper

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// peers returns the environment of a member of a set with n members.
func peers(n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("web-%d.web.default.svc.cluster.local", i)
	}
	return []string{"PATH=/usr/bin:/bin", "EMPTY=", "SUP_PEERS=" + strings.Join(names, ","), "LINES=a\nb", ""}
}

func TestPackedEnvironment(t *testing.T) {
	t.Parallel()
	for name, env := range map[string][]string{
		"none": nil, "small": peers(3), "large": peers(1000), "larger": peers(20_000),
		"empty at the end": {strings.Repeat("x", 3000), "", ""}, "zero byte": {strings.Repeat("x", 3000), "A=\x00"},
	} {
		if got := PackEnv(env).Unpack(); !slices.Equal(got, env) {
			t.Errorf("%s: the environment changed when it was packed: %.200v", name, got)
		}
	}
}

// The environment of a member of a large set takes only a few KiB when it is packed.
func TestPackedEnvironmentIsSmall(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ members, most int }{{100, 1 << 10}, {1000, 5 << 10}} {
		env := peers(c.members)
		p := PackEnv(env)
		if n := cap(p.packed); p.plain != nil || n == 0 || n > c.most {
			t.Errorf("with %d members, the environment takes %d bytes packed and %d unpacked, want at most %d packed",
				c.members, n, len(strings.Join(env, "")), c.most)
		} else {
			t.Logf("with %d members, the environment takes %d bytes packed and %d unpacked", c.members, n, len(strings.Join(env, "")))
		}
	}
}
