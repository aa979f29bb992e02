package system

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/test/labtest"
)

// keptReloads is part of the name of an archive with a webhook, settings, a login, a halted reload and an excluded replica.
const keptReloads = "-reloads"

const (
	// keptReceiver is the webhook's address in the node's own network. It refuses the release, whose messages stay queued.
	keptReceiver = "127.0.0.1:8080"
	keptHalt     = "the reload of app-1 failed"

	getExcluded = "get sts trio -o jsonpath={.status.replication.excluded}"
)

var applyReloads = "apply -f " + filepath.Join(keptIn, "reloads.hcl")

// makeKeptReloads saves a directory that the programs in bin have written as root. before runs before they stop.
func makeKeptReloads(t *testing.T, bin, name string, before func(*client.Client)) {
	makeKeptHome(t, 0)
	dev := startDevOf(t, inOwnNetworkOf(t, bin), 0, keptHome, "--nodes", "2")
	c := console{t, keptBuild(t), dev.ready}
	c.run("cordon node-2")
	c.run("secret create alerts --from-literal url=http://" + keptReceiver)
	c.run("secret create shop --from-literal", "password="+keptPassword)
	c.run(applyReloads + " --wait --var trio=2 --var policy=noeviction")

	// Only trio-2 runs on the second node. Redis gets its final setting through a reload.
	c.run("uncordon node-2")
	c.run(applyReloads + " --wait")
	c.run(applyReloads + " --var greeting=invalid")
	c.awaitOutput(keptHalt, "status")

	if err := syscall.Kill(dev.pid(t, 2, "supd.pid"), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	c.awaitOutput("trio-2", getExcluded)
	c.awaitOutput("webhook team cannot deliver messages", "status")

	before(dial(t, dev.ready))
	packKept(t, dev, name)
}

// skipWithoutDatabases skips a test that cannot run the members of makeKeptReloads.
func skipWithoutDatabases(t *testing.T) {
	t.Helper()
	for _, program := range []string{"ip", "redis-server", "pg_createcluster"} {
		if _, err := exec.LookPath(program); err != nil || os.Geteuid() != 0 {
			t.Skip("NOT TESTED: the kept settings need root, iproute2, Redis and PostgreSQL")
		}
	}
}

// reloads checks that everything that makeKeptReloads stored is present and usable. The second node never returns.
func (k *kept) reloads() {
	c := console{k.T, currentBuild(k.T), "unix://" + filepath.Join(k.dir, "supd.sock")}
	receivedOld := k.receiveAlerts()
	c.run("webhook test team")

	// The archive records no owners.
	chown := exec.Command("sh", "-c", `chown -R redis: "$0"/volumes/default/data-cache-0.*/data`, k.dir)
	if out, err := chown.CombinedOutput(); err != nil {
		k.Fatalf("%s: %v: %s", chown, err, out)
	}

	// The members start with the files that worked, and the change stays halted.
	if err := k.api.Stopping(k.Context(), false); err != nil {
		k.Fatal(err)
	}
	const readGreeting = `cat "$SUP_VOLUME_RUN/greeting"`
	c.awaitOutput("hello", "exec app-0 -- sh -c", readGreeting)
	c.awaitOutput("hello", "exec app-1 -- sh -c", readGreeting)
	c.awaitOutput(keptHalt, "status")

	// The set gets a primary without its third member, and that primary keeps refusing it.
	c.awaitOutput("true", "get sts trio -o jsonpath={.status.replication.primaryReady}")
	c.awaitOutput("trio-2", getExcluded)
	c.expectInMember(c.primaryOf("trio"), `cat "$SUP_VOLUME_RUN/excluded"`, "2")

	c.awaitOutput("allkeys-lru", "exec cache-0 -- redis-cli CONFIG GET maxmemory-policy")
	c.run("scale pg --replicas 1 --wait")
	c.awaitOutput("32MB", "exec pg-0 -- env", "PGPASSWORD="+keptPassword, "psql", "host=pg-0.pg user=app dbname=shop", "-Atc", "SHOW work_mem")

	c.run("rollout undo app --wait")
	c.awaitOutput("[0]", "get webhook team -o jsonpath=[{.status.queued}]")
	if !receivedOld.Load() {
		k.Error("the webhook delivered none of the messages that the release had queued")
	}
}

// receiveAlerts accepts every message at keptReceiver until the test ends, and notes whether one is from before this start.
func (k *kept) receiveAlerts() (receivedOld *atomic.Bool) {
	k.Helper()
	receivedOld = new(atomic.Bool)
	receive := func(_ http.ResponseWriter, r *http.Request) {
		var message api.WebhookMessage
		if err := json.NewDecoder(r.Body).Decode(&message); err == nil && message.Cluster == "kept" {
			// This machine's clock may be behind that of the release.
			receivedOld.CompareAndSwap(false, message.Time.Before(k.started) || message.Time.After(time.Now()))
		}
	}

	receiver := &httptest.Server{Config: &http.Server{Handler: http.HandlerFunc(receive)}}
	err := labtest.InNetwork(fmt.Sprintf("/proc/%d/ns/net", k.network), func() (err error) {
		receiver.Listener, err = net.Listen("tcp", keptReceiver)
		return err
	})
	if err != nil {
		k.Fatal(err)
	}
	receiver.Start()
	k.Cleanup(receiver.Close)
	return receivedOld
}
