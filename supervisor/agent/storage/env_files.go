package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"supd/configs/unit"
	"supd/raftstore/state"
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

func readEnvFile(path string) (unit.EnvironmentFile, error) {
	text, err := render.ReadRegularFile(path)
	if err != nil {
		return unit.EnvironmentFile{}, err
	}
	return unit.ParseEnvironmentFile(string(text))
}

// copyEnding follows each value in a copy. The keeper removes one line ending, which must not be the value's own.
const copyEnding = "\r\n"

// copyEnvFile writes one file for each variable. It syncs nothing, because the start after a power cut writes them again.
func copyEnvFile(source, dir string) error {
	file, err := readEnvFile(source)
	if err != nil {
		return err
	}

	if err := render.MakeDir(dir, 0o700); err != nil {
		return err
	}
	for name, value := range file.Values {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(value+copyEnding), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// StaleEnvFiles lists the node's environment files that differ from the copies of the member's processes, and the lines in them
// that set no variable.
func (mb *Member) StaleEnvFiles() (stale []spec.StaleSecret) {
	reportsLines := mb.opts.Views.View().Supports(state.IgnoredLineReports)
	for _, proc := range mb.part.Template.Processes {
		for _, v := range proc.Env {
			if v.FromEnvFile == "" {
				continue
			}
			source := mb.renderer.SecretFile(proc.SourceOf(v))
			file, err := readEnvFile(source)

			// A unit such as MariaDB's passes a value to one start in /run, and then removes the file. A restart would correct nothing.
			if wasForOneStart := v.Optional && errors.Is(err, fs.ErrNotExist) && strings.HasPrefix(source, "/run/"); wasForOneStart {
				continue
			}

			name := source
			if ref, isCopy := mb.renderer.CopiedSecret(source); isCopy {
				name = "secret/" + ref
			}
			if how := compareEnvFile(file, err, mb.renderer.EnvFileCopy(v.FromEnvFile), v.Optional); how != "" {
				stale = append(stale, spec.StaleSecret{Path: name, State: how})
			} else if len(file.Ignored) > 0 && reportsLines {
				stale = append(stale, spec.StaleSecret{Path: fmt.Sprintf("%s:%d", name, file.Ignored[0]), State: spec.SecretIgnored})
			}
		}
	}
	return stale
}

// compareEnvFile returns the state of a StaleSecret for the result of readEnvFile, or "" if the copy in dir has the same variables.
func compareEnvFile(file unit.EnvironmentFile, readErr error, dir string, isOptional bool) string {
	copies, err := os.ReadDir(dir)
	wasMissing := err != nil
	isDispensable := isOptional && errors.Is(readErr, fs.ErrNotExist)
	switch {
	case readErr != nil && !isDispensable:
		return spec.SecretMissing
	case wasMissing && len(file.Values) > 0:
		return spec.SecretAdded
	case len(copies) != len(file.Values):
		return spec.SecretChanged
	}

	for name, value := range file.Values {
		if given, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(given) != value+copyEnding {
			return spec.SecretChanged
		}
	}
	return ""
}
