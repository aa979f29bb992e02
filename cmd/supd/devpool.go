package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"

	"supd/supervisor/client"
	"supd/supervisor/keeper/network"
	"supd/supervisor/spec"
)

// wantsPool reports whether supd dev gives the cluster in dir an address pool. Without --address-plan a new cluster
// gets one if this host supports it.
func (a *app) wantsPool(dir, plan string) bool {
	_, err := os.Stat(filepath.Join(dir, nodeName(1)))
	newClusterAsRoot := os.Geteuid() == 0 && errors.Is(err, os.ErrNotExist)
	poolByDefault := plan == "" && newClusterAsRoot
	if plan != spec.PlanPool && !poolByDefault {
		return false
	}

	switch err := network.PossibleIn(spec.LocalPools); {
	case err != nil && plan == "":
		fmt.Fprintf(a.stderr, "supd dev: cannot use an address pool, so members get loopback addresses and share this host's network: %v\n", err)
		return false
	case err != nil:
		fmt.Fprintf(a.stderr, "supd dev: members may fail to start or be unable to reach each other: %v\n", err)
	}
	return true
}

// addPool gives a cluster without a pool a /20 of spec.LocalPools that no other cluster on this host uses.
func (c *devCluster) addPool(ctx context.Context) error {
	api := c.nodes[0].api
	st, err := api.Cluster(ctx)
	if err != nil || st.AddressPool.IPv4 != "" {
		return err
	}

	const bits = 20
	for _, i := range rand.Perm(1 << (bits - spec.LocalPools.Bits())) {
		first := spec.LocalPools.Addr().As4()
		first[1], first[2] = first[1]+byte(i>>4), byte(i<<4)
		r := netip.PrefixFrom(netip.AddrFrom4(first), bits)
		used, err := network.Routed(r)
		if err != nil {
			return err
		}
		if !used {
			_, err = api.SetAddressPool(ctx, spec.AddressPool{IPv4: r.String()}, client.WriteOptions{})
			return err
		}
	}
	return fmt.Errorf("no free address range in %s: this host already has routes for every candidate. "+
		"Run supd dev with --address-plan loopback", spec.LocalPools)
}
