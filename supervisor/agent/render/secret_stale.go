package render

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// maxStaleSecrets bounds the list in a member's report.
const maxStaleSecrets = 8

// StaleSecrets adds the secret files that differ from what the member's processes have to stale, and sorts it by path.
func (rd Renderer) StaleSecrets(
	ctx context.Context, k Keeper, given SecretSources, running map[string]reconcile.ExecID, stale []spec.StaleSecret,
) ([]spec.StaleSecret, error) {
	for _, proc := range rd.Part.Template.Processes {
		if exec, runs := running[proc.Name]; runs && slices.ContainsFunc(proc.Env, spec.EnvVar.IsSecret) {
			vars, err := rd.staleVars(ctx, k, proc, exec, given)
			if err != nil {
				return nil, err
			}
			stale = append(stale, vars...)
		}
		files, err := rd.staleFiles(proc, given)
		if err != nil {
			return nil, err
		}
		stale = append(stale, files...)
	}

	for i, s := range stale { // a reload has replaced a copy that something else uses too
		if ref, isCopy := rd.CopiedSecret(s.Path); isCopy && s.State == spec.SecretChanged {
			stale[i].Path = "secret/" + ref
		}
	}

	slices.SortFunc(stale, func(a, b spec.StaleSecret) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.State, b.State))
	})
	stale = slices.CompactFunc(stale, func(a, b spec.StaleSecret) bool { return a.Path == b.Path })
	if len(stale) > maxStaleSecrets && spec.AnySecretChanged(stale) { // the bound must not hide a real change
		stale = slices.DeleteFunc(stale, func(s spec.StaleSecret) bool { return !s.IsChange() })
	}
	return stale[:min(len(stale), maxStaleSecrets)], nil
}

// staleVars compares the secret variables of a running process. Only the keeper knows their values.
func (rd Renderer) staleVars(ctx context.Context, k Keeper, proc spec.Process, exec reconcile.ExecID, given SecretSources) ([]spec.StaleSecret, error) {
	ctx, cancel := context.WithTimeout(ctx, reconcile.KeeperTimeout)
	defer cancel()
	held, err := k.Secrets(ctx, rd.Part.Key.String(), proc.Name)
	switch {
	case errors.Is(err, keeper.ErrInvalid):
		held = secretsByFileTime(given.Env[processTitle(proc.Name)], exec.Since)
	case err != nil:
		return nil, err
	}
	rd.hideSecretVars(proc.Name, held)

	e := proc.Exec
	e.Env = withOptionalVarDirs(e.Env)
	now, err := secretVars(rd.Part, rd.locateVars(e))
	if err != nil {
		return nil, err
	}

	var stale []spec.StaleSecret
	for _, s := range held {
		switch {
		case s.Missing:
			stale = append(stale, spec.StaleSecret{Path: s.File, State: spec.SecretMissing})
		case s.Trimmed:
			stale = append(stale, spec.StaleSecret{Path: s.File, State: spec.SecretTrimmed})
		case s.Changed:
			stale = append(stale, spec.StaleSecret{Path: s.File, State: spec.SecretChanged})
		}
	}

	// A variable is new if the process was started without it, and its file now exists.
	for _, v := range lastOfEachName(now) {
		has := func(s keeper.SecretStatus) bool { return s.Name == v.Name && s.File == v.FromFile }
		isFromEnvFile := strings.HasPrefix(v.FromFile, rd.EnvFilesDir()+"/") // the caller compares the file itself
		if v.FromFile != "" && !isFromEnvFile && !slices.ContainsFunc(held, has) && !IsMissing(v.FromFile) {
			stale = append(stale, spec.StaleSecret{Path: v.FromFile, State: spec.SecretAdded})
		}
	}
	return stale, nil
}

// lastOfEachName returns the variables that a process gets: a later one replaces an earlier one of the same name.
func lastOfEachName(env spec.Env) map[string]spec.EnvVar {
	out := make(map[string]spec.EnvVar, len(env))
	for _, v := range env {
		out[v.Name] = v
	}
	return out
}

// secretsByFileTime is the fallback for a keeper that is too old to keep secrets. A file that was written after the
// process started counts as changed.
func secretsByFileTime(env spec.Env, started time.Time) []keeper.SecretStatus {
	var out []keeper.SecretStatus
	for _, v := range env {
		if v.FromFile == "" {
			continue
		}
		s := keeper.SecretStatus{Secret: keeper.Secret{SecretEnv: keeper.SecretEnv{Name: v.Name, File: v.FromFile}}}
		st, err := os.Stat(v.FromFile)
		if err == nil && st.Mode().IsRegular() {
			s.Changed = st.ModTime().After(started)
			s.Value, err = readSecretFile(v.FromFile)
		}
		s.Missing = err != nil
		out = append(out, s)
	}
	return out
}

// staleFiles compares the secret files that were copied for a process.
func (rd Renderer) staleFiles(proc spec.Process, given SecretSources) ([]spec.StaleSecret, error) {
	copied, known := given.Files[proc.Name]
	if !known {
		return nil, nil
	}
	now, err := secretFiles(rd.locateFiles(withOptionalFileDirs(proc.Files)))
	if err != nil {
		return nil, err
	}

	var stale []spec.StaleSecret
	for _, f := range copied {
		if st, err := os.Stat(f.FromFile); err == nil && !st.Mode().IsRegular() && !st.IsDir() {
			continue // reading a pipe would block
		}
		switch content, err := readSecretFile(f.FromFile); {
		case err != nil:
			stale = append(stale, spec.StaleSecret{Path: f.FromFile, State: spec.SecretMissing})
		case SumOf(content) != given.Sums[f.FromFile] && !proc.Reloads(f.File):
			stale = append(stale, spec.StaleSecret{Path: f.FromFile, State: spec.SecretChanged})
		default:
			rd.hideSecretFile(f.FromFile, content)
		}
	}

	for _, f := range now {
		if _, had := given.Sums[f.FromFile]; f.FromFile != "" && !had {
			stale = append(stale, spec.StaleSecret{Path: f.FromFile, State: spec.SecretAdded})
		}
	}
	return stale, nil
}
