package system

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/keeper/network"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// keptServices is part of the name of an archive with an open service, TLS, a set's archive and loaded images.
const keptServices = "-services"

// keptSnapshot follows a key of keptByRoot if the objects are in a Raft snapshot.
const keptSnapshot = "-snapshot"

const (
	// keptAnswers is a file with the output of keptQuestions from the release.
	keptAnswers = "answers"
	// keptHostAddress is the address of the node on which the test connects to the node port.
	keptHostAddress = "192.168.77.1"
	keptNodePort    = "30443"
)

// keptImage is a script that writes the image $1:1 to $ARCHIVE. Its file /name has the text $1.
const keptImage = `mkdir -m 0755 "$ROOT"
printf %s "$1" >"$ROOT/name"
as -o "$ROOT.o" testdata/kept/pause.asm
ld --nmagic --strip-all -o "$ROOT/pause" "$ROOT.o"
../e2e/testdata/image_tools/mkimage "$1:1" "$ROOT" --config.cmd /pause`

// keptQuestions returns the values that the cluster chose, and that clients and repositories depend on.
func keptQuestions(c console) string {
	c.Helper()
	return strings.Join([]string{
		c.run("tls ca"),
		c.field("service front", ".status.address"),
		c.field("sts secure", ".status.archive.lineage"),
		c.field("sts boxed", ".spec.processes[0].imageDigest"),
		c.field("members", ".items[*].spec.revision"),
	}, "\n")
}

// makeKeptServices saves a directory that the programs in bin have written as root. before runs before they stop.
func makeKeptServices(t *testing.T, bin, name string, before func(*client.Client)) {
	makeKeptHome(t, 0)
	dev := startDevOf(t, inOwnNetworkOf(t, bin), 0, keptHome, "--nodes", "1", "--address-plan", spec.PlanPool)
	c := console{t, keptBuild(t), dev.ready}

	c.loadImage(keptImage, "boxed")
	c.loadImage(keptImage, "spare")
	c.run("secret create repository --from-literal endpoint=https://s3.invalid --from-literal access-key=unused --from-literal secret-key=unused")
	c.run("apply --wait -f", filepath.Join(keptIn, "services.yaml"))
	c.run("wait --for=condition=BackedUp sts/secure")

	dir := filepath.Join(keptHome, nodeName(1))
	if err := os.WriteFile(filepath.Join(dir, keptAnswers), []byte(keptQuestions(c)), 0o644); err != nil {
		t.Fatal(err)
	}
	before(dial(t, dev.ready))
	packKept(t, dev, name)
}

// loadImage loads the image that a script builds in $ROOT and writes to $ARCHIVE. The script gets the name as its argument.
func (c console) loadImage(script, name string) {
	c.Helper()
	root := filepath.Join(c.TempDir(), "root")
	build := exec.CommandContext(c.Context(), "sh", "-ec", script, "sh", name)
	build.Env = append(os.Environ(), "ROOT="+root, "ARCHIVE="+root+".tar")
	if out, err := build.CombinedOutput(); err != nil {
		c.Fatalf("cannot build the image %s: %v: %s", name, err, out)
	}
	c.run("images load", root+".tar")
}

// skipWithoutServices skips a test that cannot run the members of makeKeptServices.
func skipWithoutServices(t *testing.T) {
	t.Helper()
	if err := network.PossibleIn(spec.LocalPools); err != nil {
		t.Skipf("NOT TESTED: services and images need root and network namespaces: %v", err)
	}
	if runtime.GOARCH != "amd64" {
		t.Skip("NOT TESTED: the kept images are for amd64")
	}
}

// isolate gives the node its own network and mount namespaces, so that it leaves the host's rules, routes and mounts unchanged.
func (k *kept) isolate() {
	k.Helper()
	holder := exec.CommandContext(k.Context(), "sleep", "infinity") // the node's processes keep the namespace during the cleanup
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Unshareflags: syscall.CLONE_NEWNS}
	if err := holder.Start(); err != nil {
		k.Fatal(err)
	}
	k.Cleanup(func() { _ = holder.Wait() }) // the context has killed it
	k.network = holder.Process.Pid

	if out, err := k.command("sh", "-ec", "ip link set lo up; ip address add "+keptHostAddress+" dev lo").CombinedOutput(); err != nil {
		k.Fatalf("cannot set up the node's network: %v: %s", err, out)
	}
}

// services checks that everything that makeKeptServices stored is present and usable.
func (k *kept) services() {
	c := console{k.T, currentBuild(k.T), "unix://" + filepath.Join(k.dir, "supd.sock")}
	if err := k.api.Stopping(k.Context(), false); err != nil {
		k.Fatal(err)
	}
	memberPids(k.T, k.api, 2)

	want, err := os.ReadFile(filepath.Join(k.dir, keptAnswers))
	if got := keptQuestions(c); err != nil || got != string(want) {
		k.Errorf("got:\n%s\nwant:\n%s\n(error %v)", got, want, err)
	}

	// A member connects to the service's address, and the node to the node port. Both trust only the release's CA.
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(want)
	address := net.JoinHostPort(c.field("service front", ".status.address"), "443")
	k.expectTLS(mainPid(c, "boxed-0"), address, &tls.Config{RootCAs: roots, ServerName: "front.default"})
	k.expectTLS(k.network, net.JoinHostPort(keptHostAddress, keptNodePort), &tls.Config{RootCAs: roots, ServerName: "secure.example"})

	// The release never unpacked the image spare, so it comes from the stored blobs.
	spare := set(1)
	spare.Metadata.Name = "spare"
	spare.Spec.ImageMode = spec.ImagesPull
	spare.Spec.Processes[0].Exec = spec.Exec{Image: "spare:1"}
	if _, _, err := k.api.PutStatefulSet(k.Context(), spare, client.WriteOptions{}); err != nil {
		k.Fatal(err)
	}
	memberPids(k.T, k.api, 3)

	for _, name := range []string{"boxed", "spare"} {
		file := fmt.Sprintf("/proc/%d/root/name", mainPid(c, name+"-0"))
		if got, err := os.ReadFile(file); err != nil || string(got) != name {
			k.Errorf("%s-0 runs in the image %q (error %v), want %s", name, got, err, name)
		}
	}
}

func mainPid(c console, member string) int {
	c.Helper()
	pid, err := strconv.Atoi(c.field("member "+member, ".status.processes[0].pid"))
	if err != nil {
		c.Fatal(err)
	}
	return pid
}

// expectTLS waits until an address leads from the network of a process to a server with a certificate that config accepts.
func (k *kept) expectTLS(pid int, address string, config *tls.Config) {
	k.Helper()
	waittest.Until(k, fmt.Sprintf("%s serves %s", address, config.ServerName), func() error {
		ctx, cancel := context.WithTimeout(k.Context(), 5*time.Second) // a connection from before the service's rules gets no answer
		defer cancel()
		conn, err := dialIn(ctx, pid, address)
		if err != nil {
			return err
		}
		defer conn.Close()
		return tls.Client(conn, config).HandshakeContext(ctx)
	})
}
