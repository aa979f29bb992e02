package storage

import (
	"cmp"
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

	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/render"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
)

// A member's other files follow its revision. This file delivers what no revision holds, which is the values of secrets.

// Delivered records the latest reload whose files are in place.
type Delivered struct {
	// Run is reconcile.Part.ReloadRun.
	Run uint64 `json:"run,omitempty"`
	// Sums are the hashes of the secret files that reloads have copied, by their path on the node.
	Sums map[string]string `json:"sums,omitempty"`
}

// beforeReload holds what a reload replaces, so that a failed reload can be undone.
type beforeReload struct {
	// Began is that of the state.Reload.
	Began  uint64                     `json:"began"`
	Sums   map[string]string          `json:"sums,omitempty"`
	Copies map[string]api.SecretValue `json:"copies,omitempty"` // by "NAME/KEY"
	Files  map[string][]byte          `json:"files,omitempty"`  // by File.Place
}

// beforeReloadFile contains secrets. Only supd can read it, and the next start removes it.
func (mb *Member) beforeReloadFile() string {
	return filepath.Join(mb.renderer.Dir(), "before-reload.json")
}

// provideReloadable prepares a start, which gets the current values of everything.
func (mb *Member) provideReloadable() error {
	if err := errors.Join(os.RemoveAll(mb.beforeReloadFile()), mb.provideConfiguration()); err != nil {
		return err
	}

	saved, err := mb.Load()
	if err != nil || saved.Delivered.Run+mb.part.ReloadRun() == 0 { // most members never reload
		return err
	}
	return mb.Save(func(m *SavedState) { m.Delivered = Delivered{Run: mb.part.ReloadRun()} })
}

// deliverReload carries out the reload that the log has ordered, or its undoing, unless that has happened.
func (mb *Member) deliverReload(ctx context.Context, r *render.Rendering) error {
	run := mb.part.ReloadRun()
	if run == 0 {
		return nil
	}
	saved, err := mb.Load()
	if err != nil || saved.Delivered.Run == run {
		return err
	}

	files := slices.DeleteFunc(lastOfEachPlace(r.Files), func(f render.File) bool { return f.From == "" })
	before, err := mb.readBeforeReload()
	if err != nil {
		return err
	}
	hasRecord := before.Began == mb.part.Member.Reload.Began

	sums := map[string]string{}
	maps.Copy(sums, saved.Delivered.Sums)
	switch isUndone := mb.part.Member.Reload.Undone; {
	case isUndone && hasRecord:
		sums, err = before.Sums, mb.restore(before, files)
	case isUndone: // only the revision has changed
	default:
		files = slices.DeleteFunc(files, func(f render.File) bool { return !slices.Contains(mb.part.Member.Reload.Processes, f.Process) })
		if !hasRecord {
			err = mb.recordBeforeReload(files, sums)
		}
		if err == nil {
			err = mb.replaceSecrets(ctx, files, sums)
		}
	}
	if err == nil && mb.part.Member.Reload.Configure {
		err = mb.updateConfiguration(ctx)
	}
	if err != nil {
		return err
	}
	return mb.Save(func(m *SavedState) { m.Delivered = Delivered{Run: run, Sums: sums} })
}

// replaceSecrets gives the files the current values of their secrets.
func (mb *Member) replaceSecrets(ctx context.Context, files []render.File, sums map[string]string) error {
	if err := mb.updateCopies(ctx, mb.copiesAmong(files)); err != nil {
		return err
	}

	for _, f := range files {
		var err error
		if f.Content, err = mb.renderer.ReadSecretFile(f.From); err != nil {
			return failure.Newf(spec.ReasonSecretMissing, "cannot read the secret for file %s of process %s: %v", f.Name, f.Process, err)
		}
		if err := f.Write(); err != nil {
			return render.WriteFailure(f.Name, err)
		}
		sums[f.From] = f.Sum()
	}
	return nil
}

// copiesAmong returns the values of the cluster that the files come from, as "NAME/KEY".
func (mb *Member) copiesAmong(files []render.File) (refs []string) {
	for _, f := range files {
		if ref, isCopy := mb.renderer.CopiedSecret(f.From); isCopy {
			refs = append(refs, ref)
		}
	}
	return refs
}

// passwordRefs returns the passwords that the node has no file of its own for, as "NAME/KEY".
func (mb *Member) passwordRefs() (refs []string) {
	for _, source := range mb.part.Template.Configuration.PasswordSources() {
		if _, onNode := mb.renderer.NodeSecret(source); !onNode {
			refs = append(refs, source.Secret)
		}
	}
	return refs
}

// stampOf returns the stamp of the cluster's value "NAME/KEY", or "" if there is none.
func (mb *Member) stampOf(ref string) string {
	name, key, _ := strings.Cut(ref, "/")
	return mb.clusterStamps(mb.opts.Views.View(), spec.SecretUse{SecretRef: spec.SecretRef{Name: name, Key: key}})[ref]
}

// updateCopies fetches the current values of refs, and leaves the member's other copies as they are.
func (mb *Member) updateCopies(ctx context.Context, refs []string) error {
	have, err := mb.copiedStamps()
	if err != nil {
		return err
	}
	isCurrent := func(ref string) bool { return cmp.Or(mb.stampOf(ref), have[ref]) == have[ref] }
	fresh, err := mb.fetchSecrets(ctx, slices.DeleteFunc(refs, isCurrent))
	if err != nil {
		return err
	}
	return mb.replaceCopies(fresh)
}

func (mb *Member) replaceCopies(values map[string]api.SecretValue) error {
	if len(values) == 0 {
		return nil
	}
	kept, err := mb.copiedStamps()
	if err == nil {
		maps.DeleteFunc(kept, func(ref, _ string) bool { return values[ref].Stamp != "" })
		err = mb.writeSecrets(kept, values)
	}
	if err != nil {
		return fmt.Errorf("cannot store the member's secrets: %w", err)
	}
	return nil
}

// recordBeforeReload saves the files, and the copies that they come from, before a reload replaces any of them.
func (mb *Member) recordBeforeReload(files []render.File, sums map[string]string) error {
	before := beforeReload{Began: mb.part.Member.Reload.Began, Sums: sums, Copies: map[string]api.SecretValue{}, Files: map[string][]byte{}}
	have, err := mb.copiedStamps()
	if err != nil {
		return err
	}
	for _, ref := range mb.copiesAmong(files) {
		value, err := os.ReadFile(filepath.Join(mb.renderer.SecretsDir(), ref))
		if err != nil {
			return err
		}
		before.Copies[ref] = api.SecretValue{Value: value, Stamp: have[ref]}
	}

	for _, f := range files {
		content, err := readMemberFile(f.Base, f.Rel, render.MaxFile)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("cannot keep the previous content of file %s: %w", f.Name, err)
		}
		before.Files[f.Place()] = []byte(content)
	}

	encoded, err := json.Marshal(before)
	if err != nil {
		return err
	}
	return durable.WriteFile(mb.beforeReloadFile(), encoded, 0o600)
}

// readBeforeReload returns the zero value if the member has not reloaded since its start.
func (mb *Member) readBeforeReload() (before beforeReload, err error) {
	encoded, err := os.ReadFile(mb.beforeReloadFile())
	if errors.Is(err, fs.ErrNotExist) {
		return before, nil
	}
	if err == nil {
		err = json.Unmarshal(encoded, &before)
	}
	if err != nil {
		return before, fmt.Errorf("cannot read the member's files from before its reload: %w", err)
	}
	return before, nil
}

// restore reverses replaceSecrets.
func (mb *Member) restore(before beforeReload, files []render.File) error {
	have, err := mb.copiedStamps()
	if err != nil {
		return err
	}
	maps.DeleteFunc(before.Copies, func(ref string, value api.SecretValue) bool { return have[ref] == value.Stamp })
	if err := mb.replaceCopies(before.Copies); err != nil {
		return err
	}

	for _, f := range files {
		var wasReplaced bool
		if f.Content, wasReplaced = before.Files[f.Place()]; !wasReplaced {
			continue
		}
		if err := f.Write(); err != nil {
			return render.WriteFailure(f.Name, err)
		}
	}
	return nil
}

// NewSecrets describes the values that a reload would deliver to a running member.
type NewSecrets struct {
	// Stamp changes with those values, and reveals nothing about them. It is "" if the member has the current ones.
	Stamp string
	// OnNode means that one of them is a file on the node, which someone may still be writing.
	OnNode bool
}

// NewSecrets compares the secrets that the member reloads with the cluster's values and the node's files. A secret that
// has disappeared has no new value.
func (mb *Member) NewSecrets() (NewSecrets, error) {
	if len(mb.part.Template.ReloadedSecrets()) == 0 {
		return NewSecrets{}, nil
	}
	saved, err := mb.Load()
	if err != nil {
		return NewSecrets{}, err
	}
	return mb.newValuesOf(mb.renderer.ReloadedSecretFiles(saved.givenSecrets(mb.part.Member.Epoch)), saved)
}

// newValuesOf is NewSecrets for these files on the node.
func (mb *Member) newValuesOf(paths []string, saved *SavedState) (found NewSecrets, err error) {
	have, err := mb.copiedStamps()
	if err != nil {
		return found, err
	}

	var changes []string
	given := saved.givenSecrets(mb.part.Member.Epoch)
	for _, path := range paths {
		if ref, isCopy := mb.renderer.CopiedSecret(path); isCopy {
			if stamp := mb.stampOf(ref); stamp != "" && stamp != have[ref] {
				changes = append(changes, ref+" "+stamp)
			}
			continue
		}

		info, statErr := os.Stat(path)
		content, readErr := mb.renderer.ReadSecretFile(path)
		if statErr == nil && readErr == nil && render.SumOf(content) != cmp.Or(saved.Delivered.Sums[path], given.Sums[path]) {
			changes, found.OnNode = append(changes, fmt.Sprint(path, " ", info.ModTime().UnixNano())), true
		}
	}

	if len(changes) > 0 {
		found.Stamp = render.SumOf([]byte(strings.Join(changes, "\n")))[:16]
	}
	return found, nil
}
