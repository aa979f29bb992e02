package main

import (
	"bytes"
	"strings"
	"syscall"
	"testing"

	"supd/supervisor/test/servertest"
)

// fullDisk accepts a limited number of bytes, and then fails every write.
type fullDisk struct{ left int }

func (f *fullDisk) Write(p []byte) (int, error) {
	n := min(len(p), f.left)
	f.left -= n
	if n < len(p) {
		return n, syscall.ENOSPC
	}
	return n, nil
}

// Every command fails if its output is truncated, because a script would take the partial output for the whole.
func TestTruncatedOutputIsAnError(t *testing.T) {
	t.Parallel()
	n := servertest.Story()
	n.Name = n.View().MemberNamed("default", "web-0").Node
	addr := serve(t, n)
	x := secure(t, n, "e", 0)
	for _, args := range []string{
		"get sts", "get sts -A -o yaml", "get sts -o json", "get sts -o name", "get m -o jsonpath={.items[*].metadata.name}", "get sts -w -o yaml", "get sts -w",
		"describe sts web", "explain web", "explain web -o json", "events", "logs web-0", "logs web --all-members -f", "exec web-0 -- echo", "cluster status", "node list",
		"volume list", "rollout history web", "restart web", "scale web --replicas 2", "version", "completion bash", "get --help",
		"--addr " + x.root + " auth create ci --role viewer", "--addr " + x.root + " auth create ci2 --role viewer -o json", "--addr " + x.root + " auth list",
	} {
		t.Run(args, func(t *testing.T) {
			var errs bytes.Buffer
			a := &app{stdin: strings.NewReader(""), stdout: &fullDisk{left: 3}, stderr: &errs, now: n.Now}
			if status := a.run(t.Context(), append([]string{"--addr", addr}, strings.Fields(args)...)); status != exitFailed || !strings.Contains(errs.String(), "no space left on device") {
				t.Errorf("exit status %d, want %d, with this error output: %s", status, exitFailed, errs.String())
			}
			if strings.Contains(args, "auth create") && !strings.Contains(errs.String(), "its credentials could not be saved") {
				t.Errorf("got %q, want a report that the credentials could not be saved", errs.String())
			}
		})
	}
}
