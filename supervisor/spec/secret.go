package spec

import (
	"path"
	"slices"
	"strings"
)

// SecretsRoot is the directory on each node that holds the Secrets of manifests, as NAMESPACE/NAME/KEY. Sets created by
// the first release use NAME/KEY.
const SecretsRoot = "/etc/supd/secrets"

// SecretDir is the directory whose files are the keys of a Secret.
func SecretDir(namespace, name string) string { return path.Join(SecretsRoot, namespace, name) }

// NamespacedSecret returns the current path for a legacy secret path without a namespace, or "" for any other file.
func NamespacedSecret(namespace, file string) string {
	rest, ok := strings.CutPrefix(file, SecretsRoot+"/")
	if !ok || strings.Count(rest, "/") != 1 {
		return ""
	}
	return path.Join(SecretsRoot, namespace, rest)
}

// KeepSecretPaths makes the containers of s use the legacy paths, without a namespace, that the stored definition old uses
// for the same keys. The same manifest then produces the same revision as before, and its members still find their files.
func (s *StatefulSetSpec) KeepSecretPaths(namespace string, old *StatefulSetSpec) {
	was := map[string]string{}
	for _, v := range old.containerVars() {
		if now := NamespacedSecret(namespace, v.FromFile); now != "" {
			was[now] = v.FromFile
		}
	}
	for _, v := range s.containerVars() {
		if file, ok := was[v.FromFile]; ok {
			v.FromFile = file
		}
	}
}

// containerVars returns the variables of the processes and init steps that have an image.
func (s *StatefulSetSpec) containerVars() (vars []*EnvVar) {
	for _, e := range (Template{Init: s.Init, Processes: s.Processes}).Execs() {
		for i := range e.Env {
			if e.IsContainer() {
				vars = append(vars, &e.Env[i])
			}
		}
	}
	return vars
}

// Execs returns the Exec of each process, and then of each init step. They share their slices with t.
func (t Template) Execs() []Exec {
	all := make([]Exec, 0, len(t.Processes)+len(t.Init))
	for _, p := range t.Processes {
		all = append(all, p.Exec)
	}
	for _, s := range t.Init {
		all = append(all, s.Exec)
	}
	return all
}

// KnowsSecret reports whether a program is given a secret: in a variable, in one of files, or in a directory that it
// mounts. Its output must then stay out of messages, which go into the cluster's log.
func (t Template) KnowsSecret(e Exec, files []File) bool {
	mounted := func(f File) bool {
		return f.IsSecret() && slices.ContainsFunc(e.Mounts, func(m Mount) bool {
			return strings.HasPrefix(f.Path, "${volume."+m.Volume+"}") || strings.HasPrefix(f.Path, `${volume["`+m.Volume+`"]}`)
		})
	}
	return slices.ContainsFunc(e.Env, EnvVar.IsSecret) ||
		slices.ContainsFunc(files, File.IsSecret) ||
		slices.ContainsFunc(t.Processes, func(p Process) bool { return slices.ContainsFunc(p.Files, mounted) })
}

// IsVarName reports whether a definition may set a variable of that name.
func IsVarName(name string) bool {
	return envName.MatchString(name) && !strings.HasPrefix(name, "SUP_")
}

// envDir checks an env entry that loads variables from a directory.
func (v *validator) envDir(at string, e EnvVar) {
	v.err(at+".fromDir", checkAbsolute(e.FromDir))
	if e.Name != "" || e.Value != "" || e.FromFile != "" {
		v.bad(at+".fromDir", "fromDir cannot be combined with the name, value or fromFile fields, "+
			"because the files in the directory provide the names and values")
	}
	if e.Prefix != "" && !IsVarName(e.Prefix) {
		v.bad(at+".prefix", "%q is not a valid prefix for environment variable names", e.Prefix)
	}
}

// envFile checks an env entry that loads variables from an environment file.
func (v *validator) envFile(at string, e EnvVar) {
	v.err(at+".fromEnvFile", checkAbsolute(e.FromEnvFile))
	if e != (EnvVar{FromEnvFile: e.FromEnvFile, Optional: e.Optional}) {
		v.bad(at+".fromEnvFile", "fromEnvFile can be combined only with the optional field, because the file provides the names and values")
	}
}

// fileDir checks a files entry that copies a directory.
func (v *validator) fileDir(at string, f File) {
	v.err(at+".fromDir", checkAbsolute(f.FromDir))
	if f.Content != "" || f.FromFile != "" {
		v.bad(at+".fromDir", "fromDir cannot be combined with the content or fromFile fields, because the files in the directory provide the content")
	}
}

func (v *validator) optional(at string, optional bool, source string) {
	if optional && source == "" {
		v.bad(at+".optional", "the optional field is valid only with fromSecret, fromFile or fromDir")
	}
}
