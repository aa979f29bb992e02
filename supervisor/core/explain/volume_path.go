package explain

import (
	"fmt"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// PathWarnings warns if a member that gets other directories on a node will see them at new paths.
func PathWarnings(v *state.View, namespace, set string, ordinal int, node string) []string {
	return pathWarnings(v.Node(node), v.MemberVolumes(namespace, set, ordinal))
}

func pathWarnings(n *state.Node, volumes []*state.Volume) []string {
	if n == nil || n.WhyPathsChange() == "" {
		return nil
	}

	for _, vol := range volumes {
		if vol.PathInMember() != "" {
			return []string{fmt.Sprintf("member %s will see its volumes at new paths, because %s. "+
				"If its program has saved a path such as %s, that path will not lead to the current data. Correct the saved path before you release the old volumes",
				qualified(vol.Namespace, vol.Member()), n.WhyPathsChange(), vol.PathInMember())}
		}
	}
	return nil
}

// explainWritten replaces the advice in x for an abandoned volume that a process has written to.
func explainWritten(x *api.Explanation, vol *state.Volume) {
	reason := reasonNamed(spec.ReasonOldVolumeWritten)
	x.Rule, x.Next = reason.Rule, reason.Next
	x.Command = "supctl volume adopt " + vol.Name()
}
