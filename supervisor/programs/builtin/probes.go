package builtin

import (
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// etcdProbePaths replaces the health endpoints that older etcd packages lack. Like the originals, the first needs a quorum
// and tolerates a full database, and the second needs no quorum.
var etcdProbePaths = map[string]string{"readyz": "/health?exclude=NOSPACE", "livez": "/metrics"}

// WithPortableProbes returns a process whose HTTP probes work with every version of the package, and whether they differ
// from those of p. It does not change p.
func (b *BuiltIn) WithPortableProbes(p spec.Process) (out spec.Process, changed bool) {
	for _, k := range p.Probes() {
		old := *k.At
		if old == nil || old.HTTP == nil || old.Expect != "" {
			continue
		}
		parts := strings.FieldsFunc(old.HTTP.Path, func(r rune) bool { return r == '/' || r == '?' })
		if len(parts) > 0 && b.probePaths[parts[0]] != "" {
			probe, request := *old, *old.HTTP
			probe.HTTP, request.Path = &request, b.probePaths[parts[0]]
			*k.At, changed = &probe, true
		}
	}
	return p, changed
}

// NeedsPortableProbes reports whether WithPortableProbes would change one of the processes that run the Program's image.
func (b *BuiltIn) NeedsPortableProbes(processes ...spec.Process) bool {
	return slices.ContainsFunc(processes, func(p spec.Process) bool {
		_, changed := b.WithPortableProbes(p)
		return changed && b.emulates(p.Exec)
	})
}
