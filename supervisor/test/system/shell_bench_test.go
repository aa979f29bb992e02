package system

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// shellBench runs shell commands against a cluster of one node.
type shellBench struct {
	b       *testing.B
	cluster *cluster
	// dir is outside the temporary directory of the test, which members cannot enter.
	dir string
}

func newShellBench(b *testing.B) shellBench {
	dir, err := os.MkdirTemp("/var/tmp", "supd-bench")
	if err == nil {
		b.Cleanup(func() { os.RemoveAll(dir) })
		err = os.Chmod(dir, 0o755)
	}
	bin, buildErr := binaries()
	if err := errors.Join(err, buildErr); err != nil {
		b.Fatal(err)
	}
	return shellBench{b: b, cluster: startClusterOf(b, bin, 1), dir: dir}
}

func (r *shellBench) sh(script string, args ...string) string {
	r.b.Helper()
	cmd := exec.CommandContext(r.b.Context(), "sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = "/"
	cmd.Env = append(withoutSupd(os.Environ()), "SUPCTL_ADDR="+r.cluster.addr(1), "PATH="+r.cluster.bin+":"+os.Getenv("PATH"))
	out, err := cmd.Output()
	if err != nil {
		r.b.Errorf("%s: %v: %s", script, err, errorOutput(err))
	}
	return strings.TrimSpace(string(out))
}

// withMemory returns how long work takes, and by how many MiB the daemon's anonymous memory has grown at its peak.
func (r *shellBench) withMemory(work func()) (took time.Duration, growth float64) {
	daemon, err := strconv.Atoi(r.sh(`cat "$1"`, filepath.Join(r.cluster.dir, nodeName(1), "supd.pid")))
	if err != nil {
		r.b.Fatal(err)
	}
	before := memoryOf(r.b, daemon).anonymous

	done := make(chan time.Duration)
	go func() {
		began := time.Now()
		defer func() { done <- time.Since(began) }()
		work()
	}()
	for took == 0 {
		select {
		case took = <-done:
		case <-time.After(250 * time.Millisecond):
			growth = max(growth, memoryOf(r.b, daemon).anonymous-before)
		}
	}
	return took, growth
}
