package system

import (
	"strings"
	"testing"

	"supd/supervisor/test/waittest"
)

// TestLabUnitsKeepTheHostsScripts runs a cold backup, a restore, a rotation of the log, a package's restart and a reboot with a
// dependent application. The results must be the same before and after an import.
func TestLabUnitsKeepTheHostsScripts(t *testing.T) {
	waittest.Long(t)
	useDatabaseImage(t)
	h := &manualHosts{t: t, lab: newTakeoverLab(t)}
	h.doInLab("up")

	servers := []string{"mariadb", "postgres", "redis"}
	each := func(action string) (output string) {
		for _, server := range servers {
			output += h.must(1, "sh database.sh "+server+" "+action)
		}
		return output
	}
	awaitAll := func(command string) {
		for _, server := range servers {
			h.until(1, strings.ReplaceAll(command, "SERVER", server))
		}
	}
	expectResults := func(when string) {
		got := each("maintain")
		h.doInLab("off", "1")
		h.doInLab("boot", "1")
		awaitAll("systemctl is-active app-SERVER")
		got += each("finish")

		want := strings.Repeat("before-backup after-backup ", 3) + strings.Repeat("before-backup after-restore app-started app-saved app-started ", 3)
		if got := strings.ReplaceAll(got, "\n", " "); got != want {
			t.Fatalf("%s the import, got the rows %q, want %q", when, got, want)
		}
	}

	each("install")
	expectResults("before")
	each("import")
	expectResults("after")

	// Without a quorum, the second stop ends a start that cannot finish.
	h.must(2, "systemctl stop supd")
	h.must(3, "systemctl stop supd")
	each("stop")
	each("start")
	h.until(1, "journalctl -u redis-server | grep 'Waiting for member'")
	each("stop")
	h.must(2, "systemctl start supd")
	h.until(1, "test $(supctl get members -o json | grep -c 'its unit is stopped') = 3")
	each("start")
	awaitAll("sh database.sh SERVER serves")

	h.must(1, "systemctl start app-redis && systemctl restart supd && systemctl stop supd && systemctl is-active app-redis")
	each("stop")
	each("start")
	h.must(1, "systemctl start supd")
	awaitAll("sh database.sh SERVER serves")
}
