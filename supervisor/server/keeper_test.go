package server_test

import (
	"strings"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// Any node can query and upgrade another node's keeper, through that node's daemon.
func TestUpgradeKeeper(t *testing.T) {
	t.Parallel()
	owner := servertest.Story()
	ownerClient, ownerHS := serve(t, owner)
	other := servertest.Story()
	other.Name = "node-2"
	otherClient, _ := serve(t, other)
	other.SetAPI(owner.Name, strings.TrimPrefix(ownerHS.URL, "http://"))

	for _, c := range []*client.Client{ownerClient, otherClient} {
		n, _, err := client.Get[spec.Node](t.Context(), c, client.Nodes, "", owner.Name, client.ReadOptions{})
		if err != nil || n.Status.Keeper == nil || n.Status.Keeper.PID != 77 || !n.Status.Keeper.Upgrade.Possible {
			t.Fatalf("got %+v, %v, want the status of the node's keeper", n, err)
		}
	}
	all, _, err := client.List[spec.Node](t.Context(), ownerClient, client.Nodes, client.ReadOptions{})
	if err != nil || all[0].Status.Keeper != nil || !strings.HasPrefix(all[0].Status.KeeperReason, "NotAsked") {
		t.Errorf("in a list: got %+v, %v, want no keeper status and the reason NotAsked", all, err)
	}
	done, err := otherClient.UpgradeKeeper(t.Context(), owner.Name)
	if err != nil || done != (client.KeeperUpgrade{Node: owner.Name, From: "v1", Version: "v2", PID: 77}) {
		t.Fatalf("got %+v, %v, want an upgrade from v1 to v2", done, err)
	}
	for _, c := range []*client.Client{ownerClient, otherClient} {
		if _, err := c.UpgradeKeeper(t.Context(), owner.Name); spec.CodeOf(err) != spec.CodeRefused || !strings.Contains(err.Error(), "under way") {
			t.Errorf("a second upgrade: got %v, want the keeper's refusal", err)
		}
	}
	if _, err := ownerClient.UpgradeKeeper(t.Context(), "node-9"); spec.CodeOf(err) != spec.CodeNotFound {
		t.Errorf("an unknown node: got %v, want NotFound", err)
	}
	ownerHS.Close()
	if _, err := otherClient.UpgradeKeeper(t.Context(), owner.Name); spec.CodeOf(err) != spec.CodeNoLeader || !strings.Contains(err.Error(), "is not responding") {
		t.Errorf("an unreachable node: got %v, want an error that the node is not responding", err)
	}
	n, _, err := client.Get[spec.Node](t.Context(), otherClient, client.Nodes, "", owner.Name, client.ReadOptions{})
	if err != nil || n.Status.Keeper != nil || n.Status.KeeperReason == "" {
		t.Errorf("an unreachable node: got %+v, %v, want a reason instead of the keeper's status", n, err)
	}
}
