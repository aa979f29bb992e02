package render

import (
	"slices"

	"supd/supervisor/keeper"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

// permittedMounts repeats supd's directories at the paths that an AppArmor profile lets the program's server open. It adds
// nothing inside a mount of the definition, because that could be the data directory.
func (rd Renderer) permittedMounts(e spec.Exec, mounts []keeper.Mount) (repeated []keeper.Mount) {
	isInTheWay := func(m keeper.Mount) bool { return spec.Covers(m.Target, builtin.PermittedDir) }
	if !builtin.NeedsPermittedDir(e) || slices.ContainsFunc(mounts, isInTheWay) {
		return nil
	}

	for _, m := range mounts {
		if builtin.HasServerFiles(m.Target) {
			m.Target, m.IfPossible = builtin.PermittedPath(m.Target), true
			repeated = append(repeated, m)
		}
	}
	if rd.hasTLSDir() {
		repeated = append(repeated, keeper.Mount{Source: rd.TLSDir(), Target: builtin.PermittedPath(rd.TLSDir()), ReadOnly: true, IfPossible: true})
	}
	return repeated
}
