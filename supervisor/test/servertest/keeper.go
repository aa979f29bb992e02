package servertest

import (
	"context"

	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// keeperOf is a fake keeper. It accepts one upgrade, from v1 to v2, and refuses any further upgrade.
type keeperOf struct{ node *Node }

func (k keeperOf) Status(context.Context) (spec.KeeperStatus, error) {
	v2 := "v2"
	return spec.KeeperStatus{
		Version: "v1", Protocol: 2, PID: 77, Controllers: []string{},
		Upgrade: spec.KeeperUpgrades{Binary: "/usr/bin/supd-keeper", OnDisk: &v2, Possible: true},
	}, nil
}

func (k keeperOf) Upgrade(context.Context) (api.KeeperUpgrade, error) {
	k.node.mu.Lock()
	defer k.node.mu.Unlock()
	k.node.keeperUpgrades++
	if k.node.keeperUpgrades > 1 {
		return api.KeeperUpgrade{}, spec.Errorf(spec.CodeRefused, "busy: an upgrade is under way")
	}
	return api.KeeperUpgrade{From: "v1", Version: "v2", PID: 77}, nil
}
