package main

import (
	"context"
	"fmt"
	"strconv"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// importLabel is the label, ORDINAL.DIGEST, of a node that has imported a member or is doing so. The label also admits the set there.
type importLabel struct {
	node    string
	ordinal int
	digest  string
}

func (m *unitMove) label() string { return spec.UnitNodeLabel(m.Namespace, m.Set) }

// otherLabels returns the labels of the other nodes.
func (m *unitMove) otherLabels(ctx context.Context) (labels []importLabel, _ error) {
	nodes, err := listAll[spec.Node](ctx, m, client.Nodes)
	for _, n := range nodes {
		if ordinal, digest, isImport := spec.SplitImportClaim(n.Spec.Labels[m.label()]); isImport && n.Metadata.Name != m.node {
			labels = append(labels, importLabel{n.Metadata.Name, ordinal, digest})
		}
	}
	return labels, err
}

// addLabel writes the label before it reads the others. Of two hosts that import one member, at most one stops its unit.
func (m *unitMove) addLabel(ctx context.Context) error {
	labels := client.Labels{Set: map[string]string{m.label(): strconv.Itoa(m.Ordinal) + "." + m.Digest}}
	if _, err := m.api.LabelNode(ctx, m.node, labels, client.WriteOptions{}); err != nil || m.Offered {
		return err
	}
	return m.checkNoOtherMove(ctx)
}

func (m *unitMove) removeLabel(ctx context.Context) error {
	_, err := m.api.LabelNode(ctx, m.node, client.Labels{Remove: []string{m.label()}}, client.WriteOptions{})
	return err
}

// checkNoOtherMove refuses while another host's server may be down for a move of this member or a higher one.
func (m *unitMove) checkNoOtherMove(ctx context.Context) error {
	if m.Replaces { // the higher members have been imported
		return nil
	}
	labels, err := m.otherLabels(ctx)
	for _, other := range labels {
		if other.ordinal >= m.Ordinal {
			return fmt.Errorf("node %s has not finished moving %s in or out. Finish or undo the import there. If that host is gone, run: supctl node label %[1]s %[3]s-",
				other.node, spec.MemberName(m.Set, other.ordinal), m.label())
		}
	}
	return err
}

// checkLeavesFirst refuses an undo until the higher members have left, and their units are running.
func (m *unitMove) checkLeavesFirst(ctx context.Context) error {
	switch highest := nextOrdinal(m.set) - 1; {
	case m.set.Status.Deleting || highest < m.Ordinal:
		return nil
	case highest > m.Ordinal:
		return fmt.Errorf("members move out from the highest ordinal, which is %s. Undo the import on its host, or scale the set down if it was not imported",
			spec.MemberName(m.Set, highest))
	}
	return m.checkNoOtherMove(ctx)
}

func firstOrdinal(set *spec.StatefulSet) int {
	if set.Spec.Ordinals == nil {
		return 0
	}
	return set.Spec.Ordinals.Start
}

// nextOrdinal returns the ordinal that a scale-up would add to a stored set.
func nextOrdinal(set *spec.StatefulSet) int { return firstOrdinal(set) + *set.Spec.Replicas }
