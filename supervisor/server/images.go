package server

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path"
	"runtime"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/policy"
	"supd/supervisor/core/resolve"
	"supd/supervisor/core/template"
	"supd/supervisor/node/images"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// The patterns of the routes that carry an image's bytes.
const (
	loadImagesPath = "/v1/namespaces/{ns}/images"
	imageBlobPath  = "/v1/internal/image-blob"
)

// isImageUpload reports whether a request's body is an image archive, which has no limit on its size or duration here.
func isImageUpload(r *http.Request) bool {
	matches, _ := path.Match("/v1/namespaces/*/images", r.URL.Path) // the pattern is valid
	return matches && r.Method == http.MethodPost
}

// pinner returns the function that resolves the image names of a definition. Loaded images take precedence.
func (s *Server) pinner(r *http.Request, v *state.View, p *put) resolve.Pinner {
	return func(name string) (spec.Image, error) {
		full, err := images.FullName(name)
		if err != nil {
			return spec.Image{}, err
		}
		if loaded := v.LoadedImageFor(p.meta.Namespace, full); loaded != nil {
			image := loaded.Image
			image.Name = name
			return image, nil
		}
		if flag(r, "offline") && flag(r, "dryRun") {
			return placeholderImage(v, name), nil
		}

		if _, known := p.pinned[name]; !known {
			image, err := s.pinAtRegistry(r.Context(), v, p, name)
			if err != nil {
				return image, err
			}
			p.pinned[name] = image
		}
		return p.pinned[name], nil
	}
}

func (s *Server) pinAtRegistry(ctx context.Context, v *state.View, p *put, name string) (spec.Image, error) {
	ns, logins := p.meta.Namespace, images.Logins{}
	for _, secret := range p.StatefulSet.Spec.ImagePullSecrets {
		values, err := s.unsealAll(ns, secret, v.SecretValues(ns, spec.SecretRef{Name: secret, Key: spec.RegistryKey}))
		if err != nil {
			return spec.Image{}, err
		}
		if login, ok := values[spec.RegistryKey]; ok {
			logins[secret] = login.Value
		}
	}

	ctx, cancel := context.WithTimeoutCause(ctx, client.PinTime, fmt.Errorf("no response within %s", client.PinTime))
	defer cancel()
	return s.opts.Registries.Pin(ctx, name, runtime.GOARCH, logins)
}

// placeholderImage stands in for an image in a check that must not contact a registry.
func placeholderImage(v *state.View, name string) spec.Image {
	image := spec.Image{Name: name, Digest: "sha256:" + strings.Repeat("0", 64), Config: spec.ImageConfig{Cmd: []string{"unknown"}}}
	for n := range v.Nodes() {
		image.Architectures = xslices.AppendNew(image.Architectures, n.Architecture())
	}
	return image
}

// pullSecretWarnings names the pull secrets that have no credentials. As in Kubernetes, a pull proceeds without them.
func pullSecretWarnings(v *state.View, in *spec.StatefulSet) (warnings []spec.Problem) {
	for i, name := range in.Spec.ImagePullSecrets {
		if len(v.SecretValues(in.Metadata.Namespace, spec.SecretRef{Name: name, Key: spec.RegistryKey})) == 0 {
			warnings = append(warnings, spec.Problem{Path: fmt.Sprintf("spec.imagePullSecrets[%d]", i), Warning: true, Message: fmt.Sprintf(
				"secret %s does not exist or has no key %s, so it provides no credentials. To create it, run: supctl create secret docker-registry %[1]s", name, spec.RegistryKey)})
		}
	}
	return warnings
}

// updateImages stores a set again, with the digests that its image names have now.
func (s *Server) updateImages(w http.ResponseWriter, r *http.Request) error {
	version, err := ifVersion(r)
	if err != nil {
		return err
	}
	if err := s.opts.Store.Barrier(r.Context()); err != nil {
		return err
	}
	ns, name := r.PathValue("ns"), r.PathValue("name")
	old := s.opts.Store.View().Set(ns, name)
	switch {
	case old == nil || old.Deleting:
		return withReason(spec.CodeNotFound, spec.ReasonNotFound, "statefulset %s not found in namespace %s", name, ns)
	case old.Spec.ImageMode != spec.ImagesPull:
		return spec.Errorf(spec.CodeRefused, "statefulset %s does not pull images, so it has no digests to update. To run its images, apply it with --images pull", name)
	}

	in := &spec.StatefulSet{Metadata: spec.Meta{Namespace: ns, Name: name, Labels: old.Meta.Labels, Annotations: old.Meta.Annotations}, Spec: old.Spec.Clone()}
	p := newPut(client.ApplyItem{StatefulSet: in, IfVersion: new(cmp.Or(version, old.Meta.ResourceVersion))}, template.NewChecker(0))
	p.refresh = true
	out, err := s.putAll(r, []*put{p}, false)
	if err != nil {
		return err
	}
	return answerPut(w, p, out)
}

func (s *Server) setImageMode(w http.ResponseWriter, r *http.Request) error {
	var in api.ImageMode
	if err := decode(r, &in); err != nil {
		return err
	}
	mode, ok := spec.ParseImageMode(in.Mode)
	if !ok {
		return spec.Errorf(spec.CodeInvalid, "invalid image mode %.40q: expected %s or %s", in.Mode, spec.ImagesPull, spec.ImagesHost)
	}
	return s.proposeAndAnswer(w, r, &state.SetImageMode{Mode: mode})
}

func (s *Server) listImages(w http.ResponseWriter, r *http.Request) error {
	v := s.opts.Store.View()
	setIndex(w, v)
	return writeJSON(w, http.StatusOK, spec.List[api.Image]{APIVersion: spec.APIVersion, Kind: "List", Items: explain.Images(v, r.PathValue("ns"))})
}

// loadImages stores the archive in the body on this node, and records the names of its images. Another node then copies them.
func (s *Server) loadImages(w http.ResponseWriter, r *http.Request) error {
	v, ns := s.opts.Store.View(), r.PathValue("ns")
	if _, tooOld := v.Fit(&state.PutImage{}); tooOld != nil {
		return tooOld
	}
	if err := policy.CheckPull(v, ns, authorOf(r), false); err != nil {
		return err
	}
	if self := v.Node(s.opts.Node); s.opts.Images == nil || self == nil || !self.Root {
		return refused(spec.ReasonNeedsRoot, "cannot load an image: running images requires supd to run as root, but it does not on node %s", s.opts.Node)
	}
	if flag(r, "dryRun") {
		return spec.Errorf(spec.CodeInvalid, "loading an image does not support a dry run. Nothing was changed")
	}

	loaded, err := s.opts.Images.Load(r.Context(), ns, r.Body, r.URL.Query().Get("image"), runtime.GOARCH)
	if err != nil {
		return spec.Errorf(spec.CodeInvalid, "cannot load the archive on node %s: %v", s.opts.Node, err)
	}

	var res state.Result
	for _, image := range loaded {
		if v, res, err = s.propose(r, &state.PutImage{LoadedImage: state.LoadedImage{Namespace: ns, Node: s.opts.Node, Image: image}}); err != nil {
			return err
		}
	}
	isNew := func(image api.Image) bool {
		return slices.ContainsFunc(loaded, func(l spec.Image) bool { return l.Name == image.Name && l.Digest == image.Digest })
	}
	return answer(w, res, spec.List[api.Image]{APIVersion: spec.APIVersion, Kind: "List", Items: xslices.Filter(explain.Images(v, ns), isNew)})
}

func (s *Server) deleteImage(w http.ResponseWriter, r *http.Request) error {
	name, err := images.FullName(r.URL.Query().Get("image"))
	if err != nil {
		return spec.Errorf(spec.CodeInvalid, "%v", err)
	}
	return s.proposeAndAnswer(w, r, &state.DeleteImage{Namespace: r.PathValue("ns"), Name: name})
}

// nodeImageBlob sends a blob to another node. A worker gets only those of the namespaces whose images it needs.
func (s *Server) nodeImageBlob(w http.ResponseWriter, r *http.Request) error {
	v, q, caller := s.opts.Store.View(), r.URL.Query(), callerOf(r)
	ns := q.Get("namespace")
	if err := spec.CheckLabel(ns); err != nil {
		return spec.Errorf(spec.CodeInvalid, "invalid namespace: %v", err)
	}
	if caller.worker != "" {
		needs := slices.Collect(maps.Values(v.NeededImages(v.ArtifactSets(), caller.Node)))
		if !slices.ContainsFunc(needs, func(n state.ImageNeed) bool { return n.Namespace == ns }) {
			return forbidden("node %s needs no image of namespace %s", caller.Node, ns)
		}
	}

	absent := spec.Errorf(spec.CodeNotFound, "it does not have the image")
	if s.opts.Images == nil {
		return absent
	}
	blob, err := s.opts.Images.Open(ns, q.Get("digest"))
	if err != nil {
		return absent
	}
	defer blob.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	_ = copyStream(r.Context(), w, blob) // the receiver verifies the digest
	return nil
}

// OpenImageBlob reads a blob from another node.
func (s *Server) OpenImageBlob(ctx context.Context, node, namespace, digest string) (io.ReadCloser, error) {
	c, err := s.nodeClient(node)
	if err != nil {
		return nil, err
	}
	return c.NodeImageBlob(ctx, namespace, digest)
}
