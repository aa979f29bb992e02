package plan

import (
	"cmp"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// missingArtifact is an artifact that a node has not reported as verified and on disk.
type missingArtifact struct {
	// name is the artifact's spec.Artifact.Title.
	name, node string
	failure    string // "" if the node has no outcome yet
	// downloaded means that only the artifact's state.ArtifactCheck has failed or is pending.
	downloaded bool
}

// cause describes the failure, as a clause that follows the name of the node.
func (a *missingArtifact) cause() string {
	if a.downloaded {
		return "cannot use " + a.name + ": " + a.failure
	}
	return "failed to download " + a.name + ": " + a.failure
}

// artifactQuery asks for the artifacts of a revision on a node. A node of "" means all nodes that run the set.
type artifactQuery struct {
	set            *state.Set
	revision, node string
}

// missing returns an artifact of a revision that a node lacks, or nil. It prefers one whose download or check has failed.
func (p *planner) missing(s *state.Set, revision, node string) *missingArtifact {
	artifacts := p.view.Artifacts(s, revision)
	if len(artifacts) == 0 {
		return nil
	}
	q := artifactQuery{s, revision, node}
	found, known := p.artifacts[q]
	if known {
		return found
	}

	nodes := p.downloaders(s, node)
	require := func(key string, candidate missingArtifact) {
		for _, n := range nodes {
			d, reported := n.Artifacts[key]
			firstPending := !reported && found == nil
			firstFailure := d.Failure != "" && (found == nil || found.failure == "")
			if firstPending || firstFailure {
				candidate.node, candidate.failure = n.Name, d.Failure
				found = new(candidate)
			}
		}
	}
	for _, a := range artifacts {
		require(a.Key(s.Meta.Namespace), missingArtifact{name: a.Title()})
	}
	for _, check := range p.view.ArtifactChecks(s, revision) {
		require(check.Key, missingArtifact{name: check.Artifact.Title(), downloaded: true})
	}

	if p.artifacts == nil {
		p.artifacts = map[artifactQuery]*missingArtifact{}
	}
	p.artifacts[q] = found
	return found
}

// downloaders returns the named node. For "" it returns the nodes of the set's members, except those on which no member
// can start now.
func (p *planner) downloaders(s *state.Set, node string) (out []*state.Node) {
	if n := p.view.Node(node); n != nil {
		return []*state.Node{n}
	}
	for name := range p.view.SetNodes(s.Meta.Namespace, s.Meta.Name) {
		if n := p.view.Node(name); n != nil && n.State == spec.NodeReady && (!n.Draining || n.DrainMoves()) {
			out = append(out, n)
		}
	}
	return out
}

// missingArtifact returns an artifact that must be downloaded before the member is stopped, or nil. A rollout of members
// that serve clients waits for all nodes, so that a full disk on one node does not leave the set half updated.
func (d *disruption) missingArtifact() *missingArtifact {
	s := d.setPlan.set
	switch next := s.NextRevision(d.member); {
	case d.kind == moveMember:
		return d.planner.missing(s, next, d.member.Move.To)
	case d.kind == drainNode:
		return d.missingForDrain(next)
	case d.kind != restart, d.exemption == notExempt && next == s.Revision && next != d.member.Revision:
		return d.planner.missing(s, s.Revision, "")
	default:
		return d.planner.missing(s, next, d.member.Node)
	}
}

// missingForDrain is missingArtifact for a drain. The member's new node is chosen only after the stop, so every node that
// could receive it must have the artifacts. A member that serves no clients does not wait.
func (d *disruption) missingForDrain(revision string) (found *missingArtifact) {
	p, s := d.planner, d.setPlan.set
	if d.exemption != notExempt || !p.view.DrainReassigns(s, d.member) {
		return nil
	}
	for n := range p.view.Nodes() {
		a := p.missing(s, revision, n.Name)
		if a == nil || p.unfit(d.setPlan, d.member.Ordinal, n, nil) != "" {
			continue
		}
		if a.failure != "" {
			return a
		}
		found = cmp.Or(found, a)
	}
	return found
}

func (d *disruption) noDownloadFailed() *objection {
	if a := d.missingArtifact(); a != nil && a.failure != "" {
		return object(a.node, a.cause())
	}
	return nil
}

func (d *disruption) artifactsDownloaded() *objection {
	if a := d.missingArtifact(); a != nil {
		return object(a.name, a.node)
	}
	return nil
}

// firstStartsAwaitAllNodes reports whether a first start must also wait for the downloads of the set's other nodes.
// With Recreate, a new member would otherwise run beside the old revision for as long as a download fails. With Parallel,
// the fastest node would start its member before the one that must bootstrap the set.
func (w *setPlan) firstStartsAwaitAllNodes() bool {
	ranOldRevision := func(m *state.Member) bool { return m.Epoch != 0 && w.set.Behind(m) }
	if w.set.Spec.UpdateStrategy.Type == spec.Recreate && slices.ContainsFunc(w.wanted, ranOldRevision) {
		return true
	}
	return w.set.Spec.PodManagementPolicy == spec.Parallel && !slices.ContainsFunc(w.members, func(m *state.Member) bool { return m.Epoch != 0 })
}

// awaitsArtifacts reports whether the first start of m must wait for a download, and adds that wait.
func (p *planner) awaitsArtifacts(w *setPlan, m *state.Member, allNodes bool) bool {
	next, node := w.set.NextRevision(m), m.Node
	if allNodes && next == w.set.Revision { // other nodes may not download any other revision
		node = ""
	}
	a := p.missing(w.set, next, node)
	switch {
	case a == nil:
	case a.failure != "":
		p.wait(w.set, m.Name(), spec.ReasonArtifactFailed, "cannot start because node %s %s", a.node, a.cause())
	default:
		p.wait(w.set, m.Name(), spec.ReasonArtifactDownloading, "will start once node %s has downloaded %s", a.node, a.name)
	}
	return a != nil
}

// keepsRevision reports whether m, which has run before, starts on its previous revision because its node lacks an
// artifact of the next one, or because the rule withholds it. Neither delays a repair. The rollout updates the member later.
func (p *planner) keepsRevision(w *setPlan, m *state.Member) bool {
	next := w.set.NextRevision(m)
	if m.Epoch == 0 || next == m.Revision || startedByUser(m) {
		return false
	}
	if w.set.Spec.UpdateStrategy.Type == spec.Recreate {
		return false
	}
	hasArtifacts := spec.SameStart(next, m.Revision) || p.missing(w.set, next, m.Node) == nil
	if hasArtifacts && p.startsUpdated(w, m) {
		return false
	}

	// The previous revision must still be usable: it exists, and none of its volumes has been dropped.
	dropped, _ := p.view.Unbound(w.set, m, m.Revision)
	return dropped == "" && p.view.Revision(m.Namespace, m.Set, m.Revision) != nil
}

// startedByUser reports whether m starts because a user has ended its stop. Its data may have been restored or converted
// for the next revision meanwhile, so the previous program must not run on it.
func startedByUser(m *state.Member) bool { return m.Why == state.WhyRequested && m.Stopped == nil }

// recreateAwaitsArtifacts is keepsRevision for the Recreate strategy. It decides for the whole set, because two revisions
// must not run side by side. stopping means that members of an old revision may still be running.
func (p *planner) recreateAwaitsArtifacts(w *setPlan, stopping bool) bool {
	if w.set.Spec.UpdateStrategy.Type != spec.Recreate || p.missing(w.set, w.set.Revision, "") == nil {
		return false
	}
	return stopping || !slices.ContainsFunc(w.wanted, func(m *state.Member) bool { return m.Epoch != 0 && (!w.set.Behind(m) || startedByUser(m)) })
}

// failedDownload returns a clause about an artifact of the newest revision that a node has failed to download or cannot use, or "".
func (p *planner) failedDownload(s *state.Set) string {
	if a := p.missing(s, s.Revision, ""); a != nil && a.failure != "" {
		return "node " + a.node + " " + a.cause()
	}
	return ""
}

// waitFailedDownload adds a wait for a failed download that no restart is waiting for, as with OnDelete or a partition.
func (p *planner) waitFailedDownload(w *setPlan) {
	cause := p.failedDownload(w.set)
	if cause != "" && slices.ContainsFunc(w.wanted, func(m *state.Member) bool { return m.Epoch != 0 && m.Revision != w.set.Revision }) {
		p.wait(w.set, w.set.Meta.Name, spec.ReasonArtifactFailed, "cannot be updated because %s", cause)
	}
}
