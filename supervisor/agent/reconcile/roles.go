package reconcile

import "supd/raftstore/state"

// RoleClaims has, for each role, a hash of the ready members of a set that claim it; 0 if none does.
type RoleClaims map[string]uint64

// Others returns the hash of the members other than m that claim role. m must be of the same View.
func (c RoleClaims) Others(m *state.Member, role string) uint64 {
	if claiming(m) && m.Seen.Role == role {
		return c[role] ^ claimHash(m)
	}
	return c[role]
}

func claiming(m *state.Member) bool {
	return m.Seen.Role != "" && m.Seen.Epoch == m.Epoch && m.Ready()
}

// claimHash spreads an ordinal and its epoch over all bits.
func claimHash(m *state.Member) uint64 {
	return (uint64(m.Ordinal)+1)*0x9E3779B97F4A7C15 ^ m.Epoch*0xC2B2AE3D27D4EB4F
}

// RoleClaimsOf returns the claims to each role, nil if there are none, and a hash of them all.
func RoleClaimsOf(members []*state.Member) (by RoleClaims, sum uint64) {
	for _, m := range members {
		if !claiming(m) {
			continue
		}
		if by == nil {
			by = RoleClaims{}
		}
		by[m.Seen.Role] ^= claimHash(m)
		for _, b := range []byte(m.Seen.Role) { // like FNV-1a, with the member mixed in
			sum = (sum ^ uint64(b) ^ claimHash(m)) * 1099511628211
		}
	}
	return by, sum
}
