package preview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/core/human"
	"supd/supervisor/core/programs"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// Minimums are the oldest versions on a node with which a revision works.
type Minimums []neededMinimum

type neededMinimum struct {
	programs.Minimum
	program string
	// series is the version that the image's tag selects if a node has several, or "".
	series string
}

func minimumsOf(t spec.Template) Minimums {
	if len(t.Processes) == 0 || t.PullsImages() {
		return nil
	}
	main := t.Processes[0]
	server, isInstalled := installedServer(main)
	if !isInstalled {
		return nil
	}

	b := programs.Of(main.Exec)
	return xslices.Map(b.Minimums(&t), func(m programs.Minimum) neededMinimum {
		return neededMinimum{Minimum: m, program: cmp.Or(m.Tool, server.Name), series: b.TaggedVersion(main.Image)}
	})
}

// MinimumsForRestart returns the minimums that a definition adds for ready members, and without which those would not start
// again. nodes are the nodes of those members.
func MinimumsForRestart(v *state.View, cmd *state.PutSet) (added Minimums, nodes []string) {
	for _, needed := range minimumsOf(cmd.Template) {
		for _, m := range v.SetMembers(cmd.Namespace, cmd.Name) {
			running := v.Revision(m.Namespace, m.Set, m.Revision)
			if !needed.PreventsStart || !m.Ready() || running == nil {
				continue
			}

			proven := programs.Of(running.Template.Processes[0].Exec).Minimums(&running.Template)
			if !slices.Contains(proven, needed.Minimum) {
				added, nodes = xslices.AppendNew(added, needed), xslices.AppendNew(nodes, m.Node)
			}
		}
	}
	slices.Sort(nodes)
	return added, nodes
}

// Programs returns the programs whose versions the nodes must report.
func (all Minimums) Programs() []string {
	return xslices.Map(all, func(m neededMinimum) string { return m.program })
}

// Unmet names the nodes that have only older versions. A node whose versions are unknown is not among them.
func (all Minimums) Unmet(nodes []string, found map[string]Findings) (out []string) {
	for _, needed := range all {
		tooOld := map[string][]string{} // nodes, by their versions
		for _, node := range nodes {
			installed := found[node].Versions[needed.program]
			if slices.Contains(installed, needed.series) {
				installed = []string{needed.series}
			}
			if !slices.ContainsFunc(installed, needed.Admits) {
				addNode(tooOld, installed, node)
			}
		}

		for _, installed := range slices.Sorted(maps.Keys(tooOld)) {
			out = append(out, fmt.Sprintf("%s needs %s %s or later, but %s would run version %s. Upgrade %[2]s there, or remove the %[1]s block",
				needed.Field, needed.Software, needed.Version, human.ShortList(tooOld[installed]), installed))
		}
	}
	return out
}
