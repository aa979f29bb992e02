package spec

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// KindSecret is the kind of a Secret.
const KindSecret = "Secret"

// The limits of one Secret. Its encrypted values must fit into one entry of the log.
const (
	MaxSecretBytes = 512 << 10
	MaxSecretKeys  = 256
)

// Secret is a group of named values that the cluster stores encrypted. The API accepts values and never returns them.
type Secret struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	// Metadata has no labels. Its annotations are not encrypted.
	Metadata Meta `json:"metadata"`
	// Data holds the values by key. It is set only in requests.
	Data map[string][]byte `json:"data,omitempty"`
	// Spec and Status are set only in responses.
	Spec   SecretSpec    `json:"spec,omitzero"`
	Status *SecretStatus `json:"status,omitempty"`
}

// SecretSpec lists the keys of a Secret by name.
type SecretSpec struct {
	Keys []SecretKey `json:"keys"`
}

// SecretKey is one key of a Secret. Version starts at 1, and grows with each change of the value.
type SecretKey struct {
	Name    string `json:"name"`
	Version uint64 `json:"version"`
}

// SecretStatus is computed when read.
type SecretStatus struct {
	// UsedBy names the sets that refer to the Secret in a revision that is in use, and its webhooks as webhook/NAME.
	UsedBy []string `json:"usedBy"`
}

var (
	secretName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,252}$`)
	secretKey  = regexp.MustCompile(`^[A-Za-z0-9._-]{1,253}$`)
)

// CheckSecretName validates the name of a Secret, which is also the name of its directory.
func CheckSecretName(name string) error {
	if !secretName.MatchString(name) {
		return fmt.Errorf("%q is not a valid Secret name (use letters, digits, '-', '_' and '.')", name)
	}
	return nil
}

// IsDataKey reports whether s can be a key of a Secret or a ConfigMap. Keys become file names.
func IsDataKey(s string) bool {
	return secretKey.MatchString(s) && !strings.HasPrefix(s, "..") && s != "."
}

// ValidateSecret returns all problems of a Secret in a request. They quote neither values nor invalid keys, which may
// be misplaced values.
func ValidateSecret(s *Secret) []Problem {
	v := &validator{}
	if s.Metadata.Name != CASecret {
		v.err("metadata.name", CheckSecretName(s.Metadata.Name))
	}
	if len(s.Metadata.Labels) > 0 {
		v.bad("metadata", "a secret cannot have labels")
	}
	if slices.ContainsFunc(slices.Collect(maps.Keys(s.Data)), func(key string) bool { return !IsDataKey(key) }) {
		v.bad("data", "a key is invalid (use letters, digits, '-', '_' and '.', and do not start with '..')")
	}

	size := 0
	for _, value := range s.Data {
		size += len(value)
	}
	switch {
	case len(s.Data) == 0:
		v.bad("data", "at least one key is required")
	case len(s.Data) > MaxSecretKeys:
		v.bad("data", "the secret has %d keys, and the limit is %d", len(s.Data), MaxSecretKeys)
	case size > MaxSecretBytes:
		v.bad("data", "the values total %d bytes, and the limit is %d KiB. Use several secrets, or files on the nodes", size, MaxSecretBytes>>10)
	}
	return v.problems
}

// SecretRef names a key of a Secret in the namespace of a set, or all keys if Key is "".
type SecretRef struct{ Name, Key string }

// String returns "NAME/KEY", or "NAME".
func (r SecretRef) String() string { return path.Join(r.Name, r.Key) }

// NodePath returns the file or directory on a node that takes precedence over the cluster's values.
func (r SecretRef) NodePath(namespace string) string {
	return path.Join(SecretDir(namespace, r.Name), r.Key)
}

// parseSecretRef parses "NAME/KEY".
func parseSecretRef(text string) (SecretRef, error) {
	name, key, _ := strings.Cut(text, "/")
	if CheckSecretName(name) != nil || !IsDataKey(key) { // the text may be a misplaced value
		return SecretRef{}, errors.New("expected NAME/KEY, such as db/password")
	}
	return SecretRef{name, key}, nil
}

// SecretSource is where a variable or a file gets a secret value. At most one of File, Dir and Secret is set.
type SecretSource struct {
	File, Dir, Secret string
	Optional          bool
	// Container marks a variable of a program with an image, which may also use the paths without a namespace.
	Container bool
	// Variable is true for the source of a variable, and false for that of a file.
	Variable bool
}

// SourceOf returns the source of one of the program's variables.
func (e Exec) SourceOf(v EnvVar) SecretSource {
	return SecretSource{
		File: v.FromFile + v.FromEnvFile, Dir: v.FromDir, Secret: v.FromSecret,
		Optional: v.Optional, Container: e.IsContainer(), Variable: true,
	}
}

// Source returns the source of the file.
func (f File) Source() SecretSource {
	return SecretSource{File: f.FromFile, Dir: f.FromDir, Secret: f.FromSecret, Optional: f.Optional}
}

// IsSecret reports whether the value comes from the node or the cluster instead of the definition.
func (v EnvVar) IsSecret() bool {
	return v.FromFile != "" || v.FromDir != "" || v.FromSecret != "" || v.FromEnvFile != ""
}

// IsSecret reports whether the content comes from the node or the cluster instead of the definition.
func (f File) IsSecret() bool { return f.FromFile != "" || f.FromDir != "" || f.FromSecret != "" }

// NodePath returns the file or directory that a node checks first.
func (s SecretSource) NodePath(namespace string) string {
	if ref, err := parseSecretRef(s.Secret); err == nil {
		return ref.NodePath(namespace)
	}
	return s.File + s.Dir
}

// Ref returns the keys in the cluster that can provide the value. Manifests name their Secrets by paths below
// SecretsRoot, so such a path of the set's own namespace refers to the cluster too. Apply depends on the result.
func (s SecretSource) Ref(namespace string) (ref SecretRef, ok bool) {
	at := s.NodePath(namespace)
	if moved := NamespacedSecret(namespace, s.File); moved != "" && s.Container {
		at = moved
	}
	rest, own := strings.CutPrefix(at, SecretDir(namespace, "")+"/")
	if !own {
		return ref, false
	}
	if s.Dir != "" {
		ref.Name = strings.TrimSuffix(rest, "/")
		return ref, CheckSecretName(ref.Name) == nil
	}
	ref, err := parseSecretRef(rest)
	return ref, err == nil
}

// SecretSources returns the sources of all secret variables, files and passwords in the template.
func (t Template) SecretSources() (out []SecretSource) {
	for _, e := range t.Execs() {
		for _, v := range e.Env {
			if v.IsSecret() {
				out = append(out, e.SourceOf(v))
			}
		}
	}
	for _, p := range t.Processes {
		for _, f := range p.Files {
			if f.IsSecret() {
				out = append(out, f.Source())
			}
		}
	}
	return append(out, t.Configuration.PasswordSources()...)
}

// SecretUse is a source that the cluster's secrets can satisfy.
type SecretUse struct {
	SecretRef
	Source SecretSource
}

// SecretUses returns those sources of the template that have a Ref.
func (t Template) SecretUses(namespace string) (out []SecretUse) {
	for _, s := range t.SecretSources() {
		if ref, ok := s.Ref(namespace); ok {
			out = append(out, SecretUse{ref, s})
		}
	}
	return out
}

// fromSecret checks the field of that name. conflict is true if the entry has another source too.
func (v *validator) fromSecret(at, ref string, conflict bool, others string) {
	if ref == "" {
		return
	}
	if conflict {
		v.bad(at+".fromSecret", "fromSecret cannot be combined with %s", others)
	}
	_, err := parseSecretRef(ref)
	v.err(at+".fromSecret", err)
}

func (v *validator) inArgs(at string, e EnvVar) {
	switch {
	case !e.InArgs:
	case !e.IsSecret():
		v.bad(at+".inArgs", "the inArgs field is valid only with fromSecret, fromFile or fromDir. For other variables, use ${env.NAME}")
	default:
		v.warn(at, "this secret is inserted into the program's arguments, where other users of the host can see it in process listings. "+
			"If the program can read a variable or a file, use that instead")
	}
}

// ResemblesManifest reports whether e could be the translation of a manifest's container. The translation has reduced
// each $$ to $, so in such a program a $ before a reference to a secret is ordinary text.
func (e Exec) ResemblesManifest() bool {
	isNative := func(v EnvVar) bool {
		return v.FromSecret != "" || (v.InArgs && !Covers(SecretsRoot, v.FromFile+v.FromDir))
	}
	return e.IsContainer() && !slices.ContainsFunc(e.Env, isNative)
}
