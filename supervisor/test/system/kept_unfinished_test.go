package system

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// keptUnfinished is part of the name of an archive with a converted unit, a filtered process, an unfinished restore and a stuck rollout.
const keptUnfinished = "-unfinished"

const (
	keptFailedRestore = "restoring-0 cannot be restored"
	keptCrash         = "stuck-2 keeps crashing"
	// keptUnitStart is the variable, the limit and the umask that legacy.service records at each start.
	keptUnitStart = "hello 512 0027"
)

var keptRestoring = filepath.Join(keptIn, "restoring.hcl")

// makeKeptUnfinished saves a directory that the programs in bin have written as root. before runs before they stop.
func makeKeptUnfinished(t *testing.T, bin, name string, before func(*client.Client)) {
	makeKeptHome(t, 0)
	dev := startDevOf(t, inOwnNetworkOf(t, bin), 0, keptHome, "--nodes", "1")
	c := console{t, keptBuild(t), dev.ready}

	c.run("node label", nodeName(1), spec.UnitNodeLabel(spec.DefaultNS, "legacy")+"=0") // a converted set runs only on nodes with its label
	c.applyHCL(c.run("convert --volume /data -o hcl -f", filepath.Join(releasedIn, "legacy.service")))
	c.awaitOutput(keptUnitStart, "exec legacy-0 -- cat /data/starts")

	c.run("secret create repository --from-literal endpoint=https://s3.invalid --from-literal access-key=unused --from-literal secret-key=unused")
	c.run("apply -f", keptRestoring)
	c.awaitOutput(keptFailedRestore, "status")

	apply := "apply -f " + filepath.Join(keptIn, "unfinished.hcl")
	c.run(apply, "--wait")
	c.run(apply, "--var", "command=exit 1")
	c.awaitOutput(keptCrash, "status")

	before(dial(t, dev.ready))
	packKept(t, dev, name)
}

// unfinished checks that everything that makeKeptUnfinished stored is present, and that the restore and the rollout can end.
func (k *kept) unfinished() {
	c := console{k.T, currentBuild(k.T), "unix://" + filepath.Join(k.dir, "supd.sock")}
	if err := k.api.Stopping(k.Context(), false); err != nil {
		k.Fatal(err)
	}

	// The unit has its data, its settings and its hook.
	c.awaitOutput(keptUnitStart+"\n"+keptUnitStart, "exec legacy-0 -- cat /data/starts")
	expectFilter(c, "legacy")
	c.run("reload legacy --wait")
	c.expectInMember("legacy-0", "cat /data/reloaded", strconv.Itoa(mainPid(c, "legacy-0")))

	expectFilter(c, "filtered")

	// The failing revision stays on one member until the undo.
	c.run("wait --for=ready member/stuck-0 member/stuck-1")
	c.awaitOutput(keptCrash, "status")
	c.run("rollout undo stuck --wait")

	finishKeptRestore(c)
}

// expectFilter checks that the first member of a set has one more system call filter than the test, which may run in a container.
func expectFilter(c console, set string) {
	c.Helper()
	filters := func(pid int) (count int) {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if err == nil {
			_, value, _ := strings.Cut(string(status), "Seccomp_filters:")
			_, err = fmt.Sscan(value, &count)
		}
		if err != nil {
			c.Fatal(err)
		}
		return count
	}

	c.awaitHealthy(set)
	if got, want := filters(mainPid(c, set+"-0")), filters(os.Getpid())+1; got != want {
		c.Errorf("%s-0 has %d system call filters, want %d", set, got, want)
	}
}

// finishKeptRestore expects the release's restore to survive a definition without it, and to reach its original time.
func finishKeptRestore(c console) {
	definition, err := os.ReadFile(keptRestoring)
	if err != nil {
		c.Fatal(err)
	}
	c.applyHCL(regexp.MustCompile(`restore \{[^}]*\}`).ReplaceAllString(string(definition), ""))
	c.awaitOutput(keptFailedRestore, "status")

	if err := os.WriteFile(filepath.Join(c.field("volume data-restoring-0", ".status.path"), "reachable"), nil, 0o644); err != nil {
		c.Fatal(err)
	}
	c.awaitHealthy("restoring")
	c.awaitOutput("14:05:00", "exec restoring-0 -- sh -c", `cat "$SUP_VOLUME_DATA/restored"`)
}

func (c console) applyHCL(definition string) {
	c.Helper()
	file := filepath.Join(c.TempDir(), "definition.hcl")
	if err := os.WriteFile(file, []byte(definition), 0o644); err != nil {
		c.Fatal(err)
	}
	c.run("apply -f", file)
}
