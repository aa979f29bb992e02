package builtin

import (
	"path"
	"slices"
	"sync"
	"time"

	"supd/supervisor/spec"
)

// SaveTimeout is the default stop timeout of a server that saves its data when it stops. It is no field of the Programs, because
// the node also applies it to pulled images, and to the revisions that earlier releases have stored.
const SaveTimeout = time.Hour

// savingPrograms returns the Programs of Redis and Valkey.
var savingPrograms = sync.OnceValue(func() []*BuiltIn { return []*BuiltIn{redis(), valkey()} })

// SavesAtStop reports whether a container runs Redis or Valkey. Those servers write their whole data set after the stop signal,
// and a kill loses every write since the previous snapshot. That holds for the images of all vendors, and for a copy of the
// built-in Program under another name.
func SavesAtStop(e spec.Exec) bool {
	if !e.IsContainer() {
		return false
	}

	return slices.ContainsFunc(savingPrograms(), func(b *BuiltIn) bool {
		isServer := func(word string) bool { return path.Base(word) == b.server.Name }
		namesPackages := func(v spec.EnvVar) bool { return v.Name == "PROGRAM_PACKAGES" && v.Value == b.Packages }

		hasImage := path.Base(spec.Repository(e.Image)) == b.Name()
		hasCommand := slices.ContainsFunc(e.Command, isServer) || slices.ContainsFunc(e.Args, isServer)
		return hasImage || hasCommand || slices.ContainsFunc(e.Env, namesPackages)
	})
}
