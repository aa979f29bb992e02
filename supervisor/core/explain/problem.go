package explain

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
	"supd/supervisor/sys/xslices"
)

// Scope selects the problems to list.
type Scope struct {
	// Namespaces is empty for the whole cluster. Otherwise a node is listed only if it affects one of them.
	Namespaces []string
	// Limited hides details and commands that require access to all namespaces.
	Limited bool
}

func (s Scope) has(ns string) bool {
	return len(s.Namespaces) == 0 || slices.Contains(s.Namespaces, ns)
}

// Problems lists everything that is failing or waiting. It traces each unhealthy member and each wait to its root
// cause, and returns one entry per cause.
func Problems(rd Reading, scope Scope, checkup Checkup) api.Problems {
	l := &problemList{Reading: rd, scope: scope, checkup: checkup, byKey: map[problemKey]*problem{}}
	stale := rd.Known.View()
	switch {
	case rd.View.Cluster.ID == "":
		l.noCluster()
	case stale != nil:
		l.staleView(stale)
	case len(scope.Namespaces) == 0:
		l.addCluster()
	}
	l.addCheckup()

	for s := range rd.View.Sets("") {
		if scope.has(s.Meta.Namespace) {
			l.addSet(s)
		}
	}
	if stale == nil {
		l.addVolumes()
		l.addLostVolumes()
		l.addRetainedMoves()
		l.addOldVolumes()
		l.addAdvisorySizes()
		l.addServices()
		l.addWebhooks()
	}

	l.addOwnDownMembers()
	return api.Problems{Items: l.sorted(), Unconfirmed: stale}
}

// problemList collects the entries of one response.
type problemList struct {
	Reading
	scope   Scope
	checkup Checkup
	all     []*problem
	byKey   map[problemKey]*problem
	// ownDown lists this node's members that cannot start without a leader.
	ownDown []memberState
}

type problemKey struct {
	owner  api.Ref
	reason string
}

// problem is an entry under construction.
type problem struct {
	api.Problem
	// subjects and verb form the title of an entry that several members of a set may share.
	subjects []string
	verb     verb
	// down lists the sets that have fewer ready members than they need.
	down []string
	// unlisted holds the UIDs of the stranded volumes that did not fit in Remedies.
	unlisted []string
	// needsUncordonOf lists the nodes whose drained members hold up this drain.
	needsUncordonOf []string
	// A Waiting entry becomes an error if there is no progress for longer than patience. Zero means no deadline.
	moved    time.Time
	patience time.Duration
}

// waitAtMost gives the entry a deadline, counted from the last progress.
func (p *problem) waitAtMost(patience time.Duration, moved time.Time) {
	if p.patience == 0 || moved.Add(patience).Before(p.moved.Add(p.patience)) {
		p.patience, p.moved = patience, moved
	}
}

func (p *problem) overdue(now time.Time) bool { return p.patience > 0 && now.Sub(p.moved) > p.patience }

// verb is the rest of a title, in its singular and plural forms.
type verb struct{ one, many string }

// entry returns the entry for an owner and a reason. It calls fill only if the entry is new.
func (l *problemList) entry(owner api.Ref, reason string, fill func(*problem)) *problem {
	key := problemKey{owner, reason}
	p := l.byKey[key]
	if p == nil {
		p = &problem{Problem: api.Problem{Object: owner, Reason: reason, Members: []api.Ref{}, HoldsUp: []api.Work{}, Remedies: []api.Remedy{}}}
		fill(p)
		l.byKey[key], l.all = p, append(l.all, p)
	}
	return p
}

func (p *problem) holdUp(what string, object api.Ref) {
	if p.Object != object || p.Progress == nil { // an operation does not block itself
		p.HoldsUp = xslices.AppendNew(p.HoldsUp, api.Work{What: what, Object: object})
	}
}

// finish returns the entry in its API form, restricted to what scope allows.
func (p *problem) finish(scope Scope, now time.Time) api.Problem {
	out := p.Problem
	if out.Severity == api.SeverityWaiting && p.overdue(now) {
		out.Severity, out.Next = api.SeverityError, noProgress(p.patience)
	}

	if len(p.subjects) > 0 {
		out.Subjects, out.Title = p.subjects, human.ListWithVerb(p.subjects, p.verb.one, p.verb.many)
	}
	if len(p.down) > 0 && out.Severity != api.SeverityWaiting {
		out.Subjects, out.Title = p.down, human.ListWithVerb(p.down, "is", "are")+" down: "+out.Title
		if out.Severity == api.SeverityError {
			out.Severity = api.SeverityCritical
		}
	}

	if len(p.unlisted) > 0 {
		out.Next += fmt.Sprintf(". The suggested commands do not cover %s on that node. For a full list, run: supctl get volumes -A -o wide",
			human.Count(len(p.unlisted), "more volume"))
	}
	forAdmins := func(r api.Remedy) bool { return needsAllNamespaces(r.Command) }
	if scope.Limited && slices.ContainsFunc(out.Remedies, forAdmins) {
		out.Remedies = slices.DeleteFunc(out.Remedies, forAdmins)
		out.Next += ". " + askAdmin(out.Reason == spec.ReasonNoNode)
	}
	slices.SortStableFunc(out.Remedies, func(a, b api.Remedy) int { return falseFirst(a.Risk != "", b.Risk != "") })
	return out
}

func noProgress(patience time.Duration) string {
	return "there has been no progress for more than " + patience.String() + ", and the operation is unlikely to continue until you fix the cause"
}

func (l *problemList) sorted() []api.Problem {
	out := make([]api.Problem, 0, len(l.all))
	for _, p := range l.all {
		out = append(out, p.finish(l.scope, l.Known.Now))
	}
	severities := api.Severities()
	since := func(p api.Problem) time.Time { return *cmp.Or(p.Since, &l.Now) }
	slices.SortStableFunc(out, func(a, b api.Problem) int {
		return cmp.Or(
			slices.Index(severities, a.Severity)-slices.Index(severities, b.Severity),
			falseFirst(a.Object != clusterRef, b.Object != clusterRef),
			len(b.Members)-len(a.Members),
			since(a).Compare(since(b)),
		)
	})
	return out
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// addVolumes lists the volumes that have an error or are waiting to be adopted or abandoned. It skips those that an
// unhealthy member's entry already covers, and copies, which their operation's entry covers.
func (l *problemList) addVolumes() {
	for vol := range l.View.Volumes("") {
		if l.scope.has(vol.Namespace) && vol.Current() && l.View.DiskMovedTo(vol) != "" {
			l.addMovedDisk(vol)
			continue
		}

		unneeded := vol.Phase == spec.VolumeAbandoned && vol.Reason != spec.ReasonOldVolumeWritten
		healthy := vol.Reason == "" && vol.Phase != spec.VolumeFound
		if !l.scope.has(vol.Namespace) || vol.Phase == spec.VolumeCopying || unneeded || healthy {
			continue
		}

		reason := cmp.Or(vol.Reason, spec.ReasonFound)
		if p := l.byKey[problemKey{setRef(vol.Namespace, vol.Set), reason}]; p != nil && slices.Contains(p.subjects, vol.Member()) {
			continue
		}

		l.entry(api.Ref{Kind: api.RefVolume, Namespace: vol.Namespace, Name: vol.Name()}, reason, func(p *problem) {
			x := explainVolume(l.View, vol)
			p.Severity = api.SeverityError
			p.Title = vol.Name() + " has an error on node " + vol.Node
			p.Message = vol.Message
			p.Next = x.Next
			if vol.Reason == spec.ReasonStopNotMarked { // it does not keep the member from starting
				p.Severity, p.Title = api.SeverityWarning, "a copy of "+vol.Name()+" on node "+vol.Node+" cannot be verified"
			}
			if vol.Reason == "" {
				p.Severity = api.SeverityWarning
				p.Title = vol.Name() + " was found on node " + vol.Node
				p.Message = x.Rule
				p.Since = x.Since
			}
			if vol.Reason == "" && vol.From == spec.FromImport {
				p.Title = vol.Name() + " was imported on node " + vol.Node
			}
			p.offer(spec.WithNamespace("supctl explain volume/"+vol.Name(), vol.Namespace), x.Command)
		})
	}
}

var clusterRef = api.Ref{Kind: api.RefCluster}

func nodeRef(name string) api.Ref { return api.Ref{Kind: api.RefNode, Name: name} }

func setRef(ns, name string) api.Ref {
	return api.Ref{Kind: api.RefSet, Namespace: ns, Name: name}
}

func memberRef(ns, name string) api.Ref {
	return api.Ref{Kind: api.RefMember, Namespace: ns, Name: name}
}
