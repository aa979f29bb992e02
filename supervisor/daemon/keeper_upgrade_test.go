package daemon

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/keeper"
	"supd/supervisor/test/buildtest"
)

// The installed keeper binary is asked for its version once, and again only after the file is replaced.
func TestKeeperOnDisk(t *testing.T) {
	t.Parallel()
	binary := filepath.Join(t.TempDir(), KeeperName)
	put := func(version string) {
		script := "#!/bin/sh\necho x >> " + binary + ".asked\necho supd-keeper " + version + " protocol 2\n"
		if err := buildtest.WriteProgram(binary+".new", []byte(script)); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(binary+".new", binary); err != nil {
			t.Fatal(err)
		}
	}
	var log bytes.Buffer
	k := &keeperWatch{node: "n1", binary: binary, log: slog.New(slog.NewTextHandler(&log, nil)).With("node", "n1")}
	put("v1")
	for range 3 {
		k.compare(t.Context(), keeper.Info{Version: "v1"})
	}
	if log.Len() > 0 {
		t.Errorf("with the same version installed, the log has %s, want nothing", &log)
	}
	put("v20")
	k.compare(t.Context(), keeper.Info{Version: "v1"})
	if u := k.status(t.Context(), keeper.Info{Version: "v1"}).Upgrade; !u.Possible || u.OnDisk == nil || *u.OnDisk != "v20" || u.Binary != binary {
		t.Errorf("the upgrade status is %+v, want a possible upgrade to v20", u)
	}
	if got := log.String(); !strings.Contains(got, "To switch to it, run: supctl node upgrade-keeper NODE") || strings.Count(got, " node=n1") != strings.Count(got, "\n") {
		t.Errorf("the log has %s, want the upgrade command, and the node once on each line", got)
	}
	if b, err := os.ReadFile(binary + ".asked"); err != nil || string(b) != "x\nx\n" {
		t.Errorf("the binary recorded the runs %q, %v, want two", b, err)
	}
	put("") // no version in its answer
	if u := k.status(t.Context(), keeper.Info{Version: "v1"}).Upgrade; u.Possible || u.OnDisk != nil || u.OnDiskReason == "" {
		t.Errorf("the upgrade status is %+v, want no upgrade and a reason", u)
	}
}
