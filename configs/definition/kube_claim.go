package definition

import (
	"slices"
	"strings"

	"supd/supervisor/spec"
)

const kindClaim = "PersistentVolumeClaim"

// claimRequest is what a claim asks of its volume.
type claimRequest struct{ size, class string }

// claims translates volumeClaimTemplates, each of which gives every member one directory.
func (w *workload) claims(items []*node) {
	for _, n := range items {
		if vol, class := w.claim(n); vol != nil {
			w.addVolume(vol, class)
			w.noteTemplateBinding(vol.get("name").word(), n.get("spec"))
		}
	}
}

// claim translates a claim or claim template into a volume and its storageClassName. The volume is nil if the claim has no name.
func (k *kube) claim(n *node) (_ *node, class string) {
	f := k.in(n, kindClaim)
	m := k.in(f.take("metadata"), "ClaimMeta")
	vol := n.derive(object)
	name := m.take("name")
	vol.set("name", name)
	m.end()
	s := k.in(f.take("spec"), "PersistentVolumeClaimSpec")
	f.end()
	if name == nil {
		k.errorf(n, "metadata.name is required")
		return nil, ""
	}

	r := k.in(s.take("resources"), "VolumeResourceRequirements")
	vol.set("size", k.storage(r.take("requests")))
	r.end()
	k.accessModes(s)
	if mode := s.take("volumeMode"); mode != nil && mode.text != "Filesystem" {
		k.errorf(mode, "volumeMode %s is not supported because volumes are always directories", mode.text)
	}
	class = s.take("storageClassName").word()
	s.end()
	return vol, class
}

// claimDocument records the size and class of a claim for the set that refers to it.
func (k *kube) claimDocument(n *node) {
	if vol, class := k.claim(n); vol != nil {
		k.named.claims[docName{k.namespaceIn(n), nameIn(n)}] = claimRequest{vol.get("size").word(), class}
		k.warnf(n.get("kind"), "PersistentVolumeClaim %s is not stored in the cluster. "+
			"If a set in these files refers to the claim, only its size and storage class are used", nameIn(n))
	}
}

// namedClaim turns a claim that a pod refers to into the volume of the set's only member. The volume gets the claim's name
// if that is valid, so that the data follows the claim, as in Kubernetes.
func (w *workload) namedClaim(podVolume, n *node) {
	f := w.in(n, "PersistentVolumeClaimVolumeSource")
	claim, readOnly := f.take("claimName"), f.boolean("readOnly")
	f.end()
	if claim == nil {
		w.errorf(n, "claimName is required")
		w.refused[podVolume.text] = true
		return
	}

	name := claim
	if spec.CheckLabel(spec.VolumeName(claim.text, w.name, 0)) != nil {
		name = podVolume
	}
	as := n.derive(object)
	as.set("volume", name)
	if readOnly.word() == "true" {
		as.set("readOnly", readOnly)
	}
	w.mountAs[podVolume.text] = as

	key := docName{w.namespace, claim.text}
	switch user := w.named.claimUsers[key]; {
	case w.hasVolume(name.text): // the claim is used twice, or the author means the claim template
		return
	case user != "":
		w.errorf(claim, "claim %s is already used by %s, and a volume can belong to only one member. "+
			"Use a different claim, or share a hostPath", claim.text, user)
	case w.body.get("volumeRetention").mentions(spec.Delete):
		w.errorf(claim, "this claim cannot be used when persistentVolumeClaimRetentionPolicy is Delete. "+
			"Kubernetes applies that policy only to volumeClaimTemplates, but supd applies it to all volumes of the set. "+
			"Set the policy to Retain, or move the claim to volumeClaimTemplates")
	}

	w.named.claimUsers[key] = w.name
	vol := n.derive(object)
	vol.set("name", name)
	vol.set("single", claim.bool(true))
	if size := w.named.claims[key].size; size != "" {
		vol.set("size", claim.str(size))
	}
	w.addVolume(vol, w.named.claims[key].class)

	if b, isBound := w.named.bindings[key]; isBound {
		w.bound = append(w.bound, boundVolume{name.text, b})
	} else {
		w.warnf(claim, "this claim becomes a volume of the set's only member. The volume starts empty and is not shared")
	}
}

func (w *workload) addVolume(vol *node, class string) {
	w.volumes = append(w.volumes, vol)
	if class != "" {
		w.classes = append(w.classes, vol.get("name").word()+"="+class)
	}
}

// requestClasses leaves the choice of storage classes to the server, which knows the nodes.
func (w *workload) requestClasses(m *spec.Meta) {
	if len(w.classes) == 0 {
		return
	}
	if m.Annotations == nil {
		m.Annotations = map[string]string{}
	}
	m.Annotations[spec.AnnotationStorageClasses] = strings.Join(w.classes, ",")
}

func (w *workload) hasVolume(name string) bool {
	return slices.ContainsFunc(w.volumes, func(v *node) bool { return v.get("name").word() == name })
}

// storage returns the storage request, the only resource that a claim can request.
func (k *kube) storage(n *node) *node {
	for _, e := range keysOf(n) {
		if e.key != "storage" {
			k.errorf(e.at, "unknown resource %q%s", e.key, spec.DidYouMean(e.key, []string{"storage"}))
		}
	}
	if n == nil || !k.want(n, object) {
		return nil
	}
	return n.get("storage")
}

func (k *kube) accessModes(s *kubeFields) {
	for _, m := range s.items("accessModes") {
		switch m.text {
		case "ReadWriteOnce", "ReadWriteOncePod", "ReadWriteMany": // each member always has its own claim
		case "ReadOnlyMany": // bindingOf finds a claim that has no other mode
		default:
			k.errorf(m, "unknown access mode %q%s", m.text, spec.DidYouMean(m.text, []string{"ReadWriteOnce", "ReadWriteOncePod"}))
		}
	}
}
