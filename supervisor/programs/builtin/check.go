package builtin

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// Each process is examined against the whole definition, so these constants limit the total work.
const (
	maxProcesses = 64
	maxExamined  = 4 << 20
)

func tooLarge(set *spec.StatefulSetSpec, texts string) bool {
	return len(set.Processes) > maxProcesses || len(set.Processes)*len(texts) > maxExamined
}

// Check returns the warnings that the author of a definition should see before the Program runs one of its images. It
// returns errors for the rows that are Refused, for a database without a volume, and if the definition is written for another vendor's image.
func (b *BuiltIn) Check(set *spec.StatefulSetSpec, use spec.ImageUse) []spec.Problem {
	if sign := bitnamiMarker(use.Image, use.Exec); sign != "" {
		return []spec.Problem{{Path: use.Path, Message: fmt.Sprintf(
			"%s is specific to the Bitnami image, but the built-in Program is based on the official image. %s", sign, b.Adapt(use.Image))}}
	}

	var out []spec.Problem
	warn := func(format string, args ...any) {
		out = append(out, spec.Problem{Path: use.Path, Warning: true, Message: fmt.Sprintf(format, args...)})
	}
	texts := textsOf(set)
	if names := b.unread(use.Env, texts); len(names) > 0 {
		warn("the built-in Program ignores %s. To see what it supports, run: supctl images %s", strings.Join(names, ", "), b.Name())
	}

	var p *process
	index := indexOfProcess(set, use)
	if tooLarge(set, texts) {
		warn("the definition is too large to check its files, or where %s stores its data. "+
			"The node checks the data's location when the server starts", b.Name())
	} else if index >= 0 {
		p = b.processOf(set, index, texts, b.newSetEnv(use.Image, set))
		if message, _ := p.dataWarning(); message != "" {
			warn("%s", message)
		}
		if message := p.fileWarning(); message != "" {
			warn("%s", message)
		}
	}

	out = append(out, b.VolumeProblems(set, use)...)
	if index == 0 {
		out = append(out, b.tlsProblems(set)...)
		out = append(out, b.bucketProblems(set)...)
	}
	if index >= 0 {
		for _, r := range b.differences(use.Env, texts, p) {
			out = append(out, spec.Problem{Path: use.Path, Warning: r.Effect != Refused, Message: r.Text})
		}
	}
	return out
}

// indexOfProcess returns the index of the process that uses an image, or -1 for an init step.
func indexOfProcess(set *spec.StatefulSetSpec, use spec.ImageUse) int {
	for i := range set.Processes {
		if use.Path == fmt.Sprintf("spec.processes[%d].image", i) {
			return i
		}
	}
	return -1
}

// Adapt returns a sentence that explains how to derive a Program for an image from the built-in one.
func (b *BuiltIn) Adapt(image string) string {
	return fmt.Sprintf("To get a copy of the Program that you can adapt and apply, run: supctl images %s --name %s", b.Name(), spec.Repository(image))
}

// bitnamiTag matches tags such as 7.2.5-debian-12-r0.
var bitnamiTag = regexp.MustCompile(`:([^:/@]+-(?:debian|ol|photon|centos)-\d+-r\d+)(?:@|$)`)

// bitnamiMarker returns a tag, path or variable that only Bitnami images have. Their mirrors can have any name.
func bitnamiMarker(image string, e spec.Exec) string {
	if m := bitnamiTag.FindStringSubmatch(image); m != nil {
		return "the tag " + m[1]
	}
	for _, m := range e.Mounts {
		if spec.Covers("/bitnami", m.MountPath) || spec.Covers("/opt/bitnami", m.MountPath) {
			return m.MountPath
		}
	}
	for _, v := range e.Env {
		if strings.HasPrefix(v.Name, "BITNAMI_") {
			return v.Name
		}
	}
	return ""
}

// textsOf joins all text that could pass a variable or directory name to the processes: commands, values and files.
func textsOf(set *spec.StatefulSetSpec) string {
	var all []string
	for _, use := range set.Images() {
		all = slices.Concat(all, use.Command, use.Args, []string{use.WorkingDir})
		for _, v := range use.Env {
			all = append(all, v.Value)
		}
	}
	for _, p := range set.Processes {
		for _, f := range p.Files {
			all = append(all, f.Content)
		}
	}
	return strings.Join(all, "\n")
}

// unread lists the variables that are meant for the software, and that neither the Program nor the definition reads.
func (b *BuiltIn) unread(env spec.Env, texts string) (names []string) {
	if len(env) == 0 {
		return nil
	}
	family, reads := regexp.MustCompile("^("+b.family+")$"), b.listed(func(r Row) string { return r.Variables })
	for _, v := range env {
		if family.MatchString(v.Name) && !reads.MatchString(v.Name) && !strings.Contains(texts, v.Name) {
			names = append(names, v.Name)
		}
	}
	return names
}
