package main

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func TestLocalhostWarningOnlyWithoutAPool(t *testing.T) {
	t.Parallel()
	file := write(t, "kv.yaml", kvDefinition+"    readiness: {exec: [ping, localhost]}\n")
	for _, pool := range []bool{false, true} {
		n := servertest.New("node-1")
		n.Form(1)
		if pool {
			n.Do(&state.SetAddressPool{Pool: spec.AddressPool{IPv4: "198.18.0.0/24"}})
		}
		addr := serve(t, n)
		for _, verb := range []string{"validate", "plan", "apply"} { // validate does not know the cluster
			r := call(t, t.Context(), n, "", verb, "-f", file, "--addr", addr, "--request-timeout", "1m")
			if warned := strings.Contains(r.stderr, "localhost is shared with the node"); r.status != exitOK || warned != (!pool || verb == "validate") {
				t.Errorf("%s, with a pool: %v: exit status %d, %q", verb, pool, r.status, r.stderr)
			}
		}
	}
}
