package system

import (
	"strings"
	"testing"

	"supd/supervisor/test/waittest"
)

// talkativeSet passes a variable to its log, to the journal, and to the messages about its hook.
const talkativeSet = `statefulset "db" {
  placement { node_selector = { "kubernetes.io/hostname" = "h1" } }
  volume "data" { storage_class = "fast" }
  process "main" {
    command = ["sh", "-c", "echo mandrake-log; logger $WORD; exec sleep infinity"]
    env     = { WORD = "mandrake-variable" }
    hook "pre_stop" { command = ["sh", "-c", "echo mandrake-hook $WORD; exit 1"] }
  }
}`

// TestSoakReportBesideAHungDisk covers what the script "report" cannot: journals, a frozen disk, and a daemon that never answers.
func TestSoakReportBesideAHungDisk(t *testing.T) {
	waittest.Long(t)
	h := hostsWithTwoDisks(t)
	command := h.commands("runbooks/repair.md", "Report a fault", 1)[0]
	report := func(checks ...string) {
		t.Helper()
		h.must(1, "rm -rf supd-report-* && timeout 30 "+command)
		h.must(1, "tar -xzf supd-report-*.tar.gz && cd supd-report-*/ && ! grep -rF -e mandrake -f /etc/supd/secret .")
		h.must(1, "cd supd-report-*/ && wc -l * && "+strings.Join(checks, " && "))
	}

	h.write(1, "db.hcl", talkativeSet)
	h.must(1, "supctl apply -f db.hcl --wait && supctl restart db --wait")
	h.until(1, "journalctl | grep mandrake-variable")
	report("test ! -e missing.txt", "grep 'Started supd' journal-supd.txt", "grep -q level=INFO journal-supd.txt", "grep db-0 journal-supd-keeper.txt")

	h.doInLab("hang", "1", "fast")
	h.must(1, "supctl delete member db-0")
	h.until(1, "supctl status | grep 'storage class fast is unavailable'")
	h.until(1, "supd check | grep 'not responding'") // it may reuse a measurement that is a second old
	report("grep 'storage class fast is unavailable' status.json", "grep 'not responding' check.txt", "grep -q supd/volumes goroutines.txt")

	h.must(1, "kill -STOP $(cat /var/lib/supd/supd.pid)")
	report("grep status.json missing.txt", "test -s journal-supd.txt")

	h.doInLab("resume", "1")
	h.must(1, "echo 'token: *mandrake' >/etc/supd/supd.yaml && ! systemctl restart supd")
	report("grep config.yaml missing.txt", "grep supd.yaml journal-supd.txt")
}
