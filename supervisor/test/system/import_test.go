package system

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"supd/supervisor/test/buildtest"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

// importHost is a directory with Debian's layout that stands for a host, and a node on the same file system.
type importHost struct {
	t      *testing.T
	root   string
	env    []string
	config string // the node's configuration file
}

// TestLongImportGuide follows the guide with Debian's PostgreSQL. The import must be refused while the server runs, and must
// keep all rows once the server is stopped.
func TestLongImportGuide(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	host := newImportHost(t)

	t.Run("PostgreSQL", func(t *testing.T) {
		h := host.in(t)
		h.must("install -d -o postgres pg && pg_createcluster 15 main -p 5432 -d /var/lib/postgresql/15/main -s $PWD/pg -l $PWD/pg/log" +
			" -o external_pid_file=$PWD/pg/pid -- --no-sync")
		h.must("echo 'work_mem = 7MB' >/etc/postgresql/15/main/conf.d/tuning.conf && chown postgres /etc/postgresql/15/main/conf.d/tuning.conf")
		psql := "setpriv --reuid postgres /usr/lib/postgresql/15/bin/psql -XAt -h $PWD/pg -c "
		stop := h.serve("postgres", syscall.SIGINT, "/usr/lib/postgresql/15/bin/postgres -c listen_addresses= -c config_file=/etc/postgresql/15/main/postgresql.conf", psql+"'SELECT 1'")
		h.must(psql + "'CREATE TABLE t AS SELECT generate_series(1, 1000) n'")

		h.follow("PostgreSQL", "postgres", func() {
			h.want(psql+"'INSERT INTO t VALUES (1001)'", "INSERT 0 1") // the refused import has not harmed the server
			stop()
		})
		h.want(`supctl exec postgres-0 -- psql -XAt -c "SELECT sum(n), current_setting('work_mem') FROM t"`, "501501|7MB")
		h.must("test ! -e /var/lib/postgresql/15/main")

		h.follow("Undo an import", "", nil)
		h.must("test -s /var/lib/postgresql/15/main/PG_VERSION")
	})
}

func newImportHost(t *testing.T) *importHost {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("running the databases as their own users needs root")
	}
	if _, err := os.Stat("/usr/lib/postgresql/15/bin/postgres"); err != nil {
		t.Skip(err)
	}

	root := t.TempDir()
	if err := errors.Join(os.Chmod(filepath.Dir(root), 0o755), os.Chmod(root, 0o755)); err != nil {
		t.Fatal(err)
	}
	bin, err := binaries()
	if err != nil {
		t.Fatal(err)
	}
	if err := buildtest.Copy(root + "/bin"); err != nil {
		t.Fatal(err)
	}
	dev := startDev(t, root+"/dev", "--nodes", "1")
	return &importHost{
		root: root,
		env: []string{
			"PATH=" + bin + ":" + root + "/bin:/usr/sbin:/usr/bin", "HOME=" + root, "LANG=C.UTF-8",
			"SUPCTL_ADDR=" + dev.ready, "PG_CLUSTER_CONF_ROOT=" + root + "/etc/postgresql",
		},
		config: filepath.Join(dev.dir, nodeName(1), "supd.yaml"),
	}
}

func (h importHost) in(t *testing.T) *importHost {
	h.t = t
	return &h
}

// hostPath matches the directories in which the real host has its own databases.
var hostPath = regexp.MustCompile(`/(var|etc)/`)

// command prepares a line of shell, with all paths of /var and /etc moved below root. The guide's commands run as root, and
// would otherwise take over the host's own databases, which the test's cleanup would then delete.
func (h *importHost) command(line string) *exec.Cmd {
	h.t.Helper()
	line = hostPath.ReplaceAllStringFunc(line, func(dir string) string { return h.root + dir })
	if args, ok := strings.CutPrefix(line, "supd import "); ok {
		if !strings.HasPrefix(args, h.root+"/") {
			h.t.Fatalf("%s would import a directory outside %s", line, h.root)
		}
		line += " --config " + h.config
	}
	c := exec.Command("sh", "-ec", "umask 022; "+line)
	c.Dir, c.Env = h.root, h.env
	return c
}

func (h *importHost) must(line string) string {
	h.t.Helper()
	out, err := h.command(line).CombinedOutput()
	if err != nil {
		h.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return string(out)
}

func (h *importHost) want(line, want string) {
	h.t.Helper()
	if got := strings.TrimSpace(h.must(line)); got != want {
		h.t.Fatalf("%s printed %q, want %q", line, got, want)
	}
}

func (h *importHost) shows(line, want string) {
	h.t.Helper()
	out := h.must(line)
	if h.t.Logf("%s\n%s", line, out); !strings.Contains(out, want) {
		h.t.Errorf("%s does not show %q", line, want)
	}
}

// serve starts a server as its unit would, and waits until probe succeeds. stop returns when the server has exited.
func (h *importHost) serve(user string, signal syscall.Signal, line, probe string) (stop func()) {
	h.t.Helper()
	c := h.command(fmt.Sprintf("exec setpriv --reuid %s --regid %[1]s --init-groups %s", user, line))
	c.Stderr = h.t.Output()
	if err := c.Start(); err != nil {
		h.t.Fatal(err)
	}
	stop = func() {
		if c.ProcessState != nil {
			return
		}
		if err := errors.Join(c.Process.Signal(signal), c.Wait()); err != nil {
			h.t.Errorf("stop %s: %v", line, err)
		}
	}
	h.t.Cleanup(stop)
	waittest.Until(h.t, probe, func() error {
		if !alive(c.Process.Pid) {
			h.t.Fatalf("%s has exited", line)
		}
		return h.command(probe).Run()
	})
	return stop
}

var importedUID = regexp.MustCompile(`(?m)^Found as \S+\.([0-9a-f]{8})$`)

// follow runs the commands of a section of the guide. Instead of its systemctl command, it checks that the section's import is refused,
// and calls stop.
func (h *importHost) follow(heading, set string, stop func()) {
	h.t.Helper()
	const page, sampleUID = repository + "/configs/docs/guides/import.md", "1a2b3c4d"
	uid := sampleUID
	for _, b := range manualtest.Blocks(h.t, page) {
		if b.Heading != heading {
			continue
		}
		if b.Lang == "hcl" {
			if err := os.WriteFile(filepath.Join(h.root, set+".hcl"), []byte(b.Text), 0o644); err != nil {
				h.t.Fatal(err)
			}
			continue
		}
		for _, c := range b.Typed() {
			if strings.HasPrefix(c.Command, "systemctl ") {
				h.refused(manualtest.Commands(h.t, page, heading))
				stop()
				continue
			}
			line := strings.ReplaceAll(c.Command, sampleUID, uid)
			volume, adopts := strings.CutPrefix(line, "supctl volume adopt ")
			if adopts {
				h.shows("supctl status || true", volume+" was imported on node node-1")
				h.shows("supctl explain volume/"+volume, "imported with supd import")
			}
			out := h.must(line)
			if adopts {
				h.shows("supctl explain volume/"+strings.TrimSuffix(volume, "."+uid), "retained until set "+set+" is created")
			}
			if m := importedUID.FindStringSubmatch(out); m != nil {
				uid = m[1]
			}
			shown := strings.NewReplacer(uid, sampleUID, h.root, "").Replace(out)
			expectedWarnings := 0
			if strings.HasPrefix(line, "supctl volume release ") { // the guide shows the warning about the only copy
				expectedWarnings = 1
			}
			if missing := c.Missing(shown); missing != nil || strings.Count(out, "warning") != expectedWarnings {
				h.t.Fatalf("%s: the output has the wrong number of warnings, or lacks the lines %q:\n%s", c.Command, missing, out)
			}
		}
	}
}

// refused checks that the import among the commands fails, and names the server.
func (h *importHost) refused(commands []string) {
	h.t.Helper()
	for _, line := range commands {
		if !strings.HasPrefix(line, "supd import ") {
			continue
		}
		out, err := h.command(line).CombinedOutput()
		if err == nil || !regexp.MustCompile(`it is in use .*"postgres" \(PID \d+\)`).Match(out) {
			h.t.Fatalf("%s: want a refusal that names the running server, got %v\n%s", line, err, out)
		}
		h.t.Logf("%s", out)
		return
	}
	h.t.Fatalf("no import among %q", commands)
}
