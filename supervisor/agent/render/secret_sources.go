package render

import (
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/agent/failure"
	"supd/supervisor/spec"
)

// SecretSources records which of the node's secret files a member was started with. Later renderings of the same epoch
// use it instead of reading the node's files, so that a changed or removed file does not affect running processes. It
// holds no secret values.
type SecretSources struct {
	Epoch uint64 `json:"epoch"`
	// Env is the result of secretVars, for each process and init step that has secret variables.
	Env map[string]spec.Env `json:"env,omitempty"`
	// Files are the secret files of each process that has any in its definition.
	Files map[string][]givenFile `json:"files,omitempty"`
	// Sums are the hashes of the files that were copied, by their path on the node.
	Sums map[string]string `json:"sums,omitempty"`
}

func newSecretSources(epoch uint64) SecretSources {
	return SecretSources{Epoch: epoch, Env: map[string]spec.Env{}, Files: map[string][]givenFile{}, Sums: map[string]string{}}
}

// Empty reports whether the start was given no secrets.
func (s SecretSources) Empty() bool { return len(s.Env)+len(s.Files) == 0 }

// ProcessHasSecrets reports whether a process has secret variables or files.
func ProcessHasSecrets(p spec.Process) bool {
	return slices.ContainsFunc(p.Env, spec.EnvVar.IsSecret) || slices.ContainsFunc(p.Files, spec.File.IsSecret)
}

// HasSecrets reports whether any process, init step or login has secrets.
func HasSecrets(t *spec.Template) bool {
	return slices.ContainsFunc(t.Processes, ProcessHasSecrets) || len(t.Configuration.PasswordSources()) > 0 ||
		slices.ContainsFunc(t.Init, func(s spec.InitStep) bool { return slices.ContainsFunc(s.Env, spec.EnvVar.IsSecret) })
}

// processTitle names a process in messages. It is also a stored key of SecretSources.Env, so it must not change.
func processTitle(name string) string { return "process " + name }

// varsOf returns the variables of a process or init step, and notes their sources in r.
func (rd Renderer) varsOf(what string, e spec.Exec, r *Rendering) (env spec.Env, err error) {
	env, known := rd.given.Env[what]
	if !known {
		if rd.running {
			e.Env = withOptionalVarDirs(e.Env)
		}
		if env, err = secretVars(rd.Part, rd.locateVars(e)); err != nil {
			return nil, err
		}
	}
	if slices.ContainsFunc(e.Env, spec.EnvVar.IsSecret) {
		r.Sources.Env[what] = env
	}
	return env, nil
}

// filesOf returns the files of a process, and notes their sources in r.
func (rd Renderer) filesOf(proc spec.Process, r *Rendering) (files []givenFile, err error) {
	switch given, known := rd.given.Files[proc.Name]; {
	case known:
		files = withGivenFiles(proc.Files, given)
	case rd.running:
		files, err = secretFiles(rd.locateFiles(withOptionalFileDirs(proc.Files)))
	default:
		files, err = secretFiles(rd.locateFiles(proc.Files))
	}
	if slices.ContainsFunc(proc.Files, spec.File.IsSecret) {
		r.Sources.Files[proc.Name] = slices.DeleteFunc(slices.Clone(files), func(f givenFile) bool { return f.FromFile == "" })
	}
	return files, err
}

// withGivenFiles is secretFiles with the secret files of an earlier result.
func withGivenFiles(files []spec.File, given []givenFile) []givenFile {
	var out []givenFile
	for i, f := range files {
		id := strconv.Itoa(i)
		if !f.IsSecret() {
			out = append(out, givenFile{f, id})
			continue
		}
		for _, g := range given {
			if g.ID == id || strings.HasPrefix(g.ID, id+".") {
				out = append(out, g)
			}
		}
	}
	return out
}

// withOptionalVarDirs marks secret directories as optional, so that an empty or missing one is not an error.
func withOptionalVarDirs(env spec.Env) spec.Env {
	env = slices.Clone(env)
	for i := range env {
		env[i].Optional = env[i].Optional || env[i].FromDir != ""
	}
	return env
}

// withOptionalFileDirs is withOptionalVarDirs for files.
func withOptionalFileDirs(files []spec.File) []spec.File {
	files = slices.Clone(files)
	for i := range files {
		files[i].Optional = files[i].Optional || files[i].FromDir != ""
	}
	return files
}

// LoadSecretFiles reads the secret files that have to be written, and notes the hash of each in r. written has the
// hashes of the files already written in this epoch, by File.Place. Those are not read again.
func (rd Renderer) LoadSecretFiles(r *Rendering, written map[string]string) error {
	for i := range r.Files {
		f := &r.Files[i]
		if f.From == "" {
			continue
		}
		sum, have := written[f.Place()]
		if have {
			if r.Sources.Sums[f.From] == "" {
				r.Sources.Sums[f.From] = sum
			}
			continue
		}

		var err error
		if f.Content, err = readSecretFile(f.From); err != nil {
			return failure.Newf(spec.ReasonSecretMissing, "cannot read the secret for file %s of process %s: %v", f.Name, f.Process, err)
		}
		r.Sources.Sums[f.From] = f.Sum()
		rd.hideSecretFile(f.From, f.Content)
	}
	return nil
}
