package e2e

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"testing"
	"time"

	"supd/supervisor/test/labtest"
)

// labHost is the first host of a lab.
type labHost struct{ lab *labtest.Lab }

var _ computer = (*labHost)(nil)

func newLabHost(t testing.TB) *labHost {
	t.Helper()
	h := &labHost{labtest.New(t, "a host with systemd")}
	if err := os.CopyFS(h.lab.Layer()+"/vm", os.DirFS("testdata/vm/root/vm")); err != nil {
		t.Fatal(err)
	}
	return h
}

func (h *labHost) boot(t testing.TB) {
	t.Helper()
	if err := h.lab.Do("boot", "1"); err != nil {
		t.Fatal(err)
	}
}

func (h *labHost) run(_ testing.TB, within time.Duration, script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	c := h.lab.Command(1, "bash", "-c", script)
	stop := context.AfterFunc(ctx, func() { _ = c.Process.Kill() }) // Output returns when the process exits
	defer stop()
	out, err := c.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = errors.Join(err, errors.New(string(exit.Stderr)))
	}
	return string(out), err
}

func (h *labHost) tell(t testing.TB, script string) {
	t.Helper()
	c := h.lab.Command(1, "bash", "-c", script)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Wait() }) // the command may have been killed when the host shut down
}

// off waits through lab.sh, which also asks the host to power off.
func (h *labHost) off(t testing.TB) {
	t.Helper()
	if err := h.lab.Do("off", "1"); err != nil {
		t.Fatal(err)
	}
}
