package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"supd/configs/unit"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/render"
	"supd/supervisor/spec"
)

// provideEnvFiles replaces the member's copies of the node's environment files.
func (mb *Member) provideEnvFiles() error {
	if err := os.RemoveAll(mb.renderer.EnvFilesDir()); err != nil {
		return err
	}

	for _, e := range mb.part.Template.Execs() {
		for _, v := range e.Env {
			if v.FromEnvFile == "" {
				continue
			}
			err := copyEnvFile(mb.renderer.SecretFile(e.SourceOf(v)), mb.renderer.EnvFileCopy(v.FromEnvFile))
			if isDispensable := v.Optional && errors.Is(err, fs.ErrNotExist); err != nil && !isDispensable {
				return failure.Newf(spec.ReasonSecretMissing, "cannot load the environment file %s: %v", v.FromEnvFile, err)
			}
		}
	}
	return nil
}

// copyEnvFile writes one file for each variable. It syncs nothing, because the start after a power cut writes them again.
func copyEnvFile(source, dir string) error {
	text, err := render.ReadRegularFile(source)
	if err != nil {
		return err
	}
	file, err := unit.ParseEnvironmentFile(string(text))
	if err != nil {
		return err
	}

	if err := render.MakeDir(dir, 0o700); err != nil {
		return err
	}
	for name, value := range file.Values {
		// The keeper removes one line ending, which must not be the value's own.
		if err := os.WriteFile(filepath.Join(dir, name), []byte(value+"\r\n"), 0o600); err != nil {
			return err
		}
	}
	return nil
}
