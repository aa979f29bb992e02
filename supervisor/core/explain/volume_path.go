package explain

import (
	"fmt"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// PathWarnings warns if a member that gets other directories on a node will see them at new paths.
func PathWarnings(v *state.View, namespace, set string, ordinal int, node string) []string {
	if n := v.Node(node); n == nil || n.WhyPathsChange() == "" {
		return nil
	}

	current := xslices.Filter(slices.Collect(v.SetVolumes(namespace, set)), func(vol *state.Volume) bool { // the set may be deleted
		return vol.Ordinal == ordinal && vol.Current()
	})
	return pathWarnings(v.Node(node), current)
}

func pathWarnings(n *state.Node, volumes []*state.Volume) []string {
	if n == nil || n.WhyPathsChange() == "" {
		return nil
	}

	for _, vol := range volumes {
		if vol.PathInMember() != "" {
			return []string{fmt.Sprintf("member %s will see its volumes at new paths, because %s. "+
				"If its program has saved a path such as %s, that path will not lead to the current data. Correct the saved path before you release the old volumes",
				Qualified(vol.Namespace, vol.Member()), n.WhyPathsChange(), vol.PathInMember())}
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
