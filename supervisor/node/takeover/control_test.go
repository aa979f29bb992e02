package takeover

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// importedUnit returns a record on a host with a stand-in for systemctl. Its directory has the file listing.
func importedUnit(t *testing.T) (r *Record, dir string) {
	t.Helper()
	const script = `#!/bin/sh
cd "${0%/*}"
case $* in
cat*) cat listing ;;
*ExecStart*) echo supd unit-proxy run ;;
esac`
	dir = t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	if err := os.WriteFile(dir+"/systemctl", []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	return &Record{Unit: "ledger", Set: "ledger", Phase: Imported, file: filepath.Join(dir, "ledger.json")}, dir
}

func TestEditsNameOnlyTheServersDirectives(t *testing.T) {
	r, dir := importedUnit(t)
	const header = "# /lib/systemd/system/ledger.service\n[Service]\n"
	const original = header + "ExecStart=ledger\nNice=1\n"
	const dropIn = original + "\n# /etc/systemd/system/ledger.service.d/"
	install := func(listing string) error { return os.WriteFile(dir+"/listing", []byte(listing), 0o600) }
	if err := errors.Join(install(original), r.AcceptEdits(t.Context())); err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]struct{ listing, want string }{
		"new order and comment": {header + "Nice = 1\n# note\nExecStart=ledger", ""},
		"changed and removed":   {header + "ExecStart=ledger -v", "ExecStart Nice"},
		"new limit":             {dropIn + "override.conf\n[Service]\nLimitNOFILE=9", "LimitNOFILE"},
		"new restart policy":    {dropIn + "override.conf\n[Service]\nRestart=always", ""},
		"new dependency":        {dropIn + "override.conf\n[Unit]\nRequires=a.mount", ""},
		"supd's own drop-in":    {dropIn + "zz-moved-to-supd.conf\n" + controlText, ""},
		"masked unit":           {"# Unit ledger.service is masked.", ""},
	} {
		if err := install(c.listing); err != nil {
			t.Fatal(err)
		}
		if got, err := r.Edits(t.Context()); err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q and error %v, want %q", name, got, err, c.want)
		}
	}
}
