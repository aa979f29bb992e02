package main

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"supd/configs/definition"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// secretFlags are the flags that provide the values of a secret.
type secretFlags struct {
	literals, files, envFiles, generated []string
	envFileFormat                        string
}

func (f *secretFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.literals, "from-literal", nil, "key and value, as KEY=VALUE")
	cmd.Flags().StringArrayVar(&f.files, "from-file", nil,
		"file that contains a value, as KEY=FILE, FILE (its name is the key), DIRECTORY (one key for each file), or KEY=- for standard input")
	cmd.Flags().StringArrayVar(&f.envFiles, "from-env-file", nil, "file with one KEY=VALUE on each line")
	cmd.Flags().StringVar(&f.envFileFormat, "env-file-format", "kubectl", "how to read --from-env-file: kubectl keeps quotes and backslashes, and systemd interprets them")
	cmd.Flags().StringArrayVar(&f.generated, "generate", nil, "key that gets a random value of 26 letters and digits")
}

// secretValues collects values by key. Its errors never quote a value.
type secretValues map[string][]byte

func (data secretValues) add(flag, key string, value []byte) error {
	if !spec.IsDataKey(key) {
		return usagef("invalid key for %s: use letters, digits, '-', '_' and '.'", flag)
	}
	if _, twice := data[key]; twice {
		return usagef("key %s is specified more than once", key)
	}
	data[key] = value
	return nil
}

// secretData reads the values that the flags specify.
func (a *app) secretData(f secretFlags) (map[string][]byte, error) {
	defer a.awaitInput()()
	data := secretValues{}
	for _, literal := range f.literals {
		key, value, ok := strings.Cut(literal, "=")
		if !ok {
			return nil, usagef("invalid value for --from-literal: expected KEY=VALUE")
		}
		if err := data.add("--from-literal", key, []byte(value)); err != nil {
			return nil, err
		}
	}
	for _, key := range f.generated {
		if err := data.add("--generate", key, []byte(rand.Text())); err != nil {
			return nil, err
		}
	}
	for _, source := range f.files {
		if err := data.addSource(source, a.stdin); err != nil {
			return nil, err
		}
	}
	for _, path := range f.envFiles {
		if err := a.addEnvFile(data, path, f.envFileFormat); err != nil {
			return nil, err
		}
	}

	for _, key := range slices.Sorted(maps.Keys(data)) {
		if len(spec.VariableValue(data[key])) == 0 {
			a.warnOnce("the value of key " + key + " is empty. Some programs accept all clients if their password is empty")
		}
	}
	return data, nil
}

// addSource adds what one --from-file names.
func (data secretValues) addSource(source string, stdin io.Reader) error {
	key, path, named := strings.Cut(source, "=")
	switch {
	case named && path == "-":
		return data.read(key, "standard input", stdin)
	case named:
		return data.addFile(key, path)
	}

	entries, err := os.ReadDir(source)
	if err != nil {
		return data.addFile(filepath.Base(source), source) // which reports a path that is not a file either
	}
	for _, e := range entries {
		file := filepath.Join(source, e.Name())
		if st, err := os.Stat(file); err == nil && !st.Mode().IsRegular() {
			continue
		}
		if err := data.addFile(e.Name(), file); err != nil {
			return err
		}
	}
	return nil
}

func (data secretValues) addFile(key, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return usagef("cannot read the value for --from-file: %v", err)
	}
	return errors.Join(data.read(key, path, f), f.Close())
}

func (data secretValues) read(key, from string, r io.Reader) error {
	value, err := io.ReadAll(io.LimitReader(r, spec.MaxSecretBytes+1))
	switch {
	case err != nil:
		return usagef("cannot read %s: %v", from, err)
	case len(value) > spec.MaxSecretBytes:
		return usagef("cannot store %s: a secret is limited to %d KiB", from, spec.MaxSecretBytes>>10)
	case len(value) == 0 && from == "standard input": // most likely the command before the pipe has failed
		return usagef("cannot set key %s: standard input is empty", key)
	}
	return data.add("--from-file", key, value)
}

// noteUnusableSecrets records the Secret documents that would be applied if their values were valid.
func (a *app) noteUnusableSecrets(diags []definition.Diagnostic) {
	for _, d := range diags {
		ns, name, unusable := d.UnusableSecret()
		inOtherNamespace := a.namespaceGiven && ns != a.namespace
		if unusable && !inOtherNamespace && spec.CheckLabel(ns) == nil {
			a.unusableSecrets = append(a.unusableSecrets, spec.Meta{Namespace: ns, Name: name})
		}
	}
}

// refuseSkippedUpdates fails if the cluster stores one of the unusable Secrets, which would silently keep its old values.
func (a *app) refuseSkippedUpdates(ctx context.Context, c *client.Client) error {
	for _, m := range a.unusableSecrets {
		_, _, err := client.Get[spec.Secret](ctx, c, client.Secrets, m.Namespace, m.Name, client.ReadOptions{})
		if err == nil {
			return usagef("cannot update secret %s: its Secret document is invalid, so the cluster would keep the old values (%s). "+
				"Correct the document, or remove it from the files", m.Name, a.appliedSoFar())
		}

		e, answered := errors.AsType[*spec.Error](err)
		notOurs := answered && (e.Code == spec.CodeNotFound || e.Reason == spec.ReasonForbidden)
		if !notOurs {
			return err
		}
	}
	return nil
}

// fitSecrets adapts definitions to a cluster with a node that is too old for secrets. It skips Secret documents, as
// earlier versions did, leaves $(VAR) unexpanded where they did, and refuses the fields that such a node would drop.
func (a *app) fitSecrets(ctx context.Context, c *client.Client, defs []definition.Definition) ([]definition.Definition, error) {
	i := slices.IndexFunc(defs, func(d definition.Definition) bool { return isSecret(d) || needsSecretStore(d.Object) })
	if i < 0 {
		return defs, nil
	}
	m, _ := metaPtr(defs[i].Object)
	stores, err := c.StoresSecrets(ctx, m.Namespace)
	if e, ok := errors.AsType[*spec.Error](err); ok && e.Reason == spec.ReasonForbidden { // the user's own request gets the refusal
		return defs, nil
	}
	if stores || err != nil {
		return defs, err
	}

	for _, d := range defs {
		dropped := d.DropAssumedInArgs()
		if needsSecretStore(d.Object) {
			return nil, noSecretStore()
		}
		if dropped {
			a.warn(&d, []string{"$(VAR) in command and args is not expanded from the Secrets in envFrom, because a node is too old. " +
				"The program receives the text unchanged. Upgrade all nodes, then apply the file again"})
		}
		if m, _ := metaPtr(d.Object); isSecret(d) {
			a.warn(&d, []string{"Secret " + m.Name + " is skipped because a node is too old to store secrets. " +
				"Upgrade all nodes, or write each value to a file in " + spec.SecretDir(m.Namespace, m.Name) + " on every node"})
		}
	}
	return slices.DeleteFunc(slices.Clone(defs), isSecret), nil
}

func isSecret(d definition.Definition) bool {
	_, ok := d.Object.(*spec.Secret)
	return ok
}

// needsSecretStore reports whether a definition uses fromSecret or inArgs.
func needsSecretStore(o definition.Object) bool {
	var t spec.Template
	switch o := o.(type) {
	case *spec.StatefulSet:
		t = spec.Template{Init: o.Spec.Init, Processes: o.Spec.Processes}
	case *spec.Program:
		t = spec.Template{Init: o.Spec.Init, Processes: []spec.Process{{Exec: spec.Exec{Env: o.Spec.Env}, Files: o.Spec.Files}}}
	}
	inArgs := func(e spec.Exec) bool {
		return slices.ContainsFunc(e.Env, func(v spec.EnvVar) bool { return v.InArgs })
	}
	return slices.ContainsFunc(t.Execs(), inArgs) || slices.ContainsFunc(t.SecretSources(), func(s spec.SecretSource) bool { return s.Secret != "" })
}
