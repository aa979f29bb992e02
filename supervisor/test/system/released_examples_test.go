package system

import (
	"crypto/rand"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/keeper/network"
	"supd/supervisor/spec"
	"supd/supervisor/test/buildtest"
	"supd/supervisor/test/waittest"
)

// examplesOf returns the arguments that name the files of each example of a release, in the order of their names.
func examplesOf(t *testing.T, old earlier) (all [][]string) {
	t.Helper()
	byDir := map[string][]string{}
	for _, pattern := range []string{"*.hcl", "program.yaml", "statefulset.yaml"} {
		files, err := filepath.Glob(filepath.Join(old.source, "configs", "examples", "*", pattern))
		if err != nil || len(files) == 0 {
			t.Fatalf("%s has no example %s: %v", old.commit, pattern, err)
		}
		for _, f := range files {
			byDir[filepath.Dir(f)] = append(byDir[filepath.Dir(f)], "-f", f)
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(byDir)) {
		all = append(all, byDir[dir])
	}
	return all
}

// quickExamples are those that start in seconds and need no certificates, each with a program that must be installed.
var quickExamples = map[string]string{
	"web": "/bin/sh", "redis": "/usr/bin/redis-server", "redis-cluster": "/usr/bin/redis-server", "redis-sentinel": "/usr/bin/redis-server",
	"mysql": "/usr/sbin/mariadbd", "postgres": "/usr/lib/postgresql",
}

// TestLongReleasedExamples applies the quick examples of each release with its supctl to today's supd dev, which gives
// members an address pool, and waits until they are ready. TestLongReleasedClients also plans the others.
func TestLongReleasedExamples(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	if err := network.PossibleIn(spec.LocalPools); err != nil {
		t.Skipf("NOT TESTED: the examples need root and network namespaces: %v", err)
	}
	for _, commit := range releases() {
		t.Run(commit, func(t *testing.T) {
			old := buildEarlier(t, commit)
			dev := startDevOf(t, inOwnNetwork(t), 0, openDir(t), "--nodes", "3", "--address-plan", spec.PlanPool)
			secrets := t.TempDir()
			for _, files := range examplesOf(t, old) {
				name := filepath.Base(filepath.Dir(files[1]))
				if quickExamples[name] == "" {
					continue
				}
				moveSecrets(t, files, secrets)
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					if _, err := os.Stat(quickExamples[name]); err != nil {
						t.Skipf("NOT TESTED: %v", err)
					}
					skipWithoutOOMScore(t, files[1])
					args := append([]string{"--addr", dev.ready, "apply", "--wait", "--timeout", waittest.Patience.String()}, files...)
					if out, err := exec.Command(filepath.Join(old.bin, "supctl"), args...).CombinedOutput(); err != nil {
						t.Errorf("%v: %s", err, out)
					}
				})
			}
		})
	}
}

// skipWithoutOOMScore skips an example that sets its OOM score where even root may not lower one, as in many containers.
func skipWithoutOOMScore(t *testing.T, file string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), "oom_score") && exec.Command("sh", "-c", "echo -900 >/proc/self/oom_score_adj").Run() != nil {
		t.Skip("NOT TESTED: the example lowers its OOM score, which needs CAP_SYS_RESOURCE")
	}
}

// inOwnNetwork returns a directory whose supd runs today's in new network and mount namespaces. It leaves the host's
// network unchanged, and does not see what other tests mount.
func inOwnNetwork(t testing.TB) string {
	t.Helper()
	bin, err := binaries()
	if err != nil {
		t.Fatal(err)
	}
	return inOwnNetworkOf(t, bin)
}

// inOwnNetworkOf is inOwnNetwork for the build in bin.
func inOwnNetworkOf(t testing.TB, bin string) string {
	t.Helper()
	dir := t.TempDir()
	script := `#!/bin/sh
exec unshare --net --mount sh -ec 'ip link set lo up; exec "$0" "$@"' ` + spec.ShellWord(filepath.Join(bin, "supd")) + ` "$@"`
	if err := buildtest.WriteProgram(filepath.Join(dir, "supd"), []byte(script)); err != nil {
		t.Fatal(err)
	}
	return dir
}

var secretFile = regexp.MustCompile(regexp.QuoteMeta(spec.SecretsRoot) + `(/[\w-]+/[\w.-]+)`)

// moveSecrets makes the definitions among args read their secrets from dir, and creates those files.
func moveSecrets(t *testing.T, args []string, dir string) {
	t.Helper()
	for _, file := range slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return arg == "-f" }) {
		text, err := os.ReadFile(file)
		for _, m := range secretFile.FindAllSubmatch(text, -1) {
			path := dir + string(m[1])
			err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(rand.Text()), 0o600))
		}
		if err = errors.Join(err, os.WriteFile(file, []byte(strings.ReplaceAll(string(text), spec.SecretsRoot, dir)), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
}
