package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"supd/supervisor/test/s3test"
)

type worldKey struct{}

// world is one script's cluster.
type world struct {
	errorf   func(format string, args ...any) // fails the script, even during its cleanup
	bin, dir string
	dev      *exec.Cmd
	devDone  chan error
	nodes    []*exec.Cmd
	hosts    []*host
	deferred bool
	boots    int      // the number of simulated reboots
	uid      uint32   // the user that runs supd, or 0 for the user of the tests
	witness  *witness // records the set that the script follows
	s3       *s3test.Server
	registry *registry
}

func worldOf(ts *testscript.TestScript) *world {
	w, ok := ts.Value(worldKey{}).(*world)
	if !ok {
		ts.Fatalf("the script has no cluster state")
	}
	return w
}

// start runs supd dev and waits for its ready line; it returns the address.
func (w *world) start(ctx context.Context, args ...string) (string, error) {
	if err := os.MkdirAll(w.dir, 0o711); err != nil {
		return "", err
	}
	log, err := os.OpenFile(w.dir+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return "", err
	}
	defer log.Close()
	w.dev = exec.Command(filepath.Join(w.bin, "supd"), append([]string{"dev", "--address-plan", "loopback", "--dir", w.dir}, args...)...)
	standIns := filepath.Join(filepath.Dir(w.dir), "node-bin") // a script can replace the programs that its nodes run
	w.dev.Env = append(os.Environ(), "PATH="+standIns+":"+w.bin+":"+os.Getenv("PATH"))
	w.dev.Stderr = log
	w.dev.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if w.uid != 0 {
		if err := os.Chown(w.dir, int(w.uid), int(w.uid)); err != nil {
			return "", err
		}
		w.dev.SysProcAttr.Credential = &syscall.Credential{Uid: w.uid, Gid: w.uid}
	}
	out, err := w.dev.StdoutPipe()
	if err != nil {
		return "", err
	}
	if err := w.dev.Start(); err != nil {
		return "", err
	}
	addr := make(chan string, 1)
	w.devDone = make(chan error, 1)
	go func() {
		for sc := bufio.NewScanner(out); sc.Scan(); {
			if _, a, ok := strings.Cut(sc.Text(), "ready: export SUPCTL_ADDR="); ok {
				addr <- a
			}
		}
		w.devDone <- w.dev.Wait()
	}()
	select {
	case a := <-addr:
		return a, nil
	case err := <-w.devDone:
		w.dev = nil
		return "", fmt.Errorf("supd dev ended before it was ready: %v\n%s", err, w.log())
	case <-time.After(startTimeout):
		return "", fmt.Errorf("supd dev was not ready after %s\n%s", startTimeout, w.log())
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

func (w *world) log() string {
	b, err := os.ReadFile(w.dir + ".log")
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// stop stops the cluster as Ctrl-C does, and returns an error if any process is left running.
func (w *world) stop() error {
	var errs []error
	if w.dev != nil {
		if err := w.dev.Process.Signal(syscall.SIGINT); err != nil && !errors.Is(err, os.ErrProcessDone) {
			errs = append(errs, err)
		}
		select {
		case err := <-w.devDone:
			if err != nil {
				errs = append(errs, fmt.Errorf("supd dev: %w\n%s", err, w.log()))
			}
		case <-time.After(stopTimeout):
			errs = append(errs, fmt.Errorf("supd dev had not exited %s after SIGINT\n%s", stopTimeout, w.log()), w.dev.Process.Kill())
			<-w.devDone
		}
		w.dev = nil
	}
	for _, n := range w.nodes {
		if err := n.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
			errs = append(errs, err)
		}
		_ = n.Wait() // the exit status does not matter, because the daemon may have been killed
	}
	w.nodes = nil
	errs = append(errs, w.stopHosts())
	if left := w.leftovers(); len(left) > 0 {
		errs = append(errs, fmt.Errorf("these processes are still running after the shutdown:\n%s", strings.Join(left, "\n")))
	}
	return errors.Join(errs...)
}

// leftovers kills every process that still belongs to this cluster, and returns their PIDs and command lines.
func (w *world) leftovers() (left []string) {
	procs, err := processesIn(w.dir)
	if err != nil {
		return []string{err.Error()}
	}
	for pid, cmdline := range procs {
		left = append(left, fmt.Sprintf("%d %s", pid, cmdline))
		_ = syscall.Kill(pid, syscall.SIGKILL) // the process may have exited
	}
	return left
}

// deferStop stops all processes of the cluster when the script ends.
func (w *world) deferStop(ts *testscript.TestScript) {
	if w.deferred {
		return
	}
	w.deferred = true
	ts.Defer(func() {
		for _, log := range w.logs() {
			ts.Logf("%s", log)
		}
		if err := w.stop(); err != nil {
			w.errorf("cannot stop the cluster after the script: %v", err)
		}
	})
}

// logs returns the last log lines of the daemons that the script started outside supd dev.
func (w *world) logs() (out []string) {
	files, _ := filepath.Glob(w.dir + "-node-*.log") // the pattern is valid
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			b = []byte(err.Error())
		}
		lines := strings.Split(strings.TrimSpace(string(b)), "\n")
		out = append(out, filepath.Base(f)+":\n"+strings.Join(lines[max(0, len(lines)-12):], "\n"))
	}
	return out
}
