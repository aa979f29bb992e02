package artifact

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	goruntime "runtime"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/render"
	"supd/supervisor/node/images"
	"supd/supervisor/spec"
	"supd/supervisor/sys/wake"
)

// Images are the options for images. A Fetcher without a Store reports each image as failed.
type Images struct {
	Host       render.Host
	Store      *images.Store
	Registries images.Registries
	// Login returns the content of a pull secret, or nil if the secret does not exist.
	Login func(ctx context.Context, namespace, secret string) ([]byte, error)
	// OpenBlob reads a blob from another node.
	OpenBlob func(ctx context.Context, node, namespace, digest string) (io.ReadCloser, error)
	// Unpacker returns the function that unpacks an image of a namespace.
	Unpacker func(namespace string) images.Unpacker
}

// imageNeed is the comparable form of a state.ImageNeed. Its lists are separated by spaces.
type imageNeed struct {
	unpacked, loaded       bool
	architectures, secrets string
}

// progressPause is the least time between two reports of a pull's progress, each of which becomes a log entry.
const progressPause = time.Second

// addImageNeeds adds the images that a node needs to needs, by the keys under which their outcomes are reported.
func addImageNeeds(needs map[string]need, v *state.View, sets []*state.Set, node string) {
	for key, n := range v.NeededImages(sets, node) {
		architectures := goruntime.GOARCH
		if n.Image.Loaded { // no registry has the variants that other nodes need
			architectures = strings.Join(n.Image.Architectures, " ")
		}
		if !n.Unpacked {
			key += state.HeldSuffix
		}
		needs[key] = need{Artifact: n.Image.Download(), namespace: n.Namespace, image: imageNeed{
			unpacked: n.Unpacked, loaded: n.Image.Loaded, architectures: architectures, secrets: strings.Join(n.Secrets, " "),
		}}
	}
}

// hasLocked reports whether a need is met. The blobs of an image that is only held are checked once by a job.
func (f *Fetcher) hasLocked(key string, n need) bool {
	switch {
	case !n.IsImage():
		return f.store.has(key)
	case n.image.unpacked:
		return f.unpacked.has(key)
	}
	return f.held[key]
}

// pull makes one attempt to download an image, and to unpack it if this node runs it.
func (f *Fetcher) pull(ctx context.Context, j *job) (received int64, err error) {
	o := f.opts.Images
	if o.Store == nil || !o.Host.Privileged {
		return 0, errors.New("running an image requires supd to run as root")
	}

	p := images.Pull{
		Namespace: j.namespace, Image: spec.Image{Name: j.Name, Digest: "sha256:" + j.SHA256, Loaded: j.image.loaded},
		Architectures: strings.Fields(j.image.architectures), Registries: o.Registries, Logins: images.Logins{},
	}
	p.Holders, p.Others = f.peers(j.need)
	var loginErr error
	for secret := range strings.FieldsSeq(j.image.secrets) {
		text, err := o.Login(ctx, j.namespace, secret)
		if err != nil {
			loginErr = fmt.Errorf("cannot fetch secret %s: %w", secret, err)
		} else if text != nil {
			p.Logins[secret] = text
		}
	}

	var began int64
	p.Progress = func(now spec.ByteProgress) {
		began = cmp.Or(began, now.Done)
		received = now.Done - began
		f.noteProgress(j, state.Download{Progress: now})
	}
	if err := o.Store.Pull(ctx, p); err != nil || !j.image.unpacked {
		if err != nil && loginErr != nil {
			err = loginErr
		}
		return received, err
	}

	p.Progress = func(now spec.ByteProgress) { f.noteProgress(j, state.Download{Progress: now, Unpacking: true}) }
	err = holding(ctx, f.unpacking, func() error {
		return f.unpacked.add(ctx, j.Key(j.namespace), func(dir string) error {
			return o.Store.Unpack(ctx, p, goruntime.GOARCH, dir, o.Unpacker(j.namespace))
		})
	})
	return received, err
}

// peers returns the other nodes that may have an image: those that are known to, and the rest.
func (f *Fetcher) peers(n need) (holders, others []images.Peer) {
	v, key := f.opts.Views.View(), n.Key(n.namespace)
	for node := range v.Nodes() {
		if node.Name == f.opts.Node || node.State != spec.NodeReady {
			continue
		}
		peer := images.Peer{Node: node.Name, Open: func(ctx context.Context, digest string) (io.ReadCloser, error) {
			return f.opts.Images.OpenBlob(ctx, node.Name, n.namespace, digest)
		}}
		if node.HoldsImage(key) && (n.image.loaded || node.Architecture() == goruntime.GOARCH) {
			holders = append(holders, peer)
		} else {
			others = append(others, peer)
		}
	}
	rand.Shuffle(len(holders), func(i, j int) { holders[i], holders[j] = holders[j], holders[i] }) // spreads the load
	return holders, others
}

// noteProgress records how far a pull has come. An attempt that repeats the work of an earlier one makes no progress, so a
// rollout with a pull that always fails does stall.
func (f *Fetcher) noteProgress(j *job, now state.Download) {
	f.mu.Lock()
	defer f.mu.Unlock()
	samePhase := now.Unpacking == j.progress.Unpacking
	advanced := (samePhase && now.Progress.Done > j.progress.Progress.Done) || (!samePhase && now.Unpacking)
	if advanced && time.Since(j.progressAt) >= progressPause {
		j.progress, j.progressAt = now, time.Now()
		wake.Up(f.wake)
	}
}

// checkImage is render.Host.CheckImage. Images and revisions never change, so it remembers each outcome in seen.
func (f *Fetcher) checkImage(namespace string, check state.ArtifactCheck, seen map[string]error) error {
	err, known := f.checked[check.Key]
	if !known {
		err = f.opts.Images.Host.CheckImage(namespace, check.Template, "sha256:"+check.Artifact.SHA256)
	}
	seen[check.Key] = err
	return err
}

// sweepImages deletes the unpacked images and the blobs that the View no longer needs. An image stays while a member has a
// layer on it, because the keeper can restart that member without supd.
func (f *Fetcher) sweepImages(v *state.View, before map[string]bool) {
	if f.opts.Images.Store == nil || render.IsMissing(f.unpacked.dir) {
		return
	}
	kept, known := v.KeptImages(f.opts.Node)
	inUse, err := render.ImagesWithLayers(f.opts.Images.Host.DataDir)
	if err != nil {
		f.opts.Logger.Warn("failed to list the images in use, will retry", "err", err)
		return
	}

	f.sweepStore(f.unpacked, before, func(key string) bool { return !known || kept[key].Unpacked || inUse[f.unpacked.path(key)] })
	if !known {
		return
	}
	digests := map[string][]string{}
	for _, n := range kept {
		digests[n.Namespace] = append(digests[n.Namespace], n.Image.Digest)
	}
	if err := f.opts.Images.Store.Sweep(digests, time.Now()); err != nil {
		f.opts.Logger.Warn("failed to delete the unused blobs of images, will retry", "err", err)
	}
}
