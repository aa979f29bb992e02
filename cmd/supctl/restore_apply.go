package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"supd/configs/definition"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// applyRestore applies the definitions, of which restored has the restore block.
func (a *app) applyRestore(ctx context.Context, c *client.Client, defs []definition.Definition, restored *spec.StatefulSet, f restoreFlags) error {
	meta, action := restored.Metadata, spec.RunRestore
	if f.confirm != "" {
		action = spec.ReplaceData
	}
	volumes, _, err := client.List[spec.Volume](ctx, c, client.Volumes, client.ReadOptions{Namespace: meta.Namespace})
	if err != nil {
		return err
	}
	hadVolumes := slices.ContainsFunc(volumes, func(v spec.Volume) bool {
		return v.Spec.Set == meta.Name && (v.Status.Phase == spec.VolumeBound || v.Status.Phase == spec.VolumeRetained || v.Status.Phase == spec.VolumeFound)
	})

	done, err := a.sendRestore(ctx, c, defs, restored, action)
	if err != nil {
		return err
	}
	if action == spec.ReplaceData && len(done) > 0 {
		a.noteReplacedVolumes(ctx, c, meta, volumes, done[len(done)-1].result.Index)
	}
	sent, found := xslices.Find(done, func(one applied) bool { return one.set != nil && one.meta.Key() == meta.Key() })
	if !f.wait || !found {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	var last *spec.StatefulSet
	err = a.followWrite(ctx, c, sent.set, sent.result, f.timeout, func(now *spec.StatefulSet) (verdict, error) {
		if !sent.set.Spec.Restore.SelectsSameData(now.Spec.Restore) {
			return verdict{}, fmt.Errorf("another command has changed or abandoned the restore of statefulset %s", meta.Name)
		}
		last = now
		return restoreVerdict(now)
	})
	if err != nil {
		return err
	}

	// A Program need not report a result. In new volumes, its restore is still the only source of data.
	if r := last.Status.Restore; r != nil && r.Result != "" {
		a.printf("statefulset/%s restored: %s\n", meta.Name, r.Result)
		return nil
	}
	logs := spec.WithNamespace("supctl logs sts/"+meta.Name+" -c "+spec.InitProcess(spec.RestoreStep), meta.Namespace)
	if hadVolumes || slices.ContainsFunc(last.Spec.Processes[0].Mounts, spec.Mount.MayHoldData) {
		return fmt.Errorf("statefulset %s is ready, but the restore has reported no result. "+
			"A set that finds data restores nothing. To check, run: %s", meta.Name, logs)
	}
	a.printf("statefulset/%s restored. To see where the restore stopped, run: %s\n", meta.Name, logs)
	return nil
}

// noteReplacedVolumes names the volumes that the write at index has set aside. Earlier restores may have left others.
func (a *app) noteReplacedVolumes(ctx context.Context, c *client.Client, set spec.Meta, before []spec.Volume, index uint64) {
	after, _, err := client.List[spec.Volume](ctx, c, client.Volumes, client.ReadOptions{Namespace: set.Namespace, MinIndex: index})
	if err != nil {
		a.notef("warning: the replaced volumes are kept, but supctl cannot list them: %v", err)
		return
	}

	var names []string
	for _, v := range after {
		isKnown := slices.ContainsFunc(before, func(old spec.Volume) bool { return old.Metadata.Name == v.Metadata.Name })
		if v.Spec.Set == set.Name && v.Status.Phase == spec.VolumeAbandoned && !isKnown {
			names = append(names, v.Metadata.Name)
		}
	}
	if len(names) > 0 {
		a.notef("the replaced volumes are kept as Abandoned until you release them. To return to them, run: %s",
			spec.WithNamespace("supctl volume adopt "+strings.Join(names, " "), set.Namespace))
	}
}

// sendRestore writes the definitions, with an action on the restore of s.
func (a *app) sendRestore(
	ctx context.Context, c *client.Client, defs []definition.Definition, s *spec.StatefulSet, action spec.RestoreAction,
) ([]applied, error) {
	defs, err := a.withoutEmptyDatabases(ctx, c, defs, s)
	if err != nil {
		return nil, err
	}

	a.restoreActions = map[*spec.StatefulSet]spec.RestoreAction{s: action}
	done, err := a.send(ctx, c, defs, sendWrite)
	if isOlderLeader := err != nil && strings.Contains(err.Error(), `unknown field "restore"`); isOlderLeader {
		if action == spec.ReplaceData {
			return nil, spec.Errorf(spec.CodeRefused, "this cluster cannot replace the data of a set. Upgrade supd on all nodes first")
		}
		a.restoreActions = nil
		done, err = a.send(ctx, c, defs, sendWrite)
	}

	for _, one := range done {
		a.printf("%s/%s %s\n", one.word, one.meta.Name, one.result.Result)
	}
	return done, err
}

// withoutEmptyDatabases leaves out the sets other than chosen that have an archive, and would be created without its data.
func (a *app) withoutEmptyDatabases(
	ctx context.Context, c *client.Client, defs []definition.Definition, chosen *spec.StatefulSet,
) ([]definition.Definition, error) {
	var kept []definition.Definition
	for _, d := range defs {
		if s, isSet := d.Object.(*spec.StatefulSet); isSet && s != chosen && s.Spec.Archive != nil && s.Spec.Restore == nil {
			ns, name := s.Metadata.Namespace, s.Metadata.Name
			_, _, err := c.GetRaw(ctx, client.StatefulSets, ns, name, client.ReadOptions{})
			if spec.CodeOf(err) == spec.CodeNotFound {
				a.notef("statefulset %s is skipped, because it could start empty. To restore it, repeat this command with its name", name)
				continue
			} else if err != nil {
				return nil, err
			}
		}
		kept = append(kept, d)
	}
	return kept, nil
}

// restoreVerdict follows a new set until it is ready. It does not wait for the retries of a first member that has failed.
func restoreVerdict(s *spec.StatefulSet) (verdict, error) {
	v := setReady(s, s.Metadata.Generation)
	st := s.Status
	if v.done && desiredReplicas(s) == 0 {
		scale := spec.WithNamespace("supctl scale "+s.Metadata.Name+" --replicas 1", s.Metadata.Namespace)
		return verdict{}, errors.New("the set has no member to restore into. To continue the restore, run: " + scale)
	}
	if st == nil || v.done {
		return v, nil
	}

	lacksNodes := slices.ContainsFunc(st.WaitsFor, func(w spec.Wait) bool { return w.Reason == spec.ReasonNoNode })
	isRestored := st.Restore != nil && st.Restore.CompletedAt != nil
	if isRestored && lacksNodes && st.ReadyReplicas == st.Replicas && replicationOf(s).PrimaryReady {
		v.done = true // the detail names the missing member
		return v, nil
	}

	if failure := st.Failure; failure != nil && st.ReadyReplicas == 0 {
		retry := "supd keeps retrying it"
		if isCopy := s.Spec.Archive == nil; isCopy {
			retry = "supd retries it until you run: supctl delete sts " + setArg(s)
		}
		cause := failure.Message
		if strings.HasPrefix(cause, spec.NotEnoughSpace) {
			cause += ". To see how to make room, run: " + spec.WithNamespace("supctl status", s.Metadata.Namespace)
		}
		return verdict{}, errors.New("the restore into " + failure.Member + " failed: " + cause +
			". To correct the restore, run supctl restore again. " + retry)
	}
	if r := st.Restore; r != nil && r.Progress != "" {
		return verdict{note: "restoring", detail: r.Progress}, nil
	}
	return v, nil
}
