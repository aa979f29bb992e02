package explain

import (
	"maps"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// Images lists the loaded images, and those that sets use, of a namespace or of all namespaces.
func Images(v *state.View, ns string) []api.Image {
	byKey := map[[3]string]*api.Image{}
	entry := func(ns string, im spec.Image) *api.Image {
		key := [3]string{ns, im.Name, im.Digest}
		if byKey[key] == nil {
			byKey[key] = &api.Image{
				Namespace: ns, Name: im.Name, Digest: im.Digest, Size: im.Size, Architectures: im.Architectures, Loaded: im.Loaded,
				Nodes: imageHolders(v, spec.ImageKey(ns, im.Digest)), Sets: []string{},
			}
		}
		return byKey[key]
	}

	for _, l := range v.Cluster.Images {
		if ns == "" || l.Namespace == ns {
			entry(l.Namespace, l.Image)
		}
	}
	for s := range v.Sets(ns) {
		for _, im := range v.ImagesInUse(s) {
			if loaded, found := xslices.Find(v.Cluster.Images, func(l state.LoadedImage) bool {
				return im.Loaded && l.Namespace == s.Meta.Namespace && l.Image.Digest == im.Digest
			}); found {
				im = loaded.Image
			}
			e := entry(s.Meta.Namespace, im)
			e.Sets = xslices.AppendNew(e.Sets, s.Meta.Name)
		}
	}

	out := []api.Image{}
	for _, key := range slices.SortedFunc(maps.Keys(byKey), func(a, b [3]string) int { return slices.Compare(a[:], b[:]) }) {
		out = append(out, *byKey[key])
	}
	return out
}

func imageHolders(v *state.View, key string) []string {
	names := []string{}
	for n := range v.Nodes() {
		if n.HoldsImage(key) {
			names = append(names, n.Name)
		}
	}
	return names
}
