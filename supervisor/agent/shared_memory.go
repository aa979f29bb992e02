package agent

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
)

const (
	// memoryCopyTimeout bounds the copy of a server's data from /dev/shm, which begins when the server has exited.
	memoryCopyTimeout = time.Hour
	// keepingPoll is how often the agent looks whether the command for that copy has started.
	keepingPoll = 50 * time.Millisecond
)

// keepingSharedMemory calls stop. If the process's server has stored data in the member's own /dev/shm, it also waits until
// the server has exited and the data is on disk. A failed copy does not prevent the stop, which a failover may depend on.
func (j job) keepingSharedMemory(ctx context.Context, stop func() error) error {
	i := slices.IndexFunc(j.programs, func(p render.Program) bool { return p.Process == j.step.Process && p.HasOwnSharedMemory() })
	if i < 0 {
		return stop()
	}
	if atRisk, err := j.disk.HasDataInSharedMemory(j.step.Process); !atRisk {
		j.reportLostMemory(err)
		return stop()
	}

	proc, _ := j.part.Process(j.step.Process)
	timeout := reconcile.SettingsOf(j.part, proc, j.renderer.LogMax).StopTimeout + memoryCopyTimeout
	token := rand.Text()
	keeping, end := context.WithCancel(ctx)
	defer end()
	copied := make(chan error, 1)
	go func() {
		copied <- j.programs[i].KeepSharedMemory(keeping, j.keeper, token, timeout)
		end()
	}()

	waitErr := j.awaitKeeping(keeping, token)
	stopErr := stop()
	if stopErr != nil {
		end() // the retry of the stop starts another copy
	}
	copyErr := <-copied
	if stopErr != nil {
		return stopErr
	}

	j.reportLostMemory(errors.Join(waitErr, copyErr))
	return nil
}

// awaitKeeping waits until the command with this token runs in the member's namespaces, or until ctx ends.
func (j job) awaitKeeping(ctx context.Context, token string) error {
	deadline := time.After(programTimeout)
	for {
		if keeping, err := j.disk.IsKeeping(j.step.Process, token); keeping || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-deadline:
			return errors.New("the copy did not start within " + programTimeout.String())
		case <-time.After(keepingPoll):
		}
	}
}

// reportLostMemory logs an error of keepingSharedMemory, if there is one. The server's next start reports the missing files.
func (j job) reportLostMemory(err error) {
	if err != nil {
		j.log.Error("failed to keep the data that the member's server has stored in /dev/shm",
			"namespace", j.key.Namespace, "member", j.key.Name(), "err", j.renderer.Redactor.Apply(err.Error()))
	}
}
