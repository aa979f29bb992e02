package resolve

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"supd/raftstore/state"
	"supd/supervisor/core/policy"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
)

// Pinner finds the digest that an image name has now.
type Pinner func(name string) (spec.Image, error)

// CheckPull refuses a set with images = Pull that the cluster cannot or may not run. It comes before any request to a registry.
func (im Images) CheckPull() *spec.Error {
	refuse := func(reason, why string) *spec.Error {
		e := spec.Errorf(spec.CodeRefused, "statefulset %s cannot use images = Pull: %s", im.set.Metadata.Name, why)
		e.Reason = reason
		return e
	}
	switch {
	case !im.view.Supports(state.PulledImages):
		return refuse(spec.ReasonNodeTooOld, "a node runs a version of supd that cannot run images. Upgrade all nodes first. To see their versions, run: supctl get nodes")
	case im.rootless():
		return refuse(spec.ReasonNeedsRoot, "running an image needs mounts and namespaces, but supd does not run as root on any node. Run supd as root, or use images = Host")
	}
	return policy.CheckPull(im.view, im.set.Metadata.Namespace, im.author, im.old != nil && im.old.Limited)
}

// ResolvePulled is Resolve for a set with images = Pull. It adds the digests, and the volume for the images' own data, to the
// definition. A name that the set already uses keeps its digest, unless refresh is true.
func (im Images) ResolvePulled(pin Pinner, refresh bool) (spec.Template, []spec.Problem) {
	s := &im.set.Spec
	if _, err := im.inImage(s); err != nil {
		return spec.Template{}, []spec.Problem{{Path: "spec.processes[0].image", Message: err.Error()}}
	}
	pinned, problem := im.pinAll(pin, refresh)
	if problem != nil {
		return spec.Template{}, []spec.Problem{*problem}
	}
	s.SetDigests(func(name string) string {
		if image := pinned.Image(name); image != nil {
			return image.Digest
		}
		return ""
	})

	pulled := im.pulled(s, pinned.Images)
	im.addImageDataVolume(len(pulled.DataPaths) > 0)
	t, problems := spec.ResolvePulled(*s, pulled)
	problems = slices.Concat(problems, im.restoreProblems(), im.architectureProblems(t), im.dataWarnings(pulled), runtimeWarnings(t))
	problems = append(problems, configurationProblems(s, t, problems)...)
	return t, append(problems, im.pulledServerProblems()...)
}

// pulledServerProblems checks the official images of the servers that supd knows.
func (im Images) pulledServerProblems() (problems []spec.Problem) {
	s := &im.set.Spec
	inImage, _ := im.inImage(s) // ResolvePulled reports the error
	for i, use := range s.Images() {
		if b := builtin.For(use.Image); i == 0 && inImage != nil {
			problems = append(problems, inImage.Check(s, use)...)
		} else if b != nil {
			problems = append(problems, b.VolumeProblems(s, use)...)
		}
	}

	tolerated := sync.OnceValue(im.tolerated)
	for i, p := range problems {
		problems[i].Warning = p.Warning || tolerated()(p.Message)
	}
	return problems
}

// inImage returns the built-in Program that runs inside the image of a definition's main process, or nil.
func (im Images) inImage(s *spec.StatefulSetSpec) (*builtin.BuiltIn, error) {
	before, template := im.earlier()
	return builtin.InImage(s, before != nil && builtin.StaysInImage(before, template))
}

// pinAll returns a template that has only the definition's images.
func (im Images) pinAll(pin Pinner, refresh bool) (pinned spec.Template, _ *spec.Problem) {
	_, earlier := im.earlier()
	for _, use := range im.set.Spec.Images() {
		switch {
		case pinned.Image(use.Image) != nil:
		case !refresh && earlier != nil && earlier.Image(use.Image) != nil:
			pinned.Images = append(pinned.Images, *earlier.Image(use.Image))
		default:
			image, err := pin(use.Image)
			if err != nil {
				return pinned, &spec.Problem{Path: use.Path, Message: fmt.Sprintf("cannot resolve image %s: %v", use.Image, err)}
			}
			pinned.Images = append(pinned.Images, image)
		}
	}
	return pinned, nil
}

// pulled decides what the images of a definition contribute to its template.
func (im Images) pulled(s *spec.StatefulSetSpec, images []spec.Image) spec.Pulled {
	pulled := spec.Pulled{Images: images}
	if b, _ := im.inImage(s); b != nil { // ResolvePulled reports the error
		_, earlier := im.earlier()
		pulled.Main = b.SpecInImage(*spec.Template{Images: images}.Image(s.Processes[0].Image), s, earlier)
	}
	pulled.DataPaths = im.dataPaths(s, pulled)
	return pulled
}

// settlePulled is Settle for a template with images.
func (im Images) settlePulled(t spec.Template) spec.Template {
	if im.revision == nil || !im.revision.Template.PullsImages() {
		return t
	}
	kept := im.revision.Template
	lacksImage := func(use spec.ImageUse) bool { return kept.Image(use.Image) == nil }
	if slices.ContainsFunc(im.old.Spec.Images(), lacksImage) {
		return t
	}

	if before, _ := spec.ResolvePulled(im.old.Spec, im.pulled(&im.old.Spec, kept.Images)); sameJSON(before, t) {
		kept.Shape = nil
		return kept
	}
	return builtin.KeepStoredScripts(t, kept)
}

// architectureProblems refuses an image that no node can run, or that a member cannot run on the node that has its volumes.
func (im Images) architectureProblems(t spec.Template) (problems []spec.Problem) {
	ns, name := im.set.Metadata.Namespace, im.set.Metadata.Name
	hasMembers := maps.Collect(im.view.SetNodes(ns, name))

	for _, use := range im.set.Spec.Images() {
		image := *t.Image(use.Image)
		var able, unable, stuck []*state.Node
		for n := range im.view.Nodes() {
			switch {
			case n.CanRun(image):
				able = append(able, n)
			case hasMembers[n.Name] > 0:
				stuck = append(stuck, n)
			default:
				unable = append(unable, n)
			}
		}
		if len(able) == 0 {
			stuck = append(stuck, unable...)
		}

		if len(stuck) > 0 {
			problems = append(problems, spec.Problem{Path: use.Path, Message: fmt.Sprintf(
				"image %s was built for %s, but node %s has the architecture %s. Use an image that has a variant for that architecture",
				use.Image, human.List(image.Architectures), stuck[0].Name, stuck[0].Architecture())})
		}
	}
	return problems
}
