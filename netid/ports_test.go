package netid

import "testing"

func TestClaimedPortsAreNotReused(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for range 200 { // without claims, some of this many ports would collide
		addrs, err := ClaimPorts(2)
		if err != nil || seen[addrs[0]] || seen[addrs[1]] {
			t.Fatalf("got %v, %v; want two ports that were not returned before", addrs, err)
		}
		seen[addrs[0]], seen[addrs[1]] = true, true
	}
}
