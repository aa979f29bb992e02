package reconcile

import (
	"fmt"
	"strconv"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// maxPeerList bounds what a status command can put into a list of ordinals.
const maxPeerList = 256

// ParseChecks reads the lines of the form "supd-check KEY=VALUE" in the output of a status command, which may have failed.
func ParseChecks(output string) (c state.Checks) {
	for line := range strings.Lines(output) {
		word, found := strings.CutPrefix(strings.TrimSpace(line), "supd-check ")
		if !found {
			continue
		}

		switch key, value, _ := strings.Cut(word, "="); key {
		case "full":
			c.Full = finding(value)
		case "low":
			c.Low = finding(value) != ""
		case "hangs":
			c.Hangs = finding(value)
		case "version":
			if _, err := fmt.Sscanf(value, "%d.%d", &c.Version[0], &c.Version[1]); err != nil {
				c.Version = [2]int{}
			}
		case "advancing":
			c.Advancing = withOrdinal(c.Advancing, value)
		case "stalled":
			c.Stalled = withOrdinal(c.Stalled, value)
		}
	}
	return c
}

// withOrdinal ignores an invalid value.
func withOrdinal(list, value string) string {
	ordinal, err := strconv.Atoi(value)
	if err != nil || len(list) > maxPeerList {
		return list
	}
	return strings.TrimSpace(list + " " + strconv.Itoa(ordinal))
}

// SilentPeers returns the members that a member's status command must test, because their own nodes do not report on them. doubted
// reports whether the leader has doubts about a node.
func SilentPeers(v *state.View, p Part, doubted func(node string) bool) []*state.Member {
	if p.Duty.OmitChecks {
		return nil
	}

	return xslices.Filter(v.SetMembers(p.Key.Namespace, p.Key.Set), func(m *state.Member) bool {
		if n := v.Node(m.Node); n == nil || (n.State == spec.NodeReady && !doubted(m.Node)) {
			return false
		}
		if p.Duty.Standing == state.IsPrimary {
			return v.IsReplica(p.Set, m.Ordinal)
		}
		return p.Set.IsPrimary(m)
	})
}
