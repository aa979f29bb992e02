// Package resolve decides what the image names of a definition mean, and turns the definition into a template.
//
// With images = Pull, each name is pinned to a digest, and the image supplies the defaults. Otherwise supd emulates an image
// with a Program: the namespace's own if it has one, and otherwise a built-in one. Both decisions also depend on how the set
// ran before, because its programs must suit the data that the set already has.
//
// It also decides in which form a Kubernetes Service is stored.
package resolve

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"supd/raftstore/state"
	"supd/supervisor/core/policy"
	"supd/supervisor/core/preview"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

// Images decides which Program each image of one definition gets: its namespace's own, else a built-in one.
type Images struct {
	view   *state.View
	set    *spec.StatefulSet
	own    func(image string) *spec.ProgramSpec
	users  policy.Users
	author policy.Author
	// old and revision are the set as it is stored, or both nil.
	old      *state.Set
	revision *state.Revision
	// builtIns caches the built-in Programs by image, because fitting one examines the whole definition.
	builtIns map[string]*spec.ProgramSpec
}

// ImagesOf returns the Images of a definition that an author applies. named finds the namespace's own Programs by name.
func ImagesOf(v *state.View, in *spec.StatefulSet, named func(string) *spec.ProgramSpec, by policy.Author) Images {
	im := Images{view: v, set: in, own: spec.ByImage(named), users: policy.UsersOf(v, in, by), author: by, builtIns: map[string]*spec.ProgramSpec{}}
	if old := v.Set(in.Metadata.Namespace, in.Metadata.Name); old != nil && !old.Deleting {
		if r := v.Revision(old.Meta.Namespace, old.Meta.Name, old.Revision); r != nil {
			im.old, im.revision = old, r
		}
	}
	return im
}

// StoredPrograms finds the Programs of a namespace.
func StoredPrograms(v *state.View, ns string) func(string) *spec.ProgramSpec {
	return func(name string) *spec.ProgramSpec {
		if p := v.Program(ns, name); p != nil {
			return &p.Spec
		}
		return nil
	}
}

// Program returns the Program that emulates an image, or nil if there is none.
func (im Images) Program(image string) *spec.ProgramSpec {
	if b := im.builtIn(image); b != nil {
		if im.builtIns[image] == nil {
			_, earlier := im.earlier()
			im.builtIns[image] = im.users.BuiltIn(b.SpecFor(image, &im.set.Spec, earlier))
		}
		return im.builtIns[image]
	}
	return im.own(image)
}

// earlier returns the definition and the template that wrote the set's data.
func (im Images) earlier() (*spec.StatefulSetSpec, *spec.Template) {
	if im.old != nil {
		return &im.old.Spec, &im.revision.Template
	}
	return preview.EarlierDefinition(im.view, im.set.Metadata.Namespace, im.set.Metadata.Name)
}

func (im Images) deleted() *state.Deleted {
	return preview.LastDeletedSet(im.view, im.set.Metadata.Namespace, im.set.Metadata.Name)
}

func (im Images) builtIn(image string) *builtin.BuiltIn {
	if im.own(image) != nil || im.withheld(image) != "" {
		return nil
	}
	return builtin.For(image)
}

// lowPortWarnings warns of built-in Programs that lost the capability to bind ports below 1024, because they run as the
// namespace's own user. Members with an address of the pool do not need it.
func (im Images) lowPortWarnings(t spec.Template) (out []spec.Problem) {
	const capability, firstFreePort = "NET_BIND_SERVICE", 1024
	for i, p := range t.Processes {
		b := im.builtIn(p.Image)
		if b == nil || im.set.Spec.Network.Mode == spec.NetworkPool || p.User != im.users.Default {
			continue
		}
		has, _ := p.CapabilityList() // validation reports unknown names
		low := len(p.Ports) == 0 || slices.ContainsFunc(p.Ports, func(port spec.Port) bool { return port.Port > 0 && port.Port < firstFreePort })
		if low && slices.Contains(b.Spec().Capabilities, capability) && !slices.Contains(has, capability) {
			out = append(out, spec.Problem{Path: fmt.Sprintf("spec.processes[%d]", i), Warning: true, Message: fmt.Sprintf(
				"%s cannot listen on a port below %d because it runs as the namespace's dedicated user. Configure a higher port, or ask an admin "+
					"for an address pool (supctl cluster address-pool) or for the %s capability", p.Image, firstFreePort, capability)})
		}
	}
	return out
}

const needsRoot = "The built-in Program requires a node on which supd runs as root"

// withheld returns sentences that explain why an image does not get the built-in Program of the same name, or "".
func (im Images) withheld(image string) string {
	b := builtin.ByBaseName(image)
	switch {
	case b == nil:
		return ""
	case builtin.For(image) == nil:
		return "The built-in Program is based on the official image, " +
			"but the specified image may use different environment variables and paths. " + b.Adapt(image)
	case im.ranWithout(b), im.ranWithoutBeforeDeletion(b):
		return "The set has previously run without the built-in Program, and the Program may be incompatible with the set's existing data. " + b.Adapt(image)
	case im.rootless():
		return needsRoot
	case !im.view.Supports(state.ListenInTemplates):
		return "The built-in Program requires this version of supd on every node (supctl get nodes)"
	}
	return ""
}

// ranWithout reports whether the stored set runs an image of b with its own command or its namespace's Program.
func (im Images) ranWithout(b *builtin.BuiltIn) bool {
	return im.old != nil && im.runsWithout(im.revision.Template, b)
}

// ranWithoutBeforeDeletion reports whether the set is being recreated with the commands by which it ran without b. The
// Program's user could not enter the directories that those commands left, or do what they did as root.
func (im Images) ranWithoutBeforeDeletion(b *builtin.BuiltIn) bool {
	uses := usesOf(b, &im.set.Spec)
	needsProgram := func(u spec.ImageUse) bool {
		return len(u.Command) == 0 || strings.Contains(strings.Join(slices.Concat(u.Command, u.Args), " "), "docker-entrypoint.sh")
	}
	if im.old != nil || slices.ContainsFunc(uses, needsProgram) {
		return false
	}
	if d := im.deleted(); d != nil {
		return im.runsWithout(d.Revisions[0].Template, b)
	}
	return preview.HasRetainedVolumes(im.view, im.set.Metadata.Namespace, im.set.Metadata.Name) // the first release keeps no deleted definitions, and has no built-in Programs
}

// usesOf returns the processes and init steps whose images are named like b.
func usesOf(b *builtin.BuiltIn, s *spec.StatefulSetSpec) []spec.ImageUse {
	return slices.DeleteFunc(s.Images(), func(use spec.ImageUse) bool {
		like := builtin.ByBaseName(use.Image)
		return like == nil || like.Name() != b.Name()
	})
}

// runsWithout reports whether a template has an image of b, and not the built-in Program.
func (im Images) runsWithout(t spec.Template, b *builtin.BuiltIn) bool {
	without := false
	for _, use := range usesOf(b, &spec.StatefulSetSpec{Processes: t.Processes, Init: t.Init}) {
		if im.own(use.Image) == nil && slices.ContainsFunc(use.Mounts, func(m spec.Mount) bool { return m.MountPath == spec.ScriptDir }) {
			return false
		}
		without = true
	}
	return without
}

func (im Images) rootless() (rootless bool) {
	for n := range im.view.Nodes() {
		if n.Root {
			return false
		}
		rootless = true
	}
	return rootless
}

// rootWarnings warns of a template that no node can start. A node with root may still join, so this is no error.
func (im Images) rootWarnings(t *spec.Template) []spec.Problem {
	why := t.WhyNeedsRoot(func(*spec.Limits) bool { return false }) // a node may treat limits as optional
	if why == "" || !im.rootless() {
		return nil
	}
	return []spec.Problem{{Path: "spec", Warning: true, Message: "supd runs as root on no node, so no member can start: " + why}}
}

// Resolve is spec.Resolve plus the errors and warnings about each image.
func (im Images) Resolve() (spec.Template, []spec.Problem) {
	im.addImageDataVolume(false)
	tpl, problems := im.template(im.set.Spec)
	problems = append(problems, configurationProblems(&im.set.Spec, tpl, problems)...)
	problems = append(problems, im.restoreProblems()...)
	problems = append(problems, im.rootWarnings(&tpl)...)
	tolerated := sync.OnceValue(im.tolerated)
	for _, use := range im.set.Spec.Images() {
		if im.own(use.Image) != nil {
			continue
		}

		if b := im.builtIn(use.Image); b != nil {
			for _, p := range b.Check(&im.set.Spec, use) {
				p.Warning = p.Warning || tolerated()(p.Message)
				problems = append(problems, p)
			}
			if _, t := im.earlier(); t != nil && len(t.Processes) == 0 && b.ForgottenWarning() != "" {
				problems = append(problems, spec.Problem{Path: use.Path, Warning: true, Message: b.ForgottenWarning()})
			}
		}

		missing := slices.IndexFunc(problems, func(p spec.Problem) bool { return p.Path == use.Path && !p.Warning })
		lacksProgram := missing >= 0 && problems[missing].LacksProgram()
		if why := im.withheld(use.Image); why == needsRoot && lacksProgram {
			problems[missing].Message = fmt.Sprintf("run supd as root to use image %q. %s. Without root, specify a command, or apply your own Program", use.Image, why)
		} else if why != "" && missing >= 0 {
			problems[missing].Message += ". " + why
		} else if b := builtin.Of(use.Exec); b != nil && im.ranWithoutBeforeDeletion(b) {
			problems = append(problems, spec.Problem{
				Path: use.Path, Warning: true,
				Message: "the container will run its own command, as it did before the set was deleted",
			})
		}

		if lacksProgram && !im.rootless() {
			problems[missing].Message += ". " + howToPull
		}

		// Other namespaces are not searched, because the caller may not be allowed to see them.
		if spec.ByImage(StoredPrograms(im.view, spec.DefaultNS))(use.Image) != nil {
			problems = append(problems, spec.ProgramElsewhere(use, spec.DefaultNS, im.set.Metadata.Namespace))
		}
	}
	return tpl, problems
}

// configurationProblems checks a set's settings, access rules, logins and databases, unless its template is incomplete.
func configurationProblems(s *spec.StatefulSetSpec, t spec.Template, ofTemplate []spec.Problem) []spec.Problem {
	if len(spec.Errors(ofTemplate)) > 0 {
		return nil
	}
	return builtin.CheckConfiguration(s, t)
}

// tolerated returns a function that reports whether a refusal may already have applied to the definition that wrote the
// set's data. A check that is newer than the set must not keep its owner from changing or recreating it.
func (im Images) tolerated() func(message string) bool {
	old, tpl := im.earlier()
	if old == nil {
		return func(string) bool { return tpl != nil }
	}
	applied := map[string]bool{}
	for _, use := range old.Images() {
		if b := builtin.For(use.Image); b != nil {
			for _, p := range b.Check(old, use) {
				applied[p.Message] = true
			}
		}
	}
	return func(message string) bool { return applied[message] }
}

// Settle returns the template to store, and warnings of Programs that have changed. A set that has only built-in
// Programs keeps the text that it runs with until its definition changes, so a new supd restarts none of its members.
func (im Images) Settle(tpl spec.Template) (spec.Template, []string) {
	tpl, warnings := im.keepStored(tpl)
	if im.revision != nil && tpl.Hash() == im.revision.Template.Hash() {
		return tpl, warnings
	}
	return builtin.ForNewRevision(tpl), warnings
}

// keepStored is Settle without the choice of a new revision's scripts.
func (im Images) keepStored(tpl spec.Template) (spec.Template, []string) {
	switch {
	case tpl.PullsImages():
		return im.settlePulled(tpl), nil
	case im.revision != nil && im.revision.Template.PullsImages():
		return tpl, nil
	}

	if im.unchanged(tpl) {
		kept := im.revision.Template
		kept.Shape = nil
		return kept, nil
	}
	if im.revision != nil {
		tpl = builtin.KeepStoredScripts(tpl, im.revision.Template)
		if kept := im.revision.Template; sameJSON(tpl.Processes, kept.Processes) && tpl.Hash() == kept.Hash() {
			return tpl, nil
		}
	}
	return tpl, preview.ChangedProgramWarnings(im.view, im.set.Metadata.Namespace, im.set.Metadata.Name, im.Program)
}

func (im Images) unchanged(tpl spec.Template) bool {
	uses := im.set.Spec.Images()
	if im.old == nil || slices.ContainsFunc(uses, func(u spec.ImageUse) bool { return im.own(u.Image) != nil }) ||
		!slices.ContainsFunc(uses, func(u spec.ImageUse) bool { return im.builtIn(u.Image) != nil }) {
		return false
	}
	before, _ := im.template(im.old.Spec)
	return sameJSON(before, tpl)
}

func sameJSON(x, y any) bool {
	a, errA := json.Marshal(x)
	b, errB := json.Marshal(y)
	return errA == nil && errB == nil && bytes.Equal(a, b)
}
