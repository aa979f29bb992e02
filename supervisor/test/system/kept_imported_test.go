package system

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/node/unitproxy"
	"supd/supervisor/spec"
	"supd/supervisor/test/buildtest"
	"supd/supervisor/test/waittest"
)

// keptImported is part of the name of an archive with an imported service, volumes in two storage classes, a stopped member,
// and a scale-down whose onLeave hook has failed.
const keptImported = "-imported"

const (
	// keptLedger is the data directory of ledger.service.
	keptLedger = keptHome + "/srv/ledger"
	// keptDisks is the directory of an archive that holds the storage classes, which a running node has outside its own.
	keptDisks = "disks"
	// keptFailedLeave is the reason why the scale-down waits.
	keptFailedLeave = "OnLeaveFailed"
)

// makeKeptImported saves a directory that the programs in bin have written as root. before runs before they stop.
func makeKeptImported(t *testing.T, bin, name string, before func(*client.Client)) {
	makeKeptHome(t, 0)
	node, disks := filepath.Join(keptHome, nodeName(1)), filepath.Join(keptHome, keptDisks)
	t.Setenv("PATH", installSystemctl(t)+":"+os.Getenv("PATH"))

	// supd dev has no flag for storage classes, so the node gets them at its second start.
	bin = inOwnNetworkOf(t, bin)
	startDevOf(t, bin, 0, keptHome, "--nodes", "1").end(t)
	configureClasses(t, node, disks)
	dev := startDevOf(t, bin, 0, keptHome)
	c := console{t, keptBuild(t), dev.ready}

	c.run("apply --wait -f", filepath.Join(keptIn, "imported.hcl"))
	c.awaitOutput("hot\ncold", "exec tiered-0 -- sh -c", `cat "$SUP_VOLUME_HOT/starts" "$SUP_VOLUME_COLD/starts"`)
	c.awaitOutput("started", "exec stopped-0 -- sh -c", `cat "$SUP_VOLUME_DATA/rows"`)
	c.run("stop stopped --wait")
	c.awaitHealthy("shrinking")
	c.run("scale shrinking --replicas 1")
	c.awaitOutput(keptFailedLeave, "get sts shrinking -o json")

	definition := filepath.Join(keptHome, "ledger.hcl")
	converted := c.run("convert -o hcl --volume "+keptLedger+" -f", filepath.Join(keptIn, "ledger.service"))
	err := errors.Join(
		os.WriteFile(definition, []byte(strings.Replace(converted, `statefulset "ledger" {`, "statefulset \"ledger\" {\nmin_ready = \"0s\"", 1)), 0o644),
		os.MkdirAll(keptLedger, 0o755),
		os.WriteFile(keptLedger+"/starts", []byte("systemd\n"), 0o644))
	if err != nil {
		t.Fatal(err)
	}
	importLedgerUnit(c, node, "true", "-f", definition)
	c.awaitOutput("systemd\nmember", "exec ledger-0 -- cat", keptLedger+"/starts")

	before(dial(t, dev.ready))
	dev.end(t)
	if err := os.Rename(disks, filepath.Join(node, keptDisks)); err != nil {
		t.Fatal(err)
	}
	packKept(t, dev, name)
}

// installSystemctl returns a directory with a stand-in for systemctl, so that no test needs or changes the host's systemd.
func installSystemctl(t *testing.T) string {
	t.Helper()
	dir := openDir(t)
	for from, to := range map[string]string{"systemctl.sh": "systemctl", "ledger.service": "ledger.service"} {
		text, err := os.ReadFile(filepath.Join(keptIn, from))
		if err == nil {
			err = buildtest.WriteProgram(filepath.Join(dir, to), text)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// configureClasses gives a stopped node the storage classes fast and bulk, in directories below disks.
func configureClasses(t *testing.T, node, disks string) {
	t.Helper()
	fast, bulk := filepath.Join(disks, "fast"), filepath.Join(disks, "bulk")
	config := fmt.Appendf(nil, "storage_classes: {fast: %q, bulk: %q}\n", fast, bulk)
	err := errors.Join(os.MkdirAll(fast, 0o755), os.MkdirAll(bulk, 0o755), os.WriteFile(filepath.Join(node, "supd.d", "60-classes.yaml"), config, 0o644))
	if err != nil {
		t.Fatal(err)
	}
}

// importLedgerUnit runs a shell script and then supd import, in a mount namespace that hides the host's directories of units.
func importLedgerUnit(c console, node, script string, args ...string) {
	c.Helper()
	script = "mount -t tmpfs units /etc/systemd; mount -t tmpfs units /usr/local/lib; " + script + `; exec "$@"`
	command := []string{"--mount", "sh", "-ec", script, "sh", filepath.Join(c.bin, "supd"), "import", "--unit", "ledger", "--config", filepath.Join(node, "supd.yaml")}
	if out, err := exec.CommandContext(waittest.Context(c), "unshare", append(command, args...)...).CombinedOutput(); err != nil {
		c.Fatalf("supd import %q: %v: %s", args, err, out)
	}
}

// attachImported gives the node of a keptImported archive its storage classes at new paths, and a stand-in for systemctl.
func (k *kept) attachImported() {
	k.Helper()
	k.disks, k.systemctl = filepath.Join(openDir(k.T), keptDisks), installSystemctl(k.T)
	if err := os.Rename(filepath.Join(k.dir, keptDisks), k.disks); err != nil {
		k.Fatal(err)
	}
	configureClasses(k.T, k.dir, k.disks)
}

// imported checks that everything that makeKeptImported stored is present, and that the scale-down and the import can end.
func (k *kept) imported() {
	c := console{k.T, currentBuild(k.T), "unix://" + filepath.Join(k.dir, "supd.sock")}
	if err := k.api.Stopping(k.Context(), false); err != nil {
		k.Fatal(err)
	}

	// Each volume has its data, and is still in its class.
	c.awaitOutput("hot\nhot\ncold\ncold", "exec tiered-0 -- sh -c", `cat "$SUP_VOLUME_HOT/starts" "$SUP_VOLUME_COLD/starts"`)
	for volume, class := range map[string]string{"hot-tiered-0": "fast", "cold-tiered-0": "bulk"} {
		c.awaitOutput(filepath.Join(k.disks, class)+"/", "get volume "+volume+" -o", "jsonpath={.status.path}")
	}

	switch {
	case strings.Contains(k.Name(), "c2812f7b"): // 0.7.0 did not mark stops
	case strings.Contains(k.Name(), "333c511d"): // 0.8.0 had neither run marks nor a proxy
		k.startStoppedMember(c, k.outdateClaim)
	default:
		k.startStoppedMember(c, k.outdateRunMarks)
		k.startLedgerProxy(c)
	}
	finishKeptScaleDown(c)
	k.undoImport(c)
}

// startStoppedMember expects the release's mark of a stop to refuse an older copy, and to admit the unpacked one.
func (k *kept) startStoppedMember(c console, outdate func(volume string) (repair func())) {
	repair := outdate(k.only(filepath.Join(k.dir, "volumes", "default", "data-stopped-0.*")))
	c.run("start stopped --wait=false")
	c.awaitOutput(spec.ReasonVolumeOutdated, "get member stopped-0 -o json")

	repair()
	c.awaitOutput("started\nlast write\nstarted", "exec stopped-0 -- sh -c", `cat "$SUP_VOLUME_DATA/rows"`)
}

// only returns the one path that matches a pattern.
func (k *kept) only(pattern string) string {
	k.Helper()
	paths, err := filepath.Glob(pattern)
	if err != nil || len(paths) != 1 {
		k.Fatalf("got %q for %s (error %v), want one path", paths, pattern, err)
	}
	return paths[0]
}

// outdateClaim makes a volume of 0.8.0, which recorded a stop in the claim file, look like a copy from before that stop.
func (k *kept) outdateClaim(volume string) (repair func()) {
	claim := filepath.Join(volume, "claim")
	ended, err := os.ReadFile(claim)
	if err != nil {
		k.Fatal(err)
	}
	writeClaim := func(text string) {
		if err := errors.Join(os.WriteFile(claim+".new", []byte(text), 0o644), os.Rename(claim+".new", claim)); err != nil {
			k.Fatal(err)
		}
	}

	writeClaim(strings.Replace(string(ended), `"ended": true`, `"ended": false`, 1))
	return func() { writeClaim(string(ended)) }
}

// outdateRunMarks makes a volume look like a copy that began before its member stopped. The node removes the last mark of such a
// copy, so the repair writes both marks, as a second rsync would.
func (k *kept) outdateRunMarks(volume string) (repair func()) {
	stopped := k.only(filepath.Join(volume, "a-mark", "*.stopped"))
	running := strings.TrimSuffix(stopped, ".stopped") + ".running"
	if err := os.Rename(stopped, running); err != nil {
		k.Fatal(err)
	}

	return func() {
		last := filepath.Join(volume, "z-mark", filepath.Base(stopped))
		if err := errors.Join(os.Rename(running, stopped), os.WriteFile(last, nil, 0o644)); err != nil {
			k.Fatal(err)
		}
	}
}

// startLedgerProxy runs the main process of the imported unit, as systemd would at boot. The member does not start without it.
func (k *kept) startLedgerProxy(c console) {
	proxy := k.command(filepath.Join(c.bin, "supd"), unitproxy.Command, "run", "--unit", "ledger.service", "--member", "default/ledger-0",
		"--type", "simple", "--socket", filepath.Join(k.dir, "supd.sock"), "--data-dir", k.dir, "--keeper-dir", filepath.Join(k.dir, "keeper"))
	proxy.Env = append(os.Environ(), "PATH="+k.systemctl+":"+os.Getenv("PATH"))
	var output strings.Builder
	proxy.Stdout, proxy.Stderr = &output, &output
	if err := proxy.Start(); err != nil {
		k.Fatal(err)
	}

	// The proxy ends with its server's signal, so its status says nothing about the test.
	k.Cleanup(func() {
		if err := errors.Join(proxy.Process.Kill(), proxy.Wait()); k.Failed() {
			k.Logf("the proxy has ended with %v:\n%s", err, &output)
		}
	})
}

// finishKeptScaleDown expects the member to stay until its hook has succeeded.
func finishKeptScaleDown(c console) {
	c.awaitOutput(keptFailedLeave, "get sts shrinking -o json")
	c.insist("exec shrinking-1 -- sh -c", `touch "$SUP_VOLUME_DATA/may-leave"`)
	c.run("wait --for=delete member/shrinking-1")

	if _, err := os.Stat(filepath.Join(c.field("volume data-shrinking-1", ".status.path"), "left")); err != nil {
		c.Errorf("shrinking-1 was removed without its hook: %v", err)
	}
}

// undoImport expects the release's record to return the service to systemd, with all of its data.
func (k *kept) undoImport(c console) {
	const starts = "systemd\nmember\nmember"
	c.awaitOutput(starts, "exec ledger-0 -- cat", keptLedger+"/starts")
	c.awaitOutput(k.dir+"/", "get volumes -o", `jsonpath={.items[?(@.spec.set=="ledger")].status.path}`)

	// Concurrent tests have the same old path, so a link that only this command sees leads to the test's own directory.
	srv := openDir(k.T)
	script := fmt.Sprintf("mkdir -p %[1]s; mount -t tmpfs home %[1]s; ln -s %[2]s %[1]s/srv; PATH=%[3]s:$PATH", keptHome, srv, k.systemctl)
	importLedgerUnit(c, k.dir, script, "--undo")

	if got, err := os.ReadFile(filepath.Join(srv, "ledger", "starts")); err != nil || string(got) != starts+"\n" {
		k.Errorf("the old path has %q (error %v), want %q", got, err, starts)
	}
	if _, err := os.Stat(filepath.Join(k.systemctl, "active")); errors.Is(err, fs.ErrNotExist) {
		k.Error("the undo did not start the unit")
	}
}
