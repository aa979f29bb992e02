package system

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"supd/supervisor/client"
	"supd/supervisor/test/waittest"
)

// loseStores deletes the Raft stores of all nodes, and follows the manual to recover the cluster from the walk's first snapshot. Node n
// restores the snapshot, and the others rejoin it.
func (w *walk) loseStores(n int) error {
	if w.users.stopped { // if no member has started on the restored directories, an operator must adopt them after the loss
		if err := w.heal(); err != nil {
			return err
		}
	}
	w.books.giveUpAll() // a member may come back with the directory that the snapshot knows
	for i := 1; i <= 3; i++ {
		if err := w.world.end(i, partSupd, true); err != nil {
			return err
		}
	}
	for i := 1; i <= 3; i++ {
		if err := os.RemoveAll(filepath.Join(w.world.data(i), "raft")); err != nil {
			return err
		}
	}
	file, err := w.hand(n, w.first())
	if err != nil {
		return err
	}
	order := append([]int{n}, slices.DeleteFunc([]int{1, 2, 3}, func(i int) bool { return i == n })...)
	for _, i := range order {
		args := []string{"recover", "--rejoin"}
		if i == n {
			args = []string{"recover", "--from-snapshot", file, "--alone"}
		}
		id, err := w.nodeID(i)
		if err != nil {
			return err
		}
		if err := w.supd(i, append(args, "--confirm", id)...); err != nil {
			return err
		}
		if err := w.world.begin(i, partSupd); err != nil {
			return err
		}
	}
	for i := 1; i <= 3; i++ {
		err := waittest.Retry(walkHeal, func() error {
			return w.ask(i, func(ctx context.Context, api *client.Client) error { return api.Ready(ctx) })
		})
		if err != nil {
			return fmt.Errorf("node %d after the recovery: %w", i, err)
		}
	}
	if err := w.users.supctl(n, "cluster", "unfreeze"); err != nil {
		return err
	}
	if err := w.users.supctl(n, "restart", "keep", "--wait", "--timeout", walkHeal.String()); err != nil {
		w.fail("not healed: after a recovery: %v%s", err, w.explain())
	}
	return nil
}

// nodeID reads a node's ID from its disk.
func (w *walk) nodeID(n int) (string, error) {
	b, err := os.ReadFile(filepath.Join(w.world.data(n), "node.json"))
	if err != nil {
		return "", err
	}
	var id struct{ ID string }
	if err := json.Unmarshal(b, &id); err != nil {
		return "", err
	}
	return id.ID, nil
}

// supd runs a supd command on a node.
func (w *walk) supd(n int, args ...string) error {
	out, err := w.world.command(n, "supd", args...).CombinedOutput()
	said := strings.Join(strings.Fields(string(out)), " ")
	w.t.Logf("%s $ supd %s    # %s %.300s", w.world.name(n), strings.Join(args, " "), status(err), said)
	if err != nil {
		return fmt.Errorf("supd %s: %w: %s", strings.Join(args, " "), err, said)
	}
	return nil
}

// replace permanently destroys a machine and its disk, and starts a new machine under the same name.
func (w *walk) replace(n, at int) error {
	parts := []string{partSupd, partKeeper, partMembers}
	if slices.Contains(w.world.machine(), partHost) {
		parts = []string{partHost}
	}
	for _, part := range parts {
		if err := w.end(n, part, true); err != nil {
			return err
		}
	}
	w.awaitLost(at, n)
	if slices.Contains(parts, partMembers) { // the observer had not yet seen a member that was just starting
		if err := w.end(n, partMembers, true); err != nil {
			return err
		}
	}

	name := w.world.name(n)
	if err := w.users.supctl(at, "node", "forget", name, "--confirm", name); err != nil {
		return err
	}
	for range 3 {
		w.users.abandon(at, n)
	}
	err := w.world.empty(n)
	w.books.lose(n)
	return errors.Join(err, w.world.begin(n, partSupd))
}
