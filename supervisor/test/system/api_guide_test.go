package system

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"supd/configs"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

// TestLongAPIGuide runs all blocks of the guide in one shell, against a daemon's TLS address.
func TestLongAPIGuide(t *testing.T) {
	waittest.Long(t)
	for _, program := range []string{"curl", "python3"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("NOT TESTED: the guide to the API: %v", err)
		}
	}
	bin, work := currentBuild(t), t.TempDir()
	dev := startDev(t, t.TempDir(), "--nodes", "1")
	cfg, err := configs.LoadDaemon(configs.DaemonSources{File: filepath.Join(dev.dir, nodeName(1), "supd.yaml")})
	if err != nil {
		t.Fatal(err)
	}
	source, err := filepath.Abs(repository)
	if err != nil {
		t.Fatal(err)
	}
	here := strings.NewReplacer("10.0.0.5:7950", cfg.API, "/path/to/supd", source)
	files := map[string]struct{ name, command string }{ // by language
		"hcl": {"sleeper.hcl", ""}, "sh": {"apply.sh", "sh apply.sh"}, "python": {"scale.py", "python3 scale.py"}, "go": {"main.go", ""},
	}
	var script []string
	for _, b := range manualtest.Blocks(t, repository+"/configs/docs/guides/use-api.md") {
		if file, ok := files[b.Lang]; ok {
			if err := os.WriteFile(filepath.Join(work, file.name), []byte(b.Text), 0o644); err != nil {
				t.Fatal(err)
			}
			script = append(script, file.command)
			continue
		}
		for _, c := range b.Typed() {
			script = append(script, here.Replace(c.Command))
		}
	}
	script = append(script, "supctl wait sts/sleeper --for=ready", "supctl get members -o name",
		`grep -q '"openapi":"3.0.3"' openapi.json`, "grep -q draft-07 supd.schema.json")

	c := exec.CommandContext(waittest.Context(t), "sh", "-ec", strings.Join(script, "\n"))
	c.Dir = work
	c.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "SUPCTL_ADDR="+dev.ready, "no_proxy=127.0.0.1")
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, want := range []string{`"kind":"StatefulSet"`, `"kind":"MemberList"`, "2 members are ready", "sleeper-1 ready: true", "member/sleeper-2"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}
