package plan

import (
	"cmp"
	"fmt"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// foundMessage lists the found directories that an operator must choose from, with the command that adopts the newest
// of each volume.
func foundMessage(found []*state.Volume) string {
	newest := map[string]*state.Volume{} // by template
	var each, take []string
	for _, f := range found {
		each = append(each, fmt.Sprintf("%s on node %s (%s)", f.Name(), f.Node, f.LastUse()))
		if n := newest[f.Template]; n == nil || cmp.Or(f.UsedAt.Compare(n.UsedAt), cmp.Compare(f.LastEpoch, n.LastEpoch)) > 0 {
			newest[f.Template] = f
		}
	}

	for _, f := range found {
		if newest[f.Template] == f {
			take = append(take, f.Name())
		}
	}

	ns := found[0].Namespace
	adopt := spec.WithNamespace(strings.Join(take, " "), ns)
	abandon := spec.WithNamespace(found[0].Name(), ns)
	return "will not start with an empty volume because existing data was found: " + strings.Join(each, ", ") +
		". Either adopt the data (supctl volume adopt " + adopt +
		") or abandon each of these volumes (supctl volume abandon " + abandon + ")"
}
