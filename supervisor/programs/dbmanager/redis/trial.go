package redis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	redigo "github.com/gomodule/redigo/redis"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/unixsock"
)

const (
	// trialName is the name of a trial's process. The data guard would mistake one with the server's name for the server.
	trialName   = "supd-trial"
	trialSocket = "socket"
	trialLimit  = time.Minute
)

// trial is an empty server that listens only on a Unix socket in its own directory. Redis has no other way to check a configuration.
type trial struct {
	dir  string
	conn redigo.Conn
	kill context.CancelFunc
	// exited is closed when the process has exited, and output is complete.
	exited chan struct{}
	output strings.Builder
}

// startTrial fails with the server's own message if it refuses the directives.
func startTrial(ctx context.Context, program, parent string, directives []string) (*trial, error) {
	dir, err := os.MkdirTemp(parent, "trial")
	if err != nil {
		return nil, fmt.Errorf("cannot check the settings: %w", err)
	}

	ctx, kill := context.WithTimeout(ctx, trialLimit)
	t := &trial{dir: dir, kill: kill, exited: make(chan struct{})}
	server := exec.CommandContext(ctx, filepath.Join(dir, trialName), "-", "--port", "0", "--unixsocket", trialSocket)
	server.Dir = dir
	server.Stdin = strings.NewReader(strings.Join(directives, "\n") + "\n")
	server.Stdout, server.Stderr = &t.output, &t.output
	server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}

	go func() {
		defer close(t.exited)
		err := os.Symlink(program, server.Path)
		if err == nil {
			err = server.Run()
		}
		if _, hasRun := errors.AsType[*exec.ExitError](err); err != nil && !hasRun {
			fmt.Fprintln(&t.output, err)
		}
	}()

	if err := manager.Await(ctx, trialLimit, "a trial server", t.answers); err != nil {
		t.stop()
		return nil, err
	}
	return t, nil
}

// answers connects to the server. It opens its socket before it checks the settings of modules, so only a reply counts.
func (t *trial) answers(ctx context.Context) (bool, error) {
	select {
	case <-t.exited:
		return false, fmt.Errorf("the server refuses the settings: %s", reasonIn(t.output.String()))
	default:
	}

	socket, err := unixsock.Dial(ctx, filepath.Join(t.dir, trialSocket))
	if err != nil {
		return false, nil
	}
	conn := redigo.NewConn(socket, 0, 0)
	if _, err := conn.Do("PING"); err != nil {
		return false, socket.Close()
	}
	t.conn = conn
	return true, nil
}

// checkRoom fails if the empty server cannot store one key. Other refusals can come from its lack of replicas.
func (t *trial) checkRoom() error {
	if _, err := t.conn.Do("SET", trialName, ""); err != nil && strings.HasPrefix(err.Error(), "OOM ") {
		return errors.New("even an empty server exceeds this maxmemory, so it would evict every key or refuse every write. Raise the value, or add a unit such as mb")
	}
	return nil
}

func (t *trial) stop() {
	if t.conn != nil {
		t.conn.Close()
	}
	t.kill()
	<-t.exited
	_ = os.RemoveAll(t.dir) // the next start of the member empties the parent
}
