package raftstore_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/test/waittest"
)

// With a proposal, Raft's main loop blocks on the disk. Without one, only the probe does.
func TestLeaderWithHungDiskResigns(t *testing.T) {
	t.Parallel()
	for name, proposes := range map[string]bool{"idle": false, "with a proposal": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := three(t)
			old := leader(t, nodes...)
			initCluster(t, old)
			thaw := old.Freeze()
			defer thaw()

			proposed := make(chan error, 1)
			if proposes {
				go func() {
					_, err := old.Propose(testContext(t), register(1))
					proposed <- err
				}()
			}
			waittest.Until(t, "the disk counts as hung", func() error {
				if delay, hung := old.DiskDelay(); !hung {
					return fmt.Errorf("the delay is %v", delay)
				}
				return nil
			})
			if got := old.DiskTrouble(); !strings.Contains(got, old.dir) || !strings.Contains(got, "not responding") {
				t.Errorf("the trouble is %q, want the directory and the cause", got)
			}

			old.Resign(old.Term())
			id, _ := old.Leader()
			if _, leads := old.Leading(); leads || id == old.id {
				t.Errorf("after resigning: got leads=%t and the leader %q, want neither to name this node", leads, id)
			}
			next := leader(t, slices.DeleteFunc(nodes, func(n *running) bool { return n == old })...)
			next.fill(t, 2, 3)

			thaw()
			waitIndex(t, old, next.View().Index)
			if proposes && <-proposed == nil {
				t.Error("the proposal that hung has succeeded, want an error")
			}
			if got, want := old.View().Hash(), next.View().Hash(); got != want {
				t.Errorf("the state after the thaw has the hash %v, want %v", got, want)
			}
			waittest.Until(t, "the node leads again", func() error {
				if _, leads := old.Leading(); !leads || old.DiskTrouble() != "" {
					return errors.Join(errors.New("it does not"), next.TransferTo(testContext(t), old.id))
				}
				return nil
			})
		})
	}
}
