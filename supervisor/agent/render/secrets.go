package render

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/spec"
)

// secretVars expands a program's variables against this node's files. A directory becomes one variable per file, and
// missing optional files are omitted. It reads no values.
func secretVars(p reconcile.Part, e spec.Exec) (spec.Env, error) {
	out := make(spec.Env, 0, len(e.Env))
	add := func(v spec.EnvVar) { // keeps an earlier plain variable, because variables in between may use it
		out = append(slices.DeleteFunc(out, func(o spec.EnvVar) bool { return o.Name == v.Name && o.FromFile != "" }), v)
	}

	for _, v := range e.Env {
		if e.IsContainer() {
			v.FromFile = secretPath(p, v.FromFile, isFile)
		}
		if v.FromDir == "" {
			if !v.Optional || !IsMissing(v.FromFile) {
				add(v)
			}
			continue
		}

		keys, err := secretKeys(v.FromDir, v.Optional)
		if err != nil {
			return nil, err
		}
		for _, key := range keys {
			if spec.IsVarName(v.Prefix + key) { // Kubernetes also skips invalid names
				add(spec.EnvVar{Name: v.Prefix + key, FromFile: filepath.Join(v.FromDir, key), InArgs: v.InArgs})
			}
		}
	}
	return out, nil
}

// secretPath returns where this node has a key of a Kubernetes Secret. The first release kept keys without their
// namespace. Its sets name such paths, and other sets fall back to them unless their namespace has rules.
func secretPath(p reconcile.Part, path string, exists func(string) bool) string {
	if moved := spec.NamespacedSecret(p.Key.Namespace, path); moved != "" && exists(moved) {
		return moved
	}

	key, own := strings.CutPrefix(path, spec.SecretDir(p.Key.Namespace, "")+"/")
	old := filepath.Join(spec.SecretsRoot, key)
	hasOldPath := own && spec.NamespacedSecret(p.Key.Namespace, old) == path
	mayFallBack := hasOldPath && p.Rules == nil
	if mayFallBack && !exists(path) && exists(old) {
		return old
	}
	return path
}

// givenFile is one file of a process. Its ID stays the same when other files on the node are added or removed.
type givenFile struct {
	spec.File
	ID string `json:"id"`
}

// secretFiles is secretVars for files.
func secretFiles(files []spec.File) ([]givenFile, error) {
	var out []givenFile
	for i, f := range files {
		id := strconv.Itoa(i)
		if f.FromDir == "" {
			if !f.Optional || !IsMissing(f.FromFile) {
				out = append(out, givenFile{f, id})
			}
			continue
		}

		keys, err := secretKeys(f.FromDir, f.Optional)
		if err != nil {
			return nil, err
		}
		for _, key := range keys {
			one := spec.File{Path: f.Path + "/" + spec.EscapeTemplate(key), Mode: f.Mode, FromFile: filepath.Join(f.FromDir, key)}
			out = append(out, givenFile{one, id + "." + key})
		}
	}
	return out, nil
}

// secretKeys lists the files in a directory. An empty directory is an error unless it is optional: the operator has yet
// to write the files, and a database initialized without its password would never get one.
func secretKeys(dir string, optional bool) (keys []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		if isFile(filepath.Join(dir, e.Name())) {
			keys = append(keys, e.Name())
		}
	}
	if len(keys) == 0 && !optional {
		return nil, fmt.Errorf("secret directory %s is missing or has no files. Create one file in it for each key", dir)
	}
	return keys, nil
}

func isFile(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.Mode().IsRegular()
}

// IsMissing reports whether path definitely does not exist. Other errors surface when the file is opened.
func IsMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}
