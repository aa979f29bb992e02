package programs_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"supd/supervisor/core/programs"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

func resolve(t *testing.T, image string, program *spec.ProgramSpec, failover *spec.FailoverSpec) spec.Template {
	t.Helper()
	set := &spec.StatefulSet{Metadata: spec.Meta{Name: "db"}, Spec: spec.StatefulSetSpec{
		Failover:  failover,
		Volumes:   []spec.VolumeSpec{{Name: "data", MountPath: programs.For(image).Data}},
		Processes: []spec.Process{{Name: "db", Exec: spec.Exec{Image: image}}},
	}}
	spec.Default(set)
	tpl, problems := spec.Resolve(set.Spec, func(string) *spec.ProgramSpec { return program })
	if len(problems) > 0 {
		t.Fatalf("%s: %v", image, problems)
	}
	return tpl
}

func TestOnlySetsWithFailoverGetReplication(t *testing.T) {
	t.Parallel()
	for _, image := range []string{"postgres", "mariadb", "mysql", "redis", "valkey/valkey"} {
		with, without := programs.For(image).Spec(), programs.For(image).Spec()
		without.Replication = nil
		if diff := cmp.Diff(resolve(t, image, without, nil), resolve(t, image, with, nil)); diff != "" {
			t.Errorf("%s: replication changes the template of a set without failover: %s", image, diff)
		}
		r := resolve(t, image, with, &spec.FailoverSpec{}).Replication()
		if r == nil || !strings.HasPrefix(r.Promote[0], spec.ScriptDir) || r.Volatile != (image != "postgres") {
			t.Errorf("%s: got replication %+v, want the Program's scripts, volatile except for PostgreSQL", image, r)
		}
	}
}

// escaped matches what spec.EscapeTemplate writes, and captures the original text.
var escaped = regexp.MustCompile(`\$(\$\{)|%(%\{)|\$\{"([$%]+)"\}`)

// scenarios holds the harness, and scripts named IMAGE-SUBJECT.sh or all-SUBJECT.sh.
const scenarios = "testdata/replication"

// TestLongReplicationCommands runs the scripts of a set with failover against the installed servers.
func TestLongReplicationCommands(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	for image, servers := range map[string][]string{
		"postgres": {"/usr/lib/postgresql/*/bin/postgres"}, "mariadb": {"/usr/sbin/mariadbd"}, "redis": {"/usr/bin/redis-server", "/usr/bin/valkey-server"},
	} {
		t.Run(image, func(t *testing.T) {
			t.Parallel()
			if !slices.ContainsFunc(servers, isInstalled) {
				t.Skipf("%s is not installed", image)
			}
			runScenarios(t, image, "")
		})
	}
}

// TestSoakNewestDatabases runs the same scenarios with versions that Debian does not have.
func TestSoakNewestDatabases(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	for image, installation := range map[string]string{"postgres": "/opt/supd-test/postgresql-18", "redis": "/opt/supd-test/valkey-9"} {
		t.Run(image, func(t *testing.T) {
			t.Parallel()
			if !isInstalled(installation) {
				t.Skipf("%s is not installed (see .ci/run)", installation)
			}
			runScenarios(t, image, installation)
		})
	}
}

func runScenarios(t *testing.T, image, installation string) {
	t.Helper()
	files, err := os.ReadDir(scenarios)
	if err != nil {
		t.Fatal(err)
	}

	for _, file := range files {
		if prefix, subject, _ := strings.Cut(file.Name(), "-"); prefix == image || prefix == "all" {
			t.Run(strings.TrimSuffix(subject, ".sh"), func(t *testing.T) {
				t.Parallel()
				runScenario(t, image, file.Name(), installation)
			})
		}
	}
}

// TestLongLogicalSlots runs the scenarios named logical-SUBJECT.sh, which need a newer PostgreSQL than Debian 12 has.
func TestLongLogicalSlots(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	if !isInstalled("/opt/supd-test/postgresql-17/bin/postgres") {
		t.Skip("PostgreSQL 17 is not installed in /opt/supd-test")
	}

	for _, subject := range []string{"failover", "members"} {
		t.Run(subject, func(t *testing.T) {
			t.Parallel()
			runScenario(t, "postgres", "logical-"+subject+".sh", "")
		})
	}
}

func isInstalled(pattern string) bool {
	found, err := filepath.Glob(pattern)
	return err == nil && len(found) > 0
}

func runScenario(t *testing.T, image, scenario, installation string) {
	t.Helper()
	// The servers' socket paths would be too long in t.TempDir.
	dir, err := os.MkdirTemp("", "repl")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	err = errors.Join(os.Mkdir(dir+"/bin", 0o755), os.CopyFS(dir, os.DirFS(scenarios)), os.Symlink(scenario, dir+"/scenario.sh"))
	err = errors.Join(err, os.CopyFS(dir+"/realistic", os.DirFS("testdata/realistic")))
	for _, s := range programs.For(image).Spec().WithFailover().WithTLS().Scripts {
		err = errors.Join(err, os.WriteFile(dir+"/bin/"+s.Name, []byte(escaped.ReplaceAllString(s.Content, "$1$2$3")), 0o644))
	}
	network := fmt.Sprintf("127.%d.%d", 200+rand.IntN(50), rand.IntN(256))
	ctx, cancel := context.WithTimeout(t.Context(), 3*waittest.Patience) // each step has a shorter deadline
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "harness.sh", image, freePort(t, network+".1"), network, installation)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, []string{"PATH=/usr/bin:/bin"}, t.Output(), t.Output()
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, waittest.Patience
	if os.Geteuid() == 0 { // PostgreSQL refuses root, and other users cannot touch the host's databases
		const nobody = 65534
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		err = errors.Join(err, os.Chown(dir, nobody, nobody))
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}

func freePort(t *testing.T, ip string) string {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(ip)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return strconv.Itoa(int(netip.MustParseAddrPort(l.Addr().String()).Port()))
}
