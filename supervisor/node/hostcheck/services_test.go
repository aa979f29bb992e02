package hostcheck

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/spec"
)

func TestServicesShowTheirAddressAndTarget(t *testing.T) {
	t.Parallel()
	routed := Service{Namespace: "shop", Name: "rw", Entrances: []string{"10.0.0.250:5432"}, Targets: []string{"db-0 on h1"}, Holder: "h1"}
	unconfirmed, refusing := routed, routed
	unconfirmed.Unconfirmed = &spec.Unconfirmed{Message: "node h1 has not responded"}
	refusing.Targets, refusing.Refusal = nil, "statefulset db has no primary"

	got := JudgeServices([]Service{routed, unconfirmed, refusing})
	for i, want := range []string{
		"ok Service shop/rw at 10.0.0.250:5432 is routed to db-0 on h1. Node h1 holds its address.",
		"skipped Service shop/rw at 10.0.0.250:5432 was last routed to db-0 on h1, but node h1 has not responded.",
		"warning Service shop/rw at 10.0.0.250:5432 refuses connections, because statefulset db has no primary.",
	} {
		if line := string(got[i].Severity) + " " + got[i].Message; !strings.HasPrefix(line, want) {
			t.Errorf("got %q, want %q", line, want)
		}
	}
}

const (
	nftablesUnit = "etc/systemd/system/sysinit.target.wants/nftables.service"
	debianRules  = "#!/usr/sbin/nft -f\n\nflush ruleset\n\ntable inet filter {\n}\n"
)

func TestFlushingRulesetIsReported(t *testing.T) {
	t.Parallel()
	const conf, warning = "etc/nftables.conf", "warning services"
	for name, c := range map[string]struct {
		files files
		want  string
	}{
		"Debian's configuration":      {files{nftablesUnit: "", conf: debianRules}, warning},
		"the service is not enabled":  {files{conf: debianRules}, ""},
		"the line is commented out":   {files{nftablesUnit: "", conf: "# flush ruleset\n"}, ""},
		"there is no configuration":   {files{nftablesUnit: ""}, ""},
		"an included file flushes":    {files{nftablesUnit: "", conf: `include "nft/*.nft"`, "etc/nft/a.nft": debianRules}, warning},
		"a file includes itself":      {files{nftablesUnit: "", conf: `include "/etc/nftables.conf"`}, ""},
		"the file cannot be examined": {files{nftablesUnit: "", conf + "/directory": ""}, "skipped services"},
	} {
		if got := summary(t, JudgeRuleset(ReadRuleset(hostWith(c.files).Root))); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestFixMakesTheRulesetReplaceOnlyItsOwnTables(t *testing.T) {
	t.Parallel()
	const rules = debianRules + "include \"/etc/nat.nft\"\n"
	found := JudgeRuleset(ReadRuleset(hostWith(files{nftablesUnit: "", "etc/nftables.conf": rules, "etc/nat.nft": "table ip nat {\n}"}).Root))
	if len(found) != 1 {
		t.Fatalf("got the findings %v, want one", found)
	}

	file := filepath.Join(t.TempDir(), "nftables.conf")
	if err := os.WriteFile(file, []byte(rules), 0o600); err != nil {
		t.Fatal(err)
	}
	edit, ok := strings.CutSuffix(found[0].Fix, " /etc/nftables.conf")
	if !ok {
		t.Fatalf("got the fix %q, want one that edits /etc/nftables.conf", found[0].Fix)
	}
	got, err := exec.CommandContext(t.Context(), "sh", "-c", edit+` "$0" && cat "$0"`, file).CombinedOutput()
	want := strings.Replace(rules, "flush ruleset", "table inet filter\ndelete table inet filter\ntable ip nat\ndelete table ip nat", 1)
	if err != nil || string(got) != want {
		t.Errorf("after the fix, got %q and %v, want %q", got, err, want)
	}
}
