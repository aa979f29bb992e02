package storage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/render"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/xslices"
)

// FetchSecret returns the values of a secret that this node's members use.
type FetchSecret func(ctx context.Context, namespace, name string) (api.SecretValues, error)

// fetchTimeout bounds the requests for all secrets of one start.
const fetchTimeout = 30 * time.Second

// stamps identifies values of the cluster's secrets (see state.SecretValue.Stamp), by "NAME/KEY".
type stamps map[string]string

// stampsFile records which values a member's copies hold. No secret can have its name.
func (mb *Member) stampsFile() string { return filepath.Join(mb.renderer.SecretsDir(), ".stamps") }

// copiedStamps returns the stamps of the copies that exist.
func (mb *Member) copiedStamps() (stamps, error) {
	have := stamps{}
	b, err := os.ReadFile(mb.stampsFile())
	if errors.Is(err, fs.ErrNotExist) {
		return have, nil
	}
	if err != nil {
		return nil, err
	}
	if json.Unmarshal(b, &have) != nil {
		return stamps{}, nil //nolint:nilerr // the copies are then fetched again
	}
	maps.DeleteFunc(have, func(ref, _ string) bool { return render.IsMissing(filepath.Join(mb.renderer.SecretsDir(), ref)) })
	return have, nil
}

// clusterStamps returns the stamps of the values that the cluster holds for a use.
func (mb *Member) clusterStamps(v *state.View, use spec.SecretUse) stamps {
	out := stamps{}
	for key, value := range v.SecretValues(mb.part.Key.Namespace, use.SecretRef) {
		out[spec.SecretRef{Name: use.Name, Key: key}.String()] = value.Stamp()
	}
	return out
}

// copySecrets makes the member's copies match the cluster's current values, except where the node has its own file. It
// returns the required secrets that exist in neither place.
func (mb *Member) copySecrets(ctx context.Context) (missing []string, err error) {
	v, want := mb.opts.Views.View(), stamps{}
	for _, use := range mb.part.Template.SecretUses(mb.part.Key.Namespace) {
		held := mb.clusterStamps(v, use)
		switch path, onNode := mb.renderer.NodeSecret(use.Source); {
		case onNode && len(held) > 0:
			mb.opts.Logger.Warn("a file on this node takes precedence over the cluster's secret",
				"namespace", mb.part.Key.Namespace, "member", mb.part.Key.Name(), "path", path)
		case len(held) > 0:
			maps.Copy(want, held)
		case !onNode && !use.Source.Optional:
			missing = xslices.AppendNew(missing, use.String())
		}
	}
	if len(want) == 0 {
		return missing, os.RemoveAll(mb.renderer.SecretsDir())
	}

	have, err := mb.copiedStamps()
	if err != nil || maps.Equal(have, want) {
		return missing, err
	}

	// Only the copies that are missing or outdated are fetched.
	maps.DeleteFunc(have, func(ref, stamp string) bool { return want[ref] != stamp })
	fresh, err := mb.fetchSecrets(ctx, xslices.Filter(slices.Sorted(maps.Keys(want)), func(ref string) bool { return have[ref] == "" }))
	if err != nil {
		return nil, err
	}
	if err := mb.writeSecrets(have, fresh); err != nil {
		return nil, fmt.Errorf("cannot store the member's secrets: %w", err)
	}
	return missing, nil
}

// fetchSecrets returns the values of refs, by "NAME/KEY".
func (mb *Member) fetchSecrets(ctx context.Context, refs []string) (map[string]api.SecretValue, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	out, fetched := map[string]api.SecretValue{}, map[string]api.SecretValues{}
	for _, ref := range refs {
		name, key, _ := strings.Cut(ref, "/")
		if fetched[name] == nil {
			var err error
			if fetched[name], err = mb.opts.FetchSecret(ctx, mb.part.Key.Namespace, name); err != nil {
				return nil, failure.Newf(spec.ReasonSecretMissing, "cannot fetch secret %s: %v", name, err)
			}
		}
		value, ok := fetched[name][key]
		if !ok {
			return nil, failure.Newf(spec.ReasonSecretMissing, "cannot fetch secret %s because the secret or the member was changed during the start", ref)
		}
		out[ref] = value
	}
	return out, nil
}

// writeSecrets keeps the copies in kept, adds fresh ones, and removes all others. Wherever it is interrupted, every
// copy that exists has the stamp that stampsFile records for it.
func (mb *Member) writeSecrets(kept stamps, fresh map[string]api.SecretValue) error {
	dir := mb.renderer.SecretsDir()
	if err := render.MakeDir(dir, 0o700); err != nil {
		return err
	}
	files, err := fs.Glob(os.DirFS(dir), "*/*")
	if err != nil {
		return err
	}

	// Outdated copies are removed before the stamps change, and new copies are written afterwards.
	for _, ref := range xslices.Filter(files, func(ref string) bool { return kept[ref] == "" }) {
		path := filepath.Join(dir, ref)
		if err := errors.Join(os.Remove(path), durable.SyncDir(filepath.Dir(path))); err != nil {
			return err
		}
	}

	all := maps.Clone(kept)
	for ref, v := range fresh {
		all[ref] = v.Stamp
	}
	b, err := json.Marshal(all)
	if err != nil {
		return err
	}
	if err := durable.WriteFile(mb.stampsFile(), b, 0o600); err != nil {
		return err
	}

	for ref, v := range fresh {
		path := filepath.Join(dir, ref)
		if err := render.MakeDir(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := durable.WriteFile(path, v.Value, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// provideSecrets is copySecrets for a start, which fails with all missing secrets together.
func (mb *Member) provideSecrets(ctx context.Context) error {
	missing, err := mb.copySecrets(ctx)
	if err != nil {
		return err
	}
	if len(missing) == 0 {
		return mb.provideEnvFiles()
	}
	return failure.Newf(spec.ReasonSecretMissing, "required secrets were not found in the cluster or in %s on this node: %s",
		spec.SecretDir(mb.part.Key.Namespace, ""), strings.Join(missing, ", "))
}

// maxOverrides bounds the list in a member's report.
const maxOverrides = 8

// SecretOverrides lists the first few paths on the node that take precedence over values that the cluster holds.
func (mb *Member) SecretOverrides() (paths []string) {
	v, ns := mb.opts.Views.View(), mb.part.Key.Namespace
	for _, use := range mb.part.Template.SecretUses(ns) {
		if len(v.SecretValues(ns, use.SecretRef)) == 0 {
			continue
		}
		if path, onNode := mb.renderer.NodeSecret(use.Source); onNode && len(paths) < maxOverrides {
			paths = xslices.AppendNew(paths, path)
		}
	}
	return paths
}

// StaleCopies lists the cluster's values that differ from the copies that the member's processes were started with.
func (mb *Member) StaleCopies() (stale []spec.StaleSecret, err error) {
	uses := spec.Template{Processes: mb.part.Template.Processes}.SecretUses(mb.part.Key.Namespace) // init steps have finished
	if len(uses) == 0 {
		return nil, nil
	}

	have, err := mb.copiedStamps()
	if err != nil {
		return nil, err
	}

	v, reloaded := mb.opts.Views.View(), mb.part.Template.ReloadedSecrets()
	note := func(ref, how string) { stale = append(stale, spec.StaleSecret{Path: "secret/" + ref, State: how}) }
	for _, use := range uses {
		if _, onNode := mb.renderer.NodeSecret(use.Source); onNode {
			continue
		}
		now := mb.clusterStamps(v, use)
		isReloaded := slices.Contains(reloaded, use.Source) // StaleSecrets finds the other users of the copy after the reload
		for ref, stamp := range now {
			if was, ok := have[ref]; !ok {
				note(ref, spec.SecretAdded)
			} else if was != stamp && !isReloaded {
				note(ref, spec.SecretChanged)
			}
		}
		for ref := range have {
			switch used := ref == use.String() || strings.HasPrefix(ref, use.String()+"/"); {
			case !used || now[ref] != "":
			case len(now) == 0 && !use.Source.Optional: // only a recovery can remove such a value
				note(ref, spec.SecretMissing)
			default:
				note(ref, spec.SecretChanged)
			}
		}
	}
	return stale, nil
}
