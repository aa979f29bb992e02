package configs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/keeper"
)

func TestOnlyMembersBlockRemoval(t *testing.T) {
	t.Parallel()
	member := keeper.FileName("default/web-0")
	for cgroup, blocks := range map[string]bool{
		"hold": false, ".guard": false, ".pid1": false, member + "/main": true, member + "/hold/aux": true,
	} {
		root := t.TempDir()
		for dir, pids := range map[string]string{cgroup: "42\n", keeper.FileName("default/stopped-0"): ""} {
			if err := os.MkdirAll(filepath.Join(root, dir), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(root, dir, "cgroup.procs"), []byte(pids), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		out, err := preremove(t, root)
		if refused := strings.Contains(string(out), "members run on this host"); refused != blocks || (err != nil) != blocks {
			t.Errorf("a process in %s: got %v, %s; want a refusal: %t", cgroup, err, out, blocks)
		}
	}
}

func TestAnImportedServiceBlocksRemoval(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "supd-paths-etcd.service"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := preremove(t, root); err == nil || !strings.Contains(string(out), "--undo") {
		t.Errorf("got %v, %s; want a refusal that suggests the undo", err, out)
	}
}

// preremove runs the package's script with root in place of all the host's directories.
func preremove(t *testing.T, root string) ([]byte, error) {
	t.Helper()
	script, err := os.ReadFile("packages/preremove.sh")
	if err != nil {
		t.Fatal(err)
	}
	inRoot := strings.NewReplacer("/sys/fs/cgroup/system.slice/supd-cgroup.service", root, "/run/systemd/system", root, "/etc/systemd/system", root)
	return exec.Command("sh", "-c", "systemctl() { :; }\n"+inRoot.Replace(string(script)), "prerm", "remove").CombinedOutput()
}
