package render

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"supd/supervisor/agent/failure"
	"supd/supervisor/keeper"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/volumes"
)

// This file holds what a node does to run a program inside its image (spec.PulledImage).

// ImagesDir returns the directory that holds the images of all namespaces. Only root may enter it.
func ImagesDir(dataDir string) string { return filepath.Join(dataDir, "images") }

// imageOf returns the image that one of the member's processes or init steps runs in. It is zero for the host.
func (rd Renderer) imageOf(e spec.Exec) imageFS { return rd.imageIn(rd.Part.Key.Namespace, e) }

func (h Host) imageIn(namespace string, e spec.Exec) imageFS {
	if e.Runtime() != spec.PulledImage {
		return imageFS{}
	}
	return imageFS{name: e.Image, dir: filepath.Join(ImagesDir(h.DataDir), spec.ImageKey(namespace, e.ImageDigest))}
}

// ImageRoot returns the directory with the files of the image that e runs in.
func (rd Renderer) ImageRoot(e spec.Exec) string { return rd.imageOf(e).root() }

// AccountOf is FindAccount for names as one of the member's processes or init steps sees them.
func (rd Renderer) AccountOf(e spec.Exec, user, group string, more []string) (Account, error) {
	if e.Runtime() != spec.PulledImage {
		return rd.FindAccount(user, group, more)
	}
	return rd.imageOf(e).account(user, group, more)
}

// Layer is the directory for the changes that one program makes to its image. See keeper.Root.
type Layer struct {
	Dir string
	// Image is the directory of the unpacked image.
	Image string
}

// LayerImageLink is a symbolic link in Layer.Dir that leads to Layer.Image. An image is kept while such a link exists.
const LayerImageLink = "image"

// The kinds of layers. The name of a layer's directory is KIND.NAME.DIGEST, so another image never gets an old layer.
const (
	ProcessLayer = "process"
	initLayer    = "init"
	SessionLayer = "session"
)

// LayersDir holds the layers of the member's current start.
func (rd Renderer) LayersDir() string { return filepath.Join(rd.Dir(), "layers") }

// LayerDir returns the layer of one of the member's programs.
func (rd Renderer) LayerDir(e spec.Exec, kind, name string) string {
	return filepath.Join(rd.LayersDir(), fmt.Sprintf("%s.%s.%.12s", kind, name, strings.TrimPrefix(e.ImageDigest, "sha256:")))
}

// ImagesWithLayers returns the directories of the images that members on this node have layers for.
func ImagesWithLayers(dataDir string) (map[string]bool, error) {
	links, err := fs.Glob(os.DirFS(RunDir(dataDir)), "*/*/layers/*/"+LayerImageLink)
	dirs := map[string]bool{}
	for _, link := range links {
		dir, linkErr := os.Readlink(filepath.Join(RunDir(dataDir), link))
		if linkErr != nil && !errors.Is(linkErr, fs.ErrNotExist) {
			return nil, linkErr
		}
		dirs[dir] = true
	}
	return dirs, err
}

// NamespaceFile names the member's namespace, as in a pod.
const NamespaceFile = accountDir + "/namespace"

// useImage makes x run inside the image of e, if it has one. kind and name identify the program.
func (rd Renderer) useImage(r *Rendering, x *keeper.Exec, e spec.Exec, kind, name string) {
	if e.Runtime() != spec.PulledImage {
		return
	}
	if rd.Session {
		kind = SessionLayer
	}

	image := rd.imageOf(e)
	layer := Layer{Dir: rd.LayerDir(e, kind, name), Image: image.dir}
	r.Layers = append(r.Layers, layer)
	x.Root = keeper.Root{Image: image.root(), Layer: layer.Dir}
	x.ImageVolumes = rd.layerVolumes(e)
	x.ImageFiles = map[string]string{NamespaceFile: rd.Part.Key.Namespace} // a mount would break entry points that empty /run
}

// LayersOfKind returns the directories of the member's existing layers of one kind.
func (rd Renderer) LayersOfKind(kind string) []string {
	names, _ := fs.Glob(os.DirFS(rd.LayersDir()), kind+".*") // the pattern is valid
	return xslices.Map(names, func(name string) string { return filepath.Join(rd.LayersDir(), name) })
}

// nodeMounts returns the mounts that determine what a program sees of the node's directories. A program on the host needs
// the other members' to be hidden. A program in an image needs its own to be shown.
func (rd Renderer) nodeMounts(r *Rendering, e spec.Exec, dirs map[string]volumes.Dir) []keeper.Mount {
	if e.Runtime() != spec.PulledImage {
		return r.Hiding
	}

	mounts := rd.artifactMounts(rd.DataDir)
	for _, dir := range rd.ownDirs(dirs) {
		mounts = append(mounts, keeper.Mount{Source: dir, Target: dir})
	}
	for _, name := range slices.Sorted(maps.Keys(rd.Paths)) {
		for _, path := range rd.Paths[name] {
			mounts = append(mounts, keeper.Mount{Source: dirs[name].Data, Target: path})
		}
	}
	return mounts
}

func (rd Renderer) hostnameFile() string { return filepath.Join(rd.Dir(), "hostname") }

// imageEtcMounts is etcMounts for a program in an image, which has no usable files of its own at these paths.
func (rd Renderer) imageEtcMounts(r *Rendering) []keeper.Mount {
	mounts := []keeper.Mount{{Source: rd.hostnameFile(), Target: "/etc/hostname"}}
	add := func(name string, own []byte, ofHost string) {
		switch {
		case own != nil:
			mounts = append(mounts, keeper.Mount{Source: filepath.Join(rd.Dir(), name), Target: "/etc/" + name})
		case !IsMissing(ofHost):
			mounts = append(mounts, keeper.Mount{Source: ofHost, Target: "/etc/" + name, ReadOnly: true})
		}
	}
	add("hosts", r.hosts, "/etc/hosts")
	add("resolv.conf", r.resolv, rd.HostResolv)
	return mounts
}

// The files in which Debian and Red Hat keep the trusted certificate authorities, and the one that Debian's OpenSSL reads.
const (
	debianAuthorities  = "/etc/ssl/certs/ca-certificates.crt"
	redHatAuthorities  = "/etc/pki/tls/certs/ca-bundle.crt"
	opensslAuthorities = "/usr/lib/ssl/cert.pem"
)

// authorityMounts lends the host's certificate authorities to a built-in Program whose image has none, as the official
// images of databases do. Its archive could otherwise not verify a public S3 endpoint.
func (rd Renderer) authorityMounts(e spec.Exec) (mounts []keeper.Mount) {
	if e.Runtime() != spec.PulledImage || builtin.Of(e) == nil {
		return nil
	}
	image := rd.imageOf(e)
	lacks := func(path string) bool {
		_, err := image.stat(path)
		return errors.Is(err, fs.ErrNotExist) && !rd.Part.Template.IsMounted(e, path)
	}
	ofHost, found := xslices.Find([]string{debianAuthorities, redHatAuthorities}, func(path string) bool { return !IsMissing(path) })
	if !found || !lacks(debianAuthorities) || !lacks(redHatAuthorities) {
		return nil
	}

	for _, target := range xslices.AppendNew([]string{debianAuthorities}, image.resolve(opensslAuthorities)) {
		if lacks(target) {
			mounts = append(mounts, keeper.Mount{Source: ofHost, Target: target, ReadOnly: true})
		}
	}
	return mounts
}

// writeHostname creates the source of /etc/hostname, if a program of the member runs in an image.
func (rd Renderer) writeHostname() error {
	if !rd.Part.Template.PullsImages() {
		return nil
	}
	if err := overwrite(rd.hostnameFile(), []byte(rd.Part.Key.Name()+"\n"), 0o644); err != nil {
		return WriteFailure("/etc/hostname", err)
	}
	return nil
}

// checkNonRoot refuses a program that must not run as root, and whose user is root in its image.
func checkNonRoot(e spec.Exec, p spec.Privileges, acc Account) error {
	if p.NonRoot && acc.UID == 0 {
		return failure.Newf(spec.ReasonCannotStart, "a non-root user is required, but user %s is root in image %s. "+
			"Set the user field (runAsUser in a Kubernetes manifest)", e.User, e.Image)
	}
	return nil
}
