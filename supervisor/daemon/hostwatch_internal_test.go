package daemon

import (
	"log/slog"
	"strings"
	"testing"
	"testing/fstest"

	"supd/supervisor/node/hostcheck"
)

func TestHostTroubleLastsWhileMembersAreHarmed(t *testing.T) {
	t.Parallel()
	w := &hostWatch{log: slog.New(slog.DiscardHandler)}
	members := []hostcheck.Member{{Name: "default/db-0", HasScripts: true}}
	for _, x := range []struct {
		options string
		members []hostcheck.Member
		trouble bool
	}{{"rw,noexec", members, true}, {"rw", members, false}, {"rw,noexec", members, true}, {"rw,noexec", nil, false}} {
		root := fstest.MapFS{"proc/self/mountinfo": {Data: []byte("1 0 8:1 / / " + x.options + " - ext4 /dev/sda1 rw\n")}}
		w.check(hostcheck.Subject{Root: root, MountsOf: "self", RunDir: "/data/run", Members: x.members})
		if got := w.trouble(); strings.Contains(got, "mount -o remount") != x.trouble {
			t.Errorf("%+v: got the trouble %q, want advice to remount only if trouble is set", x, got)
		}
	}
}
