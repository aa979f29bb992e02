package e2e

import (
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"supd/supervisor/test/waittest"
)

// isolatedVariable is set in a test process that has its own network namespace.
const isolatedVariable = "SUPD_TEST_ISOLATED"

// TestLongImages pulls and runs images that the scripts build from the host's packages.
func TestLongImages(t *testing.T) {
	waittest.Long(t)
	runImageScripts(t, "images")
}

// TestSoakImages runs the scripts for images that are too slow for CI.
func TestSoakImages(t *testing.T) {
	waittest.Long(t)
	runImageScripts(t, "images_soak")
}

// runImageScripts repeats the test in a network namespace without a route, so that no request can reach a public registry.
func runImageScripts(t *testing.T, dir string) {
	t.Helper()
	if bin := os.Getenv(isolatedVariable); bin != "" {
		runScripts(t, dir, bin, workRoot(t))
		return
	}

	if os.Getuid() != 0 {
		t.Skip("running images needs root")
	}
	for _, tool := range []string{"docker-registry", "umoci", "skopeo", "busybox", "runc"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(tool + " is not installed")
		}
	}
	bin := build(t)
	if err := os.CopyFS(bin, os.DirFS("testdata/image_tools")); err != nil {
		t.Fatal(err)
	}

	selected := "^" + t.Name() + "$"
	if _, subtests, ok := strings.Cut(flag.Lookup("test.run").Value.String(), "/"); ok {
		selected += "/" + subtests
	}
	child := exec.CommandContext(t.Context(), "sh", "-c", `ip link set lo up && exec "$@"`, "sh", os.Args[0], "-test.run="+selected)
	child.Env = append(os.Environ(), isolatedVariable+"="+bin)
	child.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET}
	out, err := child.CombinedOutput()
	if err != nil || strings.Contains(string(out), waittest.NothingRan) {
		t.Fatalf("the scripts failed or did not run (error: %v):\n%s", err, out)
	}
}

// registryLogin is the htpasswd entry of the user "deploy" with the password "tapir-lantern".
const registryLogin = "deploy:$2b$04$F6Yli8l9x9QL5dG7nekFU.dVmdBS3ky7cfD1JaXXw5T5wwV.z/LA."

// registry is the docker-registry of a script.
type registry struct {
	address, config string
	process         *exec.Cmd
}

// registry start [private] runs a registry at $REGISTRY, or restarts it. A private one has a password, and a certificate in
// registry.pem. registry stop ends it. registry mirror makes it the mirror of docker.io for three nodes that start later.
func cmdRegistry(ts *testscript.TestScript, neg bool, args []string) {
	w := worldOf(ts)
	if neg || len(args) == 0 || (args[0] != "start" && w.registry == nil) {
		ts.Fatalf("usage: registry start [private], and then registry stop|start|mirror")
	}

	switch args[0] {
	case "start":
		if w.registry == nil {
			w.registry = newRegistry(ts, slices.Contains(args, "private"))
			ts.Defer(w.registry.stop)
		}
		ts.Check(w.registry.start())
	case "stop":
		w.registry.stop()
	case "mirror":
		settings := fmt.Sprintf("registries:\n  docker.io: {mirrors: [%q]}\n", w.registry.address)
		if ca := ts.MkAbs("registry.pem"); ts.Getenv("LOGIN") != "" {
			settings += fmt.Sprintf("  %q: {ca_file: %q}\n", w.registry.address, ca)
		}
		for _, node := range []string{"node-1", "node-2", "node-3"} {
			dir := filepath.Join(w.dir, node, "supd.d")
			ts.Check(os.MkdirAll(dir, 0o711))
			ts.Check(os.WriteFile(filepath.Join(dir, "registries.yaml"), []byte(settings), 0o644))
		}
	default:
		ts.Fatalf("unknown action %q", args[0])
	}
}

func newRegistry(ts *testscript.TestScript, private bool) *registry {
	cmdFreePort(ts, false, []string{"REGISTRY_PORT"})
	r := &registry{address: "127.0.0.1:" + ts.Getenv("REGISTRY_PORT"), config: ts.MkAbs("registry.yaml")}
	ts.Setenv("REGISTRY", r.address)

	config := fmt.Sprintf("version: 0.1\nstorage: {filesystem: {rootdirectory: %q}}\nhttp:\n  addr: %s\n", ts.MkAbs("registry"), r.address)
	if private {
		ts.Check(ts.Exec("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=registry",
			"-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "registry.key", "-out", "registry.pem"))
		ts.Check(os.WriteFile(ts.MkAbs("htpasswd"), []byte(registryLogin+"\n"), 0o600))
		config += fmt.Sprintf("  tls: {certificate: %q, key: %q}\nauth: {htpasswd: {realm: test, path: %q}}\n",
			ts.MkAbs("registry.pem"), ts.MkAbs("registry.key"), ts.MkAbs("htpasswd"))
		ts.Setenv("LOGIN", "deploy:tapir-lantern")
	}
	ts.Check(os.WriteFile(r.config, []byte(config), 0o600))
	return r
}

// start runs the registry, and appends its access log to registry.log.
func (r *registry) start() error {
	log, err := os.OpenFile(filepath.Join(filepath.Dir(r.config), "registry.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()

	r.process = exec.Command("docker-registry", "serve", r.config)
	r.process.Stdout = log
	if err := r.process.Start(); err != nil {
		r.process = nil
		return err
	}
	return until(startTimeout, func() error {
		conn, err := net.Dial("tcp", r.address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

func (r *registry) stop() {
	if r.process != nil {
		_ = r.process.Process.Kill() // it may have exited
		_ = r.process.Wait()
		r.process = nil
	}
}
