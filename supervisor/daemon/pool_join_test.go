package daemon_test

import (
	"context"
	"testing"

	"supd/configs"
	"supd/supervisor/client"
	"supd/supervisor/daemon"
	"supd/supervisor/spec"
)

func TestHostInThePoolIsRefusedEarly(t *testing.T) {
	t.Parallel()
	first := conf(t, "node-1", 1)
	first.AddressPlan = spec.PlanLoopback
	n := start(t, first)
	var token client.JoinToken
	eventually(t, "the cluster has a pool and a token", func(ctx context.Context) (err error) {
		if _, err = n.api.SetAddressPool(ctx, spec.AddressPool{IPv4: "198.18.0.0/24"}, client.WriteOptions{}); err == nil {
			token, err = n.joinToken(ctx)
		}
		return err
	})
	c := conf(t, "node-2", 0)
	c.BootstrapSecret, c.Token, c.Join, c.HostIP = "", configs.Secret(token.Token), token.Join, "198.18.0.7"
	if err := saying(daemon.Enter(t.Context(), c), "in the address pool for members"); err != nil {
		t.Fatal(err)
	}
	c.HostIP = ""
	if err := daemon.Enter(t.Context(), c); err != nil {
		t.Errorf("Enter with the same token and another address returned %v, want nil", err)
	}
}
