package explain

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/known"
	"supd/supervisor/spec"
)

// Labels that members and volumes have in addition to their set's labels.
const (
	LabelSet     = "supd/set"
	LabelOrdinal = "supd/ordinal"
)

func timePtr(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	u := t.UTC()
	return &u
}

// memberLabels returns the labels that a set gives its members, plus the set's name and the ordinal.
func memberLabels(v *state.View, ns, set string, ordinal int) map[string]string {
	out := map[string]string{LabelSet: set, LabelOrdinal: strconv.Itoa(ordinal)}
	if s := v.Set(ns, set); s != nil {
		maps.Copy(out, s.Meta.MemberLabels())
	}
	return out
}

// MemberServes reports whether m is ready and its node is not lost.
func MemberServes(v *state.View, m *state.Member) bool {
	n := v.Node(m.Node)
	return m.Ready() && n != nil && n.State != spec.NodeLost
}

// Member returns the API object for m.
func Member(v *state.View, m *state.Member, k known.Facts) spec.Member {
	seen := stateOf(v, m, k)
	m = seen.member
	out := spec.Member{
		APIVersion: spec.APIVersion, Kind: spec.KindMember,
		Metadata: spec.Meta{
			Namespace: m.Namespace, Name: m.Name(), UID: m.UID, Generation: m.Generation,
			ResourceVersion: m.Index, CreatedAt: timePtr(m.CreatedAt),
			Labels: memberLabels(v, m.Namespace, m.Set, m.Ordinal),
		},
		Spec: spec.MemberSpec{
			Set: m.Set, Ordinal: m.Ordinal, Node: m.Node, Epoch: m.Epoch,
			IP: m.IP, IPv6: v.Cluster.Pool.IPv6Of(m.IP), FQDN: v.FQDN(m), Ports: map[string]int{}, Volumes: []string{},
		},
		Status: spec.MemberStatus{
			Phase: seen.phase, Healthy: seen.healthy, Ready: seen.ready, Unconfirmed: seen.unconfirmed, Stopped: memberStop(v, m),
			Reason: seen.reason, Message: seen.message, Processes: []spec.ProcessStatus{}, ProbesReason: probesNotAsked,
		},
	}

	out.Status.Move, out.Status.LastMove = currentMove(v, m), lastMove(m)
	if m.Revision != "" {
		out.Spec.Revision = spec.RevisionName(m.Set, m.Revision)
	}
	out.Spec.Sidecars = sidecarsOf(v, m)
	maps.Copy(out.Spec.Ports, m.Ports)
	for _, vol := range v.MemberVolumes(m.Namespace, m.Set, m.Ordinal) {
		out.Spec.Volumes = append(out.Spec.Volumes, vol.Name())
	}

	if s := v.Set(m.Namespace, m.Set); s != nil {
		out.Status.Available = seen.available(v, s, k)
	}
	if m.Epoch != 0 && m.Seen.Epoch == m.Epoch {
		out.Status.Restarts, out.Status.Log = m.Seen.Restarts, m.Seen.Log
		out.Status.StartedAt = timePtr(m.Seen.StartedAt)
		out.Status.Role, out.Status.MayStop = roleOf(v, m), m.Seen.MayStop
		out.Status.Processes = seen.processes()
		out.Status.Hooks = m.Seen.Hooks
		out.Status.Certificate = certificateOf(m)
		out.Status.PendingRestart = pendingRestartOf(m)
		out.Status.StaleSecrets = m.Seen.StaleSecrets
		out.Status.OutdatedFiles = m.Seen.OutdatedFiles
		out.Status.SecretOverrides = m.Seen.SecretOverrides
	}
	return out
}

// sidecarsOf counts a member's processes other than the main one. A member that has never started has no revision yet.
func sidecarsOf(v *state.View, m *state.Member) int {
	var processes []spec.Process
	if r := v.Revision(m.Namespace, m.Set, m.Revision); r != nil {
		processes = r.Template.Processes
	} else if s := v.Set(m.Namespace, m.Set); s != nil {
		processes = s.Spec.Processes
	}
	return max(0, len(processes)-1)
}

// Volume returns the API object for vol. UsedBytes stays null, because only the volume's node can measure it.
func Volume(v *state.View, vol *state.Volume) spec.Volume {
	out := spec.Volume{
		APIVersion: spec.APIVersion, Kind: spec.KindVolume,
		Metadata: spec.Meta{
			Namespace: vol.Namespace, Name: vol.Name(), UID: vol.UID, Generation: vol.Generation,
			ResourceVersion: vol.Index, CreatedAt: timePtr(vol.CreatedAt),
			Labels: memberLabels(v, vol.Namespace, vol.Set, vol.Ordinal),
		},
		Spec: spec.VolumeObjectSpec{
			Set: vol.Set, Template: vol.Template, Ordinal: vol.Ordinal, Node: vol.Node, Size: vol.Size, StorageClass: vol.StorageClass,
		},
		Status: spec.VolumeStatus{
			Phase: vol.Phase, Path: vol.Path, MemberPath: vol.MemberPath, UsedBytesReason: usageNotAsked,
			Reason: vol.Reason, Message: spec.HintsIn(vol.Namespace, vol.Message), ReleaseAt: timePtr(vol.ReleaseAt),
			LastUsed: timePtr(vol.UsedAt),
		},
	}

	out.Status.OnlyCopy, out.Status.CopyNote = v.OnlyCopy(vol)
	out.Status.Move, out.Status.LastMove = volumeMove(v, vol), endedMove(vol.Namespace, vol.LastMove)
	limit := Limit(v, vol)
	out.Status.SizeEnforced = limit.Enforced()
	out.Status.LimitBytes = limit.Bytes
	out.Status.SizeReason = limit.Reason
	out.Status.SizeMessage = limit.Message

	if vol.Snapshot != nil {
		out.Status.Snapshot = new(SnapshotInfo(v, vol.Namespace, vol.Set, vol.Snapshot))
	}
	if (vol.Phase == spec.VolumeBound || vol.Phase == spec.VolumePending) && v.Member(vol.Namespace, vol.Set, vol.Ordinal) != nil {
		out.Status.Member = vol.Member()
	}
	return out
}

// Node returns the API object for n. Lease, keeper and trouble stay null, because they are not in the View.
func Node(v *state.View, n *state.Node, rs NodeReport, k known.Facts) spec.Node {
	labels := map[string]string{}
	maps.Copy(labels, n.Labels)
	out := spec.Node{
		APIVersion: spec.APIVersion, Kind: spec.KindNode,
		Metadata: spec.Meta{
			Name: n.Name, UID: n.ID, Generation: n.Generation, ResourceVersion: n.Index,
			CreatedAt: timePtr(n.Created), Labels: labels,
		},
		Spec: spec.NodeSpec{Address: n.HostIP, Labels: labels, Cordoned: n.Cordoned, Draining: n.Draining, StorageClasses: n.StorageClasses},
		Status: spec.NodeStatus{
			State: n.State, Alive: n.State == spec.NodeReady, Leader: rs.Leader == n.Name,
			LeaseUntilReason: leaseNotAsked, KeeperReason: keeperNotAsked, TroubleReason: troubleNotAsked, Version: n.Version, Since: timePtr(n.Since),
		},
	}

	out.Status.API = n.API
	out.Status.Worker, out.Status.EvictedAt = n.Worker, timePtr(n.EvictedAt)
	if !n.Fences {
		out.Status.NoFence = "the keeper on this node is older than supd (supctl node upgrade-keeper " + n.Name + ")"
	}

	if unconfirmed := k.Node(n); unconfirmed != nil {
		out.Status.Unconfirmed = unconfirmed
		out.Status.State = NodeState(n, k)
		if out.Status.State == spec.NodeUnknown {
			out.Status.Alive, out.Status.Since = false, timePtr(unconfirmed.Since)
		}
	}

	for range v.NodeMembers(n.Name) {
		out.Status.Members++
	}
	if n.Draining {
		out.Status.Drained = v.Drained(n)
		out.Status.DrainMoves = n.DrainMoves()
		out.Status.Progress = drainProgress(v, n)
		out.Status.Drain = &spec.Asked{Who: n.DrainWho, Why: n.DrainWhy, Since: timePtr(n.DrainSince)}
	}
	out.Status.Voter = slices.Contains(rs.Voters, n.Name)
	return out
}

// Service is the API object of s, without its ServiceStatus.
func Service(s *state.Service) spec.Service {
	return spec.Service{APIVersion: spec.APIVersion, Kind: spec.KindService, Metadata: s.Meta, Spec: s.Spec}
}

// Program is the API object of p.
func Program(p *state.Program) spec.Program {
	return spec.Program{APIVersion: spec.APIVersion, Kind: spec.KindProgram, Metadata: p.Meta, Spec: p.Spec}
}

// Revision is the API object of r.
func Revision(v *state.View, r *state.Revision) spec.Revision {
	labels := map[string]string{LabelSet: r.Set}
	if s := v.Set(r.Namespace, r.Set); s != nil {
		maps.Copy(labels, s.Meta.Labels)
	}
	return spec.Revision{
		APIVersion: spec.APIVersion, Kind: spec.KindRevision,
		Metadata: spec.Meta{
			Namespace: r.Namespace, Name: spec.RevisionName(r.Set, r.Hash), CreatedAt: timePtr(r.CreatedAt), Labels: labels,
		},
		Set: r.Set, Revision: r.Number, Template: r.Template,
	}
}

// ClusterStatus returns the response for `cluster status`.
func ClusterStatus(v *state.View, rs NodeReport, k known.Facts) spec.ClusterStatus {
	out := spec.ClusterStatus{
		ClusterID: v.Cluster.ID, Leader: rs.Leader, Term: rs.Term, Index: v.Index,
		Voters: append([]string{}, rs.Voters...), Nodes: []spec.Node{},
		VotersGone: []string{}, Frozen: rs.Leader == "" || v.Cluster.Frozen != nil, DNS: rs.DNS, AddressPlan: v.Cluster.Plan,
		Unconfirmed: k.View(), LastEntryAt: timePtr(v.Cluster.Now), Position: rs.Position,
	}

	if v.Cluster.ID == "" {
		out.Waits = rs.Waits
	}
	if v.Cluster.PlanCIDR != "" {
		out.AddressPlan += " " + v.Cluster.PlanCIDR
	}
	if pool := v.Cluster.Pool; pool.IPv4 != "" {
		out.AddressPlan, out.AddressPool = spec.PlanPool+" "+pool.String(), pool
	}
	out.Addresses = v.AddressUse(v.SharedRange())
	out.Images = v.Cluster.ImageMode

	for n := range v.Nodes() {
		out.Nodes = append(out.Nodes, Node(v, n, rs, k))
	}

	if f := v.Cluster.Frozen; f != nil {
		out.Freeze = new(askedOf(*f))
	}
	if r := v.Cluster.Rotation; r != nil {
		out.CARotation = r.Phase
	}
	if holders, nodes := secretHolders(v); len(holders) == 1 && nodes > 1 {
		out.SecretOnlyOn = holders[0]
	}

	CountVoters(&out)
	return out
}

// secretHolders returns the nodes that may hold the cluster's secret, and the number of all nodes.
func secretHolders(v *state.View) (holders []string, nodes int) {
	for n := range v.Nodes() {
		nodes++
		if v.MayHoldSecret(n.ID) {
			holders = append(holders, n.Name)
		}
	}
	return holders, nodes
}

// CountVoters fills in which voters cannot vote now, and how many more can fail before quorum is lost. It counts the
// current voters, regardless of how many were originally configured.
func CountVoters(st *spec.ClusterStatus) {
	nodes := map[string]spec.NodeStatus{}
	for _, n := range st.Nodes {
		nodes[n.Metadata.Name] = n.Status
	}

	st.VotersGone, st.CanLose = []string{}, 0
	for _, name := range st.Voters {
		n, there := nodes[name]
		asked := n.TroubleReason != troubleNotAsked
		away := !n.Alive && (n.State != spec.NodeUnknown || !asked) // an Unknown node is judged by its answer
		cannotVote := asked && (n.CanVote == nil || !*n.CanVote)
		if !there || away || cannotVote {
			st.VotersGone = append(st.VotersGone, name)
		}
	}

	if st.Leader != "" {
		st.CanLose = max(0, len(st.Voters)-len(st.VotersGone)-(len(st.Voters)/2+1))
	}
}

// Account returns the API object for a. It contains nothing about the token, not even its hash.
func Account(a *state.Account, now time.Time) spec.Account {
	created := a.CreatedAt
	out := spec.Account{
		APIVersion: spec.APIVersion, Kind: spec.KindAccount,
		Metadata: spec.Meta{Name: a.Name, UID: a.UID, Generation: 1, ResourceVersion: a.Index, CreatedAt: &created},
		Spec:     spec.AccountSpec{Role: a.Role, Namespaces: append([]string{}, a.Namespaces...), Kind: a.Kind},
		Status:   spec.AccountStatus{Expired: a.Expired(now), CreatedBy: a.CreatedBy},
	}
	if !a.Expires.IsZero() {
		t := a.Expires
		out.Spec.Expires = &t
	}
	return out
}

// Rollout returns the progress of a set's rollout and its revisions, newest first. o is the set's API object.
func Rollout(v *state.View, s *state.Set, o spec.StatefulSet) api.Rollout {
	st := o.Status
	out := api.Rollout{
		Namespace: s.Meta.Namespace, Name: s.Meta.Name, ResourceVersion: s.Meta.ResourceVersion,
		CurrentRevision: st.CurrentRevision, UpdateRevision: st.UpdateRevision,
		Paused: st.Paused, Pause: st.Pause, Rollback: st.Rollback, Conditions: st.Conditions, WaitsFor: st.WaitsFor,
		Revisions: []api.RolloutRevision{},
	}

	runs := map[string][]string{}
	for _, m := range v.SetMembers(s.Meta.Namespace, s.Meta.Name) {
		if m.Epoch != 0 {
			runs[m.Revision] = append(runs[m.Revision], m.Name())
		}
	}

	for _, r := range v.History(s) {
		at := r.At
		if at.IsZero() {
			at = r.CreatedAt
		}
		out.Revisions = append(out.Revisions, api.RolloutRevision{
			Revision: r.Number, Name: spec.RevisionName(s.Meta.Name, r.Hash), Update: r.Hash == s.Revision, Current: r.Hash == s.Current,
			Members: append([]string{}, runs[r.Hash]...), CreatedAt: r.CreatedAt.UTC(), At: at.UTC(), Who: r.Who, Why: r.Why,
			Failed: v.HasFailed(s, r),
		})
	}
	return out
}

// Reasons why a field is null: only another node has the value, and that node was not queried.
const (
	usageNotAsked   = "NotAsked: to get this value, request a single volume or add ?usage=1"
	leaseNotAsked   = "NotAsked: to get this value, request nodes"
	keeperNotAsked  = "NotAsked: to get this value, request a single node"
	probesNotAsked  = "NotAsked: to get this value, request a single member"
	troubleNotAsked = "NotAsked: to get this value, request a single node or the cluster status"
)

// Deleted is the API object of d.
func Deleted(v *state.View, d *state.Deleted) api.Deleted {
	m := d.Meta()
	out := api.Deleted{
		Kind: d.Kind, Namespace: m.Namespace, Name: m.Name, UID: m.UID, DeletedAt: d.At, Who: d.Who, Why: d.Why, Until: d.Until,
		Retained: []string{}, InTrash: []string{},
	}
	if d.Set == nil {
		return out
	}

	for vol := range v.SetVolumes(m.Namespace, m.Name) {
		switch {
		case !vol.Current():
		case vol.Recoverable():
			out.InTrash = append(out.InTrash, vol.Name())
			if out.TrashUntil == nil || vol.ReleaseAt.Before(*out.TrashUntil) {
				out.TrashUntil = timePtr(vol.ReleaseAt)
			}
		case vol.Phase == spec.VolumeRetained:
			out.Retained = append(out.Retained, vol.Name())
		}
	}

	slices.Sort(out.Retained)
	slices.Sort(out.InTrash)
	return out
}

// askedOf returns the API form of who requested something, why and when.
func askedOf(f state.Request) spec.Asked {
	return spec.Asked{Who: f.Who, Why: f.Why, Since: timePtr(f.Since)}
}
