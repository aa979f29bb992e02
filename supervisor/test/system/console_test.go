package system

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/test/waittest"
)

// currentBuild returns the directory with all programs of this source.
func currentBuild(t *testing.T) string {
	t.Helper()
	bin, err := binaries()
	if err != nil {
		t.Fatal(err)
	}
	return bin
}

// console runs the supctl in bin against the daemon at addr.
type console struct {
	*testing.T
	bin, addr string
}

// try runs supctl with the words of command followed by args, and returns its trimmed output.
func (c console) try(command string, args ...string) (string, error) {
	words := append(strings.Fields("--request-timeout 1m "+command), args...)
	cmd := exec.CommandContext(waittest.Context(c), filepath.Join(c.bin, "supctl"), words...)
	cmd.Env = append(os.Environ(), "SUPCTL_ADDR="+c.addr)
	var stderr strings.Builder
	cmd.Stderr = &stderr

	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("supctl %s %q: %w: %s%s", command, args, err, out, stderr.String())
	}
	return strings.TrimSpace(string(out)), nil
}

func (c console) run(command string, args ...string) string {
	c.Helper()
	out, err := c.try(command, args...)
	if err != nil {
		c.Fatal(err)
	}
	return out
}

// insist repeats a command that the cluster refuses until it has observed something, such as a replica that has caught up.
func (c console) insist(command string, args ...string) {
	c.Helper()
	waittest.Until(c, command, func() error {
		_, err := c.try(command, args...)
		return err
	})
}

// awaitOutput repeats a command until it succeeds and its output contains want.
func (c console) awaitOutput(want, command string, args ...string) {
	c.Helper()
	waittest.Until(c, command, func() error {
		got, err := c.try(command, args...)
		if err == nil && !strings.Contains(got, want) {
			err = fmt.Errorf("got %q, want %q in it", got, want)
		}
		return err
	})
}

// inMember runs a bash script in a member.
func (c console) inMember(member, script string) string {
	c.Helper()
	return c.run("exec "+member+" -- bash -ec", script)
}

func (c console) expectInMember(member, script, want string) {
	c.Helper()
	if got := c.inMember(member, script); got != want {
		c.Errorf("%s in %s: got %q, want %q", script, member, got, want)
	}
}

func (c console) field(object, path string) string {
	c.Helper()
	return c.run("get "+object+" -o", "jsonpath={"+path+"}")
}

func (c console) primaryOf(set string) string {
	c.Helper()
	return c.field("sts "+set, ".status.replication.primary")
}

func (c console) awaitHealthy(set string) {
	c.Helper()
	c.run("wait --for=healthy sts/" + set)
}

func (c console) whileStopped(set, command string) {
	c.Helper()
	c.awaitHealthy(set)
	c.run("stop", set)
	c.run(command, set)
	c.run("start --wait", set)
}

func (c console) snapshot(set, name string) {
	c.Helper()
	c.whileStopped(set, "volume snapshot --copy --name "+name)
}

func (c console) restore(set, name string) {
	c.Helper()
	c.whileStopped(set, "volume restore --copy --snapshot "+name+" --confirm "+set)
}

// restartAll restarts every member of a set, and checks that each has a new process.
func (c console) restartAll(namespace, set string) {
	c.Helper()
	pids := func() []string {
		return strings.Fields(c.field("members -n "+namespace+" -l supd/set="+set, ".items[*].status.processes[0].pid"))
	}

	before := pids()
	c.run("restart --wait -n", namespace, set)
	after := pids()

	if len(before) == 0 || len(after) != len(before) {
		c.Fatalf("%s has the wrong number of processes: %v before its restart, and %v after it", set, before, after)
	}
	for i := range before {
		if before[i] == after[i] {
			c.Errorf("process %s of %s was not restarted", before[i], set)
		}
	}
}
