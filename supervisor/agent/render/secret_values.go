package render

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"supd/supervisor/agent/failure"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// CheckSecretVariables fails if a variable cannot hold its secret. It skips the init steps that may never run again.
func (rd Renderer) CheckSecretVariables(r *Rendering) error {
	var secrets []keeper.SecretEnv
	for _, p := range rd.Part.Template.Processes {
		secrets = append(secrets, r.Starts[p.Name].Secrets...)
	}
	for _, step := range r.Init {
		if !step.Spec.Once {
			secrets = append(secrets, step.Exec.Secrets...)
		}
	}

	for _, secret := range secrets {
		value, err := readStart(secret.File)
		if err != nil {
			continue // an init step may still create the file, and the keeper reports it otherwise
		}
		if err := spec.CheckSecretVariable(secret.Name, value, os.Getpagesize()); err != nil {
			source := strings.TrimPrefix(secret.File, rd.SecretsDir()+"/")
			return failure.Newf(spec.ReasonSecretInvalid, "cannot use secret %s as the variable %s: %v", source, secret.Name, err)
		}
	}
	return nil
}

// NodeValue is the content of one of the node's own secret files.
type NodeValue struct {
	Path    string
	Content []byte
}

// NodeValues reads the node's own files for a use of a secret, by key.
func (rd Renderer) NodeValues(use spec.SecretUse) (map[string]NodeValue, error) {
	path, onNode := rd.NodeSecret(use.Source)
	files := map[string]string{}
	switch {
	case !onNode:
	case use.Key != "":
		files[use.Key] = path
	default:
		keys, err := secretKeys(path, true)
		if err != nil {
			return nil, err
		}
		for _, key := range keys {
			files[key] = filepath.Join(path, key)
		}
	}

	values := map[string]NodeValue{}
	for _, key := range slices.Sorted(maps.Keys(files)) {
		content, err := readStart(files[key])
		if err != nil {
			return nil, err
		}
		values[key] = NodeValue{Path: files[key], Content: content}
	}
	return values, nil
}

// readStart reads a file, or enough of it to show that it is larger than MaxFile.
func readStart(path string) ([]byte, error) {
	if !isFile(path) { // reading a pipe would block
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	in, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(io.LimitReader(in, MaxFile+1))
	return content, errors.Join(err, in.Close())
}
