package server

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/policy"
	"supd/supervisor/core/preview"
	"supd/supervisor/core/resolve"
	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

// checkSet builds the command that stores a set. It applies defaults, validates the definition, resolves Programs and
// evaluates the templates for every ordinal.
func (s *Server) checkSet(w warningSink, r *http.Request, v *state.View, p *put, programs func(string) *spec.ProgramSpec) (*state.PutSet, error) {
	in := *p.StatefulSet
	if err := checkKind(in.APIVersion, in.Kind, spec.KindStatefulSet); err != nil {
		return nil, err
	}

	keep := in.Spec.Replicas == nil
	if old := v.Set(in.Metadata.Namespace, in.Metadata.Name); keep && old != nil && !old.Deleting {
		in.Spec.Replicas = new(old.Replicas())
	}
	if err := refuseProblems(w, "statefulset "+in.Metadata.Name, in.Spec.SizeProblems()); err != nil { // before the copies
		return nil, err
	}
	in.Spec = in.Spec.Clone()
	restore, restoreProblems := chooseRestore(w, v, &in, resolve.ImagesOf(v, &in, programs, authorOf(r)), p.Restore)
	if err := chooseImageMode(v, &in, programs, authorOf(r)); err != nil {
		return nil, err
	}
	tpl, problems := preparation{by: authorOf(r), checker: p.checker, pin: s.pinner(r, v, p), refresh: p.refresh}.set(v, &in, programs)
	problems = append(problems, restoreProblems...)
	problems = append(problems, futureRestoreProblems(v.Set(in.Metadata.Namespace, in.Metadata.Name), in.Spec.Restore, s.opts.Now())...)
	if err := refuseProblems(w, "statefulset "+in.Metadata.Name, problems); err != nil {
		return nil, err
	}

	if err := resolve.CheckFixedPorts(v, &in, tpl); err != nil {
		return nil, err
	}

	tpl, changed := resolve.ImagesOf(v, &in, programs, authorOf(r)).Settle(tpl)
	warn(w, changed...)
	warn(w, preview.ArchiveWarnings(v.Set(in.Metadata.Namespace, in.Metadata.Name), &in.Spec)...)
	cmd := &state.PutSet{
		Namespace: in.Metadata.Namespace, Name: in.Metadata.Name, UID: newUID(),
		Labels: in.Metadata.Labels, Annotations: in.Metadata.Annotations,
		Spec: in.Spec, Template: tpl, AcceptUnhealthy: acceptUnhealthy(r), Rules: state.RulesNow, KeepReplicas: keep,
		ProbeRevisions: v.Supports(state.ProbeRevisions), Restore: restore,
	}

	if err := s.refuseUnconfirmed(cmd.Namespace, cmd.Name, (&state.Set{Spec: cmd.Spec}).Start(), *cmd.Spec.Replicas, cmd.AcceptUnhealthy); err != nil {
		return nil, err
	}
	cmd.Silent = s.silentMembers(s.opts.Store.View(), cmd.Namespace, cmd.Name)
	return cmd, nil
}

// PrepareSet converts a definition, in place, to the form that the log stores. It returns the template and all errors
// and warnings. It has no other side effects.
func PrepareSet(v *state.View, in *spec.StatefulSet, programs func(string) *spec.ProgramSpec) (spec.Template, []spec.Problem) {
	noRegistry := func(string) (spec.Image, error) {
		return spec.Image{}, errors.New("only a running server resolves images")
	}
	return preparation{by: policy.Admin, checker: template.NewChecker(0), pin: noRegistry}.set(v, in, programs)
}

// chooseImageMode sets a definition's image mode, and clears the fields that only the server or the other mode may have.
func chooseImageMode(v *state.View, in *spec.StatefulSet, programs func(string) *spec.ProgramSpec, by policy.Author) error {
	images := resolve.ImagesOf(v, in, programs, by)
	in.Spec.SetDigests(func(string) string { return "" })
	in.Spec.ImageMode = images.Mode()

	if !in.Spec.PullsImages() {
		in.Spec.ImagePullSecrets = nil
	} else if err := images.CheckPull(); err != nil {
		return err
	}
	return nil
}

// preparation is the context in which a definition is prepared.
type preparation struct {
	// by decides the default user.
	by      policy.Author
	checker *template.Checker
	// pin and refresh are as for resolve.Images.ResolvePulled.
	pin     resolve.Pinner
	refresh bool
}

// set implements PrepareSet.
func (p preparation) set(v *state.View, in *spec.StatefulSet, programs func(string) *spec.ProgramSpec) (spec.Template, []spec.Problem) {
	by := p.by
	if in.Spec.PullsImages() {
		programs = func(string) *spec.ProgramSpec { return nil } // the images replace them
	}

	spec.Default(in)
	keepSecretPaths(v, in)
	policy.UsersOf(v, in, by).ResolveOwnName(&in.Spec)
	namesMode := in.Spec.Network.Mode != ""
	in.Spec.Network.Mode = policy.NetworkMode(v, in, by)

	problems := chooseStorageClasses(v, in)
	problems = append(problems, spec.Validate(in)...)
	if in.Spec.Network.Mode == spec.NetworkMember && (v.Cluster.Plan == "" || v.Cluster.Plan == "none") {
		problems = append(problems, spec.Problem{
			Path: "spec.network.mode",
			Message: "this cluster has no address range for members, so the network mode must be Node. " +
				"To give members their own addresses, run: supctl cluster address-pool RANGE",
		})
	}
	if in.Spec.Network.Mode == spec.NetworkPool && v.Cluster.Pool.IPv4 == "" {
		problems = append(problems, spec.Problem{
			Path:    "spec.network.mode",
			Message: "this cluster has no address pool. To create one, run: supctl cluster address-pool RANGE",
		})
	}
	if hasErrors(problems) {
		return spec.Template{}, problems
	}

	ns := in.Metadata.Namespace
	images := resolve.ImagesOf(v, in, programs, by)
	if !namesMode {
		problems = slices.Concat(problems, preferLoopback(v, in, by, images.Program), hostResolverWarnings(v, in))
	}

	var tpl spec.Template
	var more []spec.Problem
	if in.Spec.PullsImages() {
		problems = append(problems, pullSecretWarnings(v, in)...)
		tpl, more = images.ResolvePulled(p.pin, p.refresh)
	} else {
		tpl, more = images.Resolve()
	}
	problems = append(problems, more...)
	if hasErrors(more) {
		return tpl, problems
	}

	problems = append(problems, chooseArtifactFormats(v, in, &tpl)...)
	problems = append(problems, spec.Blame(p.checker.CheckSet(ns, in.Metadata.Name, in.Spec, tpl, v.Cluster.Zone), in.Spec, tpl, images.Program)...)
	problems = slices.Concat(problems, images.Warnings(tpl), memberUIDProblems(v, tpl), allowProblems(v, in.Spec.Network, tpl))
	return tpl, append(problems, missingLabels(v, in.Spec.Placement.NodeSelector, tpl)...)
}

// keepSecretPaths lets a set created by the first release continue to name its Secrets without their namespace.
func keepSecretPaths(v *state.View, in *spec.StatefulSet) {
	if old := v.Set(in.Metadata.Namespace, in.Metadata.Name); old != nil {
		in.Spec.KeepSecretPaths(in.Metadata.Namespace, &old.Spec)
	}
}

// missingLabels warns of node labels that templates use and that an eligible node lacks.
func missingLabels(v *state.View, selector map[string]string, t spec.Template) (out []spec.Problem) {
	for _, label := range template.NodeLabels(t) {
		for n := range v.Nodes() {
			if _, ok := n.Labels[label]; !ok && v.UnmatchedLabel(selector, n) == "" {
				out = append(out, spec.Problem{Path: "spec.processes", Warning: true, Message: fmt.Sprintf(
					"a template uses node.labels.%s, but node %s does not have that label, so members cannot start there. "+
						"To make the label optional, use lookup(node.labels, %q, \"\")", label, n.Name, label)})
				break
			}
		}
	}
	return out
}

func hasErrors(problems []spec.Problem) bool {
	return slices.ContainsFunc(problems, func(p spec.Problem) bool { return !p.Warning })
}

func acceptUnhealthy(r *http.Request) []string {
	var out []string
	for n := range strings.SplitSeq(r.URL.Query().Get("acceptUnhealthy"), ",") {
		if n = strings.TrimSpace(n); n != "" {
			out = append(out, n)
		}
	}
	return out
}

// silentMembers returns the members whose node has sent no heartbeat within the last second.
func (s *Server) silentMembers(v *state.View, ns, set string) []string {
	var out []string
	for _, m := range v.SetMembers(ns, set) {
		if s.opts.Control.Silent(m.Node) {
			out = append(out, m.Name())
		}
	}
	return out
}

func (s *Server) scaleSet(w http.ResponseWriter, r *http.Request) error {
	var in api.ScaleRequest
	if err := decode(r, &in); err != nil {
		return err
	}
	ns, name := r.PathValue("ns"), r.PathValue("name")
	if in.Replicas == nil {
		return spec.Errorf(spec.CodeInvalid, "cannot scale statefulset %s: the replicas field is required", name)
	}
	version, err := ifVersion(r)
	if err != nil {
		return err
	}

	view := s.opts.Store.View()
	if set := view.Set(ns, name); set != nil {
		if err := checkScaled(view, set, *in.Replicas); err != nil {
			return err
		}
		s.settle(r, ns, name, set.Start(), *in.Replicas)
		if err := s.refuseUnconfirmed(ns, name, set.Start(), *in.Replicas, append(in.AcceptUnhealthy, acceptUnhealthy(r)...)); err != nil {
			return err
		}
	}

	cmd := &state.ScaleSet{
		Namespace: ns, Name: name, Replicas: *in.Replicas, IfReplicas: in.CurrentReplicas, IfVersion: version, KeepMembership: in.KeepMembership,
		AcceptUnhealthy: append(in.AcceptUnhealthy, acceptUnhealthy(r)...), Silent: s.silentMembers(s.opts.Store.View(), ns, name),
	}
	v, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}

	warnFrozen(w, v, cmd)
	s.warnData(w, view, v, ns, name)
	warnStopped(w, v, ns, name)
	return s.answerSet(w, r, v, res, ns, name)
}

// answerSet responds with the set as it is in the View after a write.
func (s *Server) answerSet(w http.ResponseWriter, r *http.Request, v *state.View, res state.Result, ns, name string) error {
	o, _ := oneSet(s.readingOf(v), ns, name) // has no value if the set no longer exists
	if old := s.opts.Store.View().Set(ns, name); old != nil && flag(r, "dryRun") {
		o.value = withVersion(o.value, old.Meta.ResourceVersion)
	}
	return answer(w, res, o.value)
}

// checkScaled tries the set's templates and names with another number of replicas.
func checkScaled(v *state.View, set *state.Set, replicas int) error {
	rev := v.Revision(set.Meta.Namespace, set.Meta.Name, set.Revision)
	if rev == nil || set.Deleting {
		return nil // Apply decides
	}
	scaled := set.Spec
	scaled.Replicas = &replicas
	details := definitionErrors(v, set, scaled, rev)
	if len(details) == 0 {
		return nil
	}
	e := spec.Errorf(spec.CodeInvalid, "cannot scale statefulset %s to %d: %s", set.Meta.Name, replicas, strings.Join(details, "; "))
	e.Details = details
	return e
}

// definitionErrors lists what would be wrong with a stored set if it had this definition and revision.
func definitionErrors(v *state.View, set *state.Set, definition spec.StatefulSetSpec, rev *state.Revision) (details []string) {
	in := spec.StatefulSet{APIVersion: spec.APIVersion, Kind: spec.KindStatefulSet, Metadata: set.Meta, Spec: definition}
	problems := spec.Errors(spec.Validate(&in))
	if len(problems) == 0 {
		problems = spec.Errors(template.CheckSet(set.Meta.Namespace, set.Meta.Name, in.Spec, rev.Template, v.Cluster.Zone))
	}
	for _, p := range problems {
		details = append(details, p.String())
	}
	return details
}

func (s *Server) deleteSet(w http.ResponseWriter, r *http.Request) error {
	v, err := ifVersion(r)
	if err != nil {
		return err
	}

	ns := r.PathValue("ns")
	name := r.PathValue("name")
	before := s.opts.Store.View()
	cmd := &state.DeleteSet{Namespace: ns, Name: name, IfVersion: v, Retention: keepDefinition(before, spec.KindStatefulSet, ns, name)}
	after, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}

	warnFrozen(w, after, cmd)
	s.warnData(w, before, after, ns, name)
	warn(w, explain.KeptSnapshotsWarnings(after, ns, name)...)
	if set := after.Set(ns, name); set == nil || set.Deletion != nil {
		s.noteUndelete(w, "sts", ns, name)
	}
	return answer(w, res, nil)
}

func (s *Server) restartSet(w http.ResponseWriter, r *http.Request) error {
	var in api.RestartRequest
	if err := decodeOptional(r, &in); err != nil {
		return err
	}
	if err := s.refuseIfMatch(r); err != nil {
		return err
	}
	return s.restart(w, r, &state.Restart{
		Namespace: r.PathValue("ns"),
		Set:       r.PathValue("name"),
		Ordinals:  in.Ordinals,
		Reform:    len(in.Ordinals) == 0 && s.opts.Store.View().Supports(state.Reforming),
	})
}

// restart proposes a restart, and warns if it has to wait.
func (s *Server) restart(w http.ResponseWriter, r *http.Request, cmd *state.Restart) error {
	if err := s.refuseOldVersions(r, s.opts.Store.View(), cmd); err != nil {
		return err
	}
	v, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}
	warnFrozen(w, v, cmd)
	warnStopped(w, v, cmd.Namespace, cmd.Set)
	if set := v.Set(cmd.Namespace, cmd.Set); set != nil {
		warnPaused(w, v, set)
		warn(w, explain.StopWarnings(v, set)...)
	}
	return answer(w, res, nil)
}

// refuseIfMatch refuses If-Match where the command cannot carry it: a version
// that is not compared in the log would only seem to be safe.
func (s *Server) refuseIfMatch(r *http.Request) error {
	v, err := ifVersion(r)
	if err == nil && v != 0 {
		return spec.Errorf(spec.CodeInvalid, "this operation does not support a version condition (If-Match or --if-version)")
	}
	return err
}

// memberInPath finds the set and ordinal of the member in the path.
func memberInPath(r *http.Request) (set string, ordinal int, err error) {
	name := r.PathValue("name")
	set, ordinal, ok := spec.SplitMember(name)
	if !ok {
		return "", 0, noMember(r)
	}
	return set, ordinal, nil
}

func (s *Server) deleteMember(w http.ResponseWriter, r *http.Request) error {
	set, ordinal, err := memberInPath(r)
	if err != nil {
		return err
	}
	if err := s.refuseIfMatch(r); err != nil {
		return err
	}

	v, ns := s.opts.Store.View(), r.PathValue("ns")
	warn(w, explain.StopWarnings(v, v.Set(ns, set))...)
	s.warnForced(w, v, ns, set, func(m *state.Member) bool { return m.Ordinal == ordinal })
	return s.proposeAndAnswer(w, r, &state.DeleteMember{Namespace: ns, Set: set, Ordinal: ordinal})
}

func (s *Server) restartMember(w http.ResponseWriter, r *http.Request) error {
	set, ordinal, err := memberInPath(r)
	if err != nil {
		return err
	}
	if err := s.refuseIfMatch(r); err != nil {
		return err
	}
	ns := r.PathValue("ns")
	if s.opts.Store.View().Member(ns, set, ordinal) == nil {
		return noMember(r)
	}
	return s.restart(w, r, &state.Restart{Namespace: ns, Set: set, Ordinals: []int{ordinal}})
}

func (s *Server) confirmMembers(w http.ResponseWriter, r *http.Request) error {
	if err := s.refuseIfMatch(r); err != nil {
		return err
	}
	return s.proposeAndAnswer(w, r, &state.ConfirmMembers{Namespace: r.PathValue("ns"), Name: r.PathValue("name")})
}

// previewSet responds with what applying a definition would cause.
func (s *Server) previewSet(w http.ResponseWriter, r *http.Request) error {
	var in api.PreviewRequest
	checker, err := decodeDefinitions(r, &in)
	if err != nil {
		return err
	}
	if in.StatefulSet == nil {
		return spec.Errorf(spec.CodeInvalid, "cannot plan: the request has no statefulSet field")
	}
	if err := checkName(r, &in.StatefulSet.Metadata); err != nil {
		return err
	}
	version, err := condition(r)
	if err != nil {
		return err
	}
	r = asDryRun(r)

	p := newPut(client.ApplyItem{StatefulSet: in.StatefulSet, IfVersion: version}, checker)
	p.mayOverwrite = fromEarlierClient(r)
	s.settleAll(r, []*put{p})
	v, err := s.viewWith(r, in.Namespace)
	if err != nil {
		return err
	}
	cmd, err := s.checkSet(w, r, v, p, withPrograms(v, r.PathValue("ns"), in.Programs))
	if err != nil {
		return err
	}
	if err := p.refuseDroppedFields(r, v, cmd); err != nil {
		return err
	}

	e, err := s.entry(r, cmd)
	if err != nil {
		return err
	}
	if err := policy.Admit(v, &e, authorOf(r)); err != nil {
		return err
	}
	p.entry = e
	if err := p.guard(v, v); err != nil {
		return err
	}
	warn(w, p.head.Values(api.HeaderWarning)...)

	out, perr := preview.Set(v, e, cmd)
	if perr != nil {
		return perr
	}

	after, _ := v.Apply(v.Index+1, e)
	if out.Risks, err = s.risksOf(v, after, cmd); err != nil {
		return err
	}
	s.warnData(w, v, after, cmd.Namespace, cmd.Name)
	warn(w, explain.PlacementWarnings(after, cmd.Namespace, cmd.Name)...)
	warn(w, preview.RepairWarnings(v, after, cmd.Namespace, cmd.Name)...)
	warn(w, preview.NodeLossWarnings(v, after, cmd.Namespace, cmd.Name)...)
	warn(w, preview.IgnoredKeysOfSet(after, cmd.Namespace, cmd.Name)...)
	warn(w, s.endpointWarnings(after, after.Set(cmd.Namespace, cmd.Name), "")...)
	warnStopped(w, after, cmd.Namespace, cmd.Name)
	out.Warnings = append(out.Warnings, w.Header().Values(api.HeaderWarning)...)
	return writeJSON(w, http.StatusOK, out)
}

// asDryRun marks a request that changes nothing as a dry run.
func asDryRun(r *http.Request) *http.Request {
	q := r.URL.Query()
	q.Set("dryRun", "1")
	r = r.Clone(r.Context())
	r.URL.RawQuery = q.Encode()
	return r
}

// withPrograms finds Programs among those given first, then among those stored.
func withPrograms(v *state.View, ns string, given []*spec.Program) func(string) *spec.ProgramSpec {
	stored := resolve.StoredPrograms(v, ns)
	return func(name string) *spec.ProgramSpec {
		for _, p := range given {
			if p != nil && p.Metadata.Name == name {
				return &p.Spec
			}
		}
		return stored(name)
	}
}

// warnData warns about the effects of a change on a set's directories and peer lists.
func (s *Server) warnData(w warningSink, before, after *state.View, ns, set string) {
	warn(w, preview.SizeWarnings(before, after, ns, set)...)
	warn(w, preview.SkippedLeaveWarnings(before, after, ns, set)...)
	warn(w, explain.StopWarnings(after, after.Set(ns, set))...)
	warn(w, preview.ClassWarnings(after, ns, set)...)
	warn(w, preview.DataWarnings(before, after, ns, set, s.opts.Now().Add(s.opts.TrashKeep))...)
}
