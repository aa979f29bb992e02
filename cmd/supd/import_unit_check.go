package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/client"
	"supd/supervisor/node/identity"
	"supd/supervisor/node/takeover"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/volumes"
)

// checkImport makes all checks that are possible while the service runs, and fills in the record.
func (m *unitMove) checkImport(ctx context.Context) (err error) {
	if err := checkRetention(m.set); err != nil {
		return err
	}
	if m.Replaces, err = m.isVacant(ctx); err != nil {
		return err
	}
	if m.IsResident, err = m.isResident(ctx); err != nil {
		return err
	}

	checks := []func(context.Context) error{
		m.checkMembers, m.checkNoOtherMove, m.checkVolumeNames, m.checkUnit, m.CheckOrder,
		m.checkAccounts, m.checkSecrets, m.checkPlan, m.checkPin, m.checkDirs,
	}
	if m.IsResident { // the member and its data stay as they are
		m.Replaces, m.Offered = true, true
		checks = []func(context.Context) error{m.checkUnit, m.CheckOrder, m.findResidentDirs}
	}
	for _, check := range checks {
		if err := check(ctx); err != nil {
			return err
		}
	}
	return nil
}

// checkResumption checks the other members again if the interrupted import has left the unit running.
func (m *unitMove) checkResumption(ctx context.Context) error {
	if state, err := activeState(ctx, m.Service()); err != nil || state != "active" || m.Offered {
		return err
	}
	return m.checkMembers(ctx)
}

func checkRetention(set *spec.StatefulSet) error {
	if r := set.Spec.VolumeRetention; r.WhenScaled == spec.Delete || r.WhenDeleted == spec.Delete {
		return errors.New("the set deletes the volumes of removed members, so the data could not return to systemd. Remove volume_retention from the definition")
	}
	return nil
}

// checkMembers refuses to stop this host's server while another one is down, or about to restart.
func (m *unitMove) checkMembers(ctx context.Context) error {
	if m.flags.member == "" {
		return nil
	}
	next := nextOrdinal(m.set)
	if m.Ordinal != next && !m.Replaces {
		return fmt.Errorf("members are added in order, and the set's next one is %s. Specify that name with --member. "+
			"To replace the host of %s, first abandon that member's volumes", spec.MemberName(m.Set, next), m.Member())
	}

	usable, err := m.volumesByOrdinal(ctx)
	if err != nil {
		return err
	}
	for ordinal := firstOrdinal(m.set); ordinal < next; ordinal++ {
		// The server of a member without volumes is under systemd, if it runs at all.
		if ordinal == m.Ordinal || (m.Replaces && len(usable[ordinal]) == 0) {
			continue
		}

		name := spec.MemberName(m.Set, ordinal)
		switch member, err := lookUp[spec.Member](ctx, m, client.Members, name); {
		case err != nil:
			return err
		case member == nil || !member.Status.Healthy || !member.Status.Available:
			return fmt.Errorf("member %s is not healthy or has only just started, so stopping this server could cost the quorum. To see why, run: %s",
				name, m.supctl("explain "+name))
		case member.Spec.Node == m.node:
			return fmt.Errorf("this node already runs member %s. Run the command on the next host", name)
		}
	}
	return nil
}

// volumesByOrdinal returns the volumes that the set's members use or could use.
func (m *unitMove) volumesByOrdinal(ctx context.Context) (map[int][]spec.Volume, error) {
	all, err := listAll[spec.Volume](ctx, m, client.Volumes)
	usable := map[int][]spec.Volume{}
	for _, v := range all {
		isUnused := slices.Contains([]string{spec.VolumeReleasing, spec.VolumeAbandoned, spec.VolumeSnapshot}, v.Status.Phase)
		if v.Spec.Set == m.Set && !isUnused {
			usable[v.Spec.Ordinal] = append(usable[v.Spec.Ordinal], v)
		}
	}
	return usable, err
}

// isVacant reports whether the stored set wants the member, which has no volumes yet, or whose volumes were abandoned.
func (m *unitMove) isVacant(ctx context.Context) (bool, error) {
	if m.flags.member == "" || !m.isWanted() || len(m.set.Spec.Volumes) == 0 {
		return false, nil
	}
	usable, err := m.volumesByOrdinal(ctx)
	return len(usable[m.Ordinal]) == 0, err
}

func (m *unitMove) checkVolumeNames(ctx context.Context) error {
	usable, err := m.volumesByOrdinal(ctx)
	taken := xslices.Map(usable[m.Ordinal], func(v spec.Volume) string { return m.supctl("volume release " + v.Metadata.Name) })
	if len(taken) > 0 {
		return fmt.Errorf("member %s already has volumes. Use another name for the set. If you no longer need that data, run: %s", m.Member(), strings.Join(taken, " && "))
	}
	return err
}

func (m *unitMove) template() spec.Template {
	return spec.Template{Init: m.set.Spec.Init, Processes: m.set.Spec.Processes}
}

func (m *unitMove) checkAccounts(ctx context.Context) error {
	for _, e := range m.template().Execs() {
		for database, names := range map[string][]string{"passwd": {e.User}, "group": append([]string{e.Group}, e.SupplementaryGroups...)} {
			for _, name := range names {
				if _, err := strconv.Atoi(name); err == nil || name == "" {
					continue
				}
				if execCommand(ctx, "getent", database, name) != nil {
					return fmt.Errorf("this host's %s database has no entry %s. Create it, or correct the definition", database, name)
				}
			}
		}
	}
	return nil
}

func (m *unitMove) checkSecrets(ctx context.Context) error {
	for _, source := range m.template().SecretSources() {
		_, err := os.Stat(source.NodePath(m.Namespace))
		if err == nil || source.Optional {
			continue
		}
		ref, mayBeStored := source.Ref(m.Namespace)
		if !mayBeStored {
			return fmt.Errorf("the definition needs a file on this host: %w", err)
		}

		secret, err := lookUp[spec.Secret](ctx, m, client.Secrets, ref.Name)
		if err != nil {
			return err
		}
		if secret == nil || !slices.ContainsFunc(secret.Spec.Keys, func(k spec.SecretKey) bool { return ref.Key == "" || k.Name == ref.Key }) {
			return fmt.Errorf("the definition needs the secret %s. Create it with supctl secret create", ref)
		}
	}
	return nil
}

// setBelow returns a copy of the definition with only the members below an ordinal.
func (m *unitMove) setBelow(ordinal int) *spec.StatefulSet {
	next := *m.set
	next.Spec = next.Spec.Clone()
	next.Spec.Replicas = new(ordinal - firstOrdinal(m.set))
	return &next
}

// setAdmitting returns the set with its new member, changed to treat the node as if it had its label. A preview cannot take that
// label instead, because a leader of 0.7.0 refuses a request with an unknown field.
func (m *unitMove) setAdmitting(node *spec.Node) *spec.StatefulSet {
	next := m.setBelow(m.Ordinal + 1)
	oldPaths := xslices.Map(next.Spec.Volumes, func(v spec.VolumeSpec) string { return v.MountPath })
	next.Metadata.Annotations = map[string]string{}
	maps.Copy(next.Metadata.Annotations, m.set.Metadata.Annotations)
	next.Metadata.Annotations[spec.AnnotationUnreadPaths] = strings.Join(oldPaths, ",")
	if placement := &next.Spec.Placement; len(placement.NodeAffinity) > 0 && placement.AffinityAllows(map[string]string{m.label(): ""}) {
		byName := spec.LabelRule{Key: spec.LabelHostname, Operator: "In", Values: []string{node.Spec.Labels[spec.LabelHostname]}}
		placement.NodeAffinity = append(placement.NodeAffinity, spec.NodeTerm{Match: []spec.LabelRule{byName}})
	}
	return next
}

// checkPlan has the cluster validate the set with its new member, and predict what would follow.
func (m *unitMove) checkPlan(ctx context.Context) error {
	node, _, err := client.Get[spec.Node](ctx, m.api, client.Nodes, "", m.node, client.ReadOptions{Consistent: true})
	if err != nil {
		return err
	}
	if node.Spec.Cordoned || node.Status.State != spec.NodeReady {
		return fmt.Errorf("node %s is cordoned or not ready. For details, run: supctl describe node/%[1]s", m.node)
	}
	if m.Replaces { // the set does not change
		return nil
	}

	next := m.setAdmitting(node)
	plan, err := m.api.Preview(ctx, client.PreviewRequest{StatefulSet: next}, client.WriteOptions{})
	if err != nil {
		return err
	}

	startsHere := slices.ContainsFunc(plan.Steps, func(s client.Step) bool { return s.Subject == m.Member() && s.Node == m.node })
	followsVolumes := len(next.Spec.Volumes) > 0 && next.Spec.Placement.AffinityAllows(node.Spec.Labels)
	switch {
	case len(plan.Waits) > 0:
		return fmt.Errorf("the member could not start: %s", plan.Waits[0].Sentence())
	case len(plan.Restarts) > 0:
		return fmt.Errorf("member %s is about to restart. To wait for that, run: %s", plan.Restarts[0], m.supctl("rollout status "+m.Set))
	case !startsHere && !followsVolumes:
		return errors.New("the member would start on another node. Use the placement that supctl convert writes")
	}
	return nil
}

// checkPin refuses a definition that has changed its name or namespace since the conversion, because no further host could join.
func (m *unitMove) checkPin(context.Context) error {
	for _, term := range m.set.Spec.Placement.NodeAffinity {
		for _, rule := range term.Match {
			if strings.Contains(rule.Key, ".supd/") && rule.Key != m.label() {
				return fmt.Errorf("the placement has the label %s of another set. Convert the unit again with --name %s -n %s", rule.Key, m.Set, m.Namespace)
			}
		}
	}
	return nil
}

func (m *unitMove) checkDirs(ctx context.Context) error {
	for _, v := range m.set.Spec.Volumes {
		d, err := takeover.Inspect(v.MountPath)
		if err != nil {
			return fmt.Errorf("volume %s would be empty: %w. Check its mount_path", v.Name, err)
		}
		d.Volume, d.UID = v.Name, identity.Random()
		tried, err := m.tryImport(d)
		if err != nil {
			return err
		}
		m.warnAboutDir(v, tried)
		d.Data = tried.Path
		m.Dirs = append(m.Dirs, d)
	}

	outside, err := m.CheckOpenFiles()
	if err != nil {
		return err
	}
	if len(outside) > 0 {
		fmt.Fprintf(m.stderr, "warning: the service writes to %s, which no volume contains, so snapshots and moves will omit it. Check the paths of --volume\n", outside[0])
	}

	state, err := activeState(ctx, m.Service())
	m.Ran = state != "inactive" && state != "failed"
	return err
}

// warnAboutDir reports the signs that a volume would not hold the service's data, or would not stay on its disk.
func (m *unitMove) warnAboutDir(v spec.VolumeSpec, tried volumes.Imported) {
	if c := tried.Contents; c != nil && c.Files == 0 {
		fmt.Fprintf(m.stderr, "warning: %s has no files. If this host's server keeps its data elsewhere, snapshots and moves will omit it\n", v.MountPath)
	}
	if c := tried.Contents; c != nil && c.LinksOut.Count > 0 {
		fmt.Fprintf(m.stderr, "warning: the link %q in %s has an absolute or outside target. Targets outside the directory are not imported\n", c.LinksOut.First[0], v.MountPath)
	}
	if tried.Class != "" && v.StorageClass == "" {
		fmt.Fprintf(m.stderr, "warning: a move would take %s out of its storage class. Add storage_class = %q to volume %s\n", v.MountPath, tried.Class, v.Name)
	}
}
