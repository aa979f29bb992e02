package spec

import (
	"cmp"
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"slices"
	"strings"

	"supd/supervisor/sys/xslices"
)

// Template is everything needed to start a member, with Programs already merged in. The log stores it with its revision,
// so a later change to a Program never affects running members.
type Template struct {
	Init      []InitStep   `json:"init,omitempty"`
	Processes []Process    `json:"processes"`
	Scratch   []ScratchDir `json:"scratch,omitempty"`
	// VolumeMounts are mount paths by volume name.
	VolumeMounts map[string]string `json:"volumeMounts,omitempty"`
	Resolve      string            `json:"resolve,omitempty"`
	// Pool is set for network mode Pool.
	Pool bool `json:"pool,omitempty"`
	// Isolated is set if the definition specifies isolation Private.
	Isolated bool `json:"isolated,omitempty"`
	// SystemdDefaults is as in the definition.
	SystemdDefaults bool `json:"systemdDefaults,omitempty"`
	// Shape is omitted as long as it equals the shape that the set was created with.
	Shape *Shape `json:"shape,omitempty"`
	// Artifacts are part of the revision, so that a rollback restores the previous program.
	Artifacts []Artifact `json:"artifacts,omitempty"`
	// Archive is hashed without its schedule and limits, because changing them needs no restart.
	Archive *ArchiveSpec `json:"archive,omitempty"`
	Restore *RestoreSpec `json:"restore,omitempty"`
	// TLS lacks the certificates' names, because changing them needs no restart.
	TLS TLSMode `json:"tls,omitempty"`
	// Images describes the images that processes and init steps run in. It is not hashed, because they name the digests.
	Images []Image `json:"images,omitempty"`
	// Configuration is not hashed, because a running server loads it.
	Configuration *Configuration `json:"configuration,omitempty"`
}

// setField carries a field of a set's definition into its revisions, and back when a rollout is undone.
type setField struct {
	label   string // names the field in a list of changes
	save    func(*Template, *StatefulSetSpec)
	restore func(*Template, *StatefulSetSpec)
}

// setFields has an entry for each set-level field of Template, by JSON name. A new field of Template must be omitempty
// and stay zero for definitions that do not use it. Otherwise an upgrade would change every revision's hash.
var setFields = map[string]setField{
	"resolve": {
		label:   "network.resolve",
		save:    func(t *Template, s *StatefulSetSpec) { t.Resolve = s.Network.Resolve },
		restore: func(t *Template, s *StatefulSetSpec) { s.Network.Resolve = cmp.Or(t.Resolve, s.Network.Resolve) },
	},
	"pool": {
		label: "network.mode",
		save:  func(t *Template, s *StatefulSetSpec) { t.Pool = s.Network.Mode == NetworkPool },
		restore: func(t *Template, s *StatefulSetSpec) {
			restoreChoice(&s.Network.Mode, t.Pool, NetworkPool, NetworkNode)
		},
	},
	"isolated": {
		label:   "isolation",
		save:    func(t *Template, s *StatefulSetSpec) { t.Isolated = s.Isolation == IsolationPrivate },
		restore: func(t *Template, s *StatefulSetSpec) { restoreChoice(&s.Isolation, t.Isolated, IsolationPrivate, "") },
	},
	"systemdDefaults": {
		label:   "systemdDefaults",
		save:    func(t *Template, s *StatefulSetSpec) { t.SystemdDefaults = s.SystemdDefaults },
		restore: func(t *Template, s *StatefulSetSpec) { s.SystemdDefaults = t.SystemdDefaults },
	},
	"archive": {
		label:   "archive",
		save:    func(t *Template, s *StatefulSetSpec) { t.Archive = cloneArchive(s.Archive) },
		restore: func(t *Template, s *StatefulSetSpec) { s.Archive = cloneArchive(t.Archive) },
	},
	"restore": {
		label:   "restore",
		save:    func(t *Template, s *StatefulSetSpec) { t.Restore = clonePtr(s.Restore) },
		restore: func(t *Template, s *StatefulSetSpec) { s.Restore = clonePtr(t.Restore) },
	},
	"artifacts": {
		label:   "artifacts",
		save:    func(t *Template, s *StatefulSetSpec) { t.Artifacts = slices.Clone(s.Artifacts) },
		restore: func(t *Template, s *StatefulSetSpec) { s.Artifacts = slices.Clone(t.Artifacts) },
	},
	"images": {
		label:   "images",
		save:    func(*Template, *StatefulSetSpec) {}, // ResolvePulled sets the field
		restore: restoreImageMode,
	},
	"tls": {
		label:   "tls",
		save:    func(t *Template, s *StatefulSetSpec) { t.TLS = s.TLS.Mode() },
		restore: restoreTLS,
	},
	"configuration": {
		label:   "database configuration",
		save:    func(t *Template, s *StatefulSetSpec) { t.Configuration = s.Configuration() },
		restore: func(t *Template, s *StatefulSetSpec) { s.setConfiguration(t.Configuration) },
	},
	"volumeMounts": {
		label: "mount paths of volumes",
		save: func(t *Template, s *StatefulSetSpec) {
			for _, v := range s.Volumes {
				if v.MountPath != "" {
					if t.VolumeMounts == nil {
						t.VolumeMounts = map[string]string{}
					}
					t.VolumeMounts[v.Name] = v.MountPath
				}
			}
		},
		restore: func(t *Template, s *StatefulSetSpec) {
			for i, v := range s.Volumes {
				s.Volumes[i].MountPath = t.VolumeMounts[v.Name]
			}
		},
	},
}

// restoreChoice sets a field to value if the revision had chosen it, and otherwise replaces that value with fallback.
func restoreChoice(field *string, chosen bool, value, fallback string) {
	if chosen {
		*field = value
	} else if *field == value {
		*field = fallback
	}
}

// RestoreFields writes the template's set-level fields back into a definition that already has the template's volumes.
func (t Template) RestoreFields(s *StatefulSetSpec) {
	for _, f := range setFields {
		f.restore(&t, s)
	}
	t.restoreFailover(s)
}

// Hash identifies the template with ten characters, which change whenever members must be restarted to apply it. Probes,
// hooks, backups, and stop and restart settings take effect without a restart, so they are not hashed. The contents of all files
// are hashed, because adding an onReload hook must not change the result. ReloadFrom allows for that hook.
func (t Template) Hash() string { return shortHash(mustMarshal(t.restartFields()), hashLength) }

func shortHash(b []byte, length int) string {
	sum := sha256.Sum256(b)
	return strings.ToLower(base32.HexEncoding.EncodeToString(sum[:])[:length])
}

// mustMarshal encodes a template or a part of one, which cannot fail.
func mustMarshal(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic("spec: cannot marshal template: " + err.Error())
	}
	return b
}

// ProbesHash hashes the startup, readiness and liveness probes to five characters. They extend a revision's name if the
// set has another revision that differs only in those probes.
func (t Template) ProbesHash() string {
	type hashedProbes struct{ Startup, Readiness, Liveness *Probe }
	all := map[string]hashedProbes{}
	for _, p := range t.Processes {
		all[p.Name] = hashedProbes{p.Startup, p.Readiness, p.Liveness}
	}
	return shortHash(mustMarshal(all), 5)
}

// Notified summarises the sd_notify setup that processes get at their start: which have a socket, and how often they
// must ping. A probe that changes either needs a restart.
func (t Template) Notified() string {
	out := ""
	for _, p := range t.Processes {
		if slices.ContainsFunc([]*Probe{p.Startup, p.Readiness, p.Liveness}, func(x *Probe) bool { return x != nil && x.Notify }) {
			out += " " + p.Name
		}
		if p.Liveness != nil && p.Liveness.Notify && p.Liveness.Period != nil {
			out += "=" + p.Liveness.Period.String()
		}
	}
	return out
}

// NotifiedHash replaces Hash for a template that has the same Hash as another but differs in Notified.
func (t Template) NotifiedHash() string { return shortHash([]byte(t.Hash()+t.Notified()), hashLength) }

// hashLength is the length of a Hash.
const hashLength = 10

// SameStart reports whether revisions of these names differ in nothing that needs a restart.
func SameStart(a, b string) bool { return StartOf(a) == StartOf(b) }

// OtherProbes reports whether a revision's name marks it as differing from another revision only in its probes, or in what
// a reload delivers.
func OtherProbes(revision string) bool { return len(revision) > hashLength }

// Shape holds the settings outside the template proper whose change requires a restart.
type Shape struct {
	Service string       `json:"service"`
	Volumes []VolumeSpec `json:"volumes"`
}

// Same reports whether the two shapes agree in everything that requires a restart: the service and the volume names.
func (s Shape) Same(other Shape) bool {
	return s.Service == other.Service && slices.Equal(s.volumeNames(), other.volumeNames())
}

func (s Shape) volumeNames() []string {
	names := xslices.Map(s.Volumes, func(v VolumeSpec) string { return v.Name })
	slices.Sort(names)
	return names
}
