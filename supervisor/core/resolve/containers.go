package resolve

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"supd/supervisor/core/explain"
	"supd/supervisor/core/preview"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

// listening succeeds once a program of the same user listens on a TCP port. It does not rely on the Program's scripts,
// which a container's own command may bypass.
const listening = `cat /proc/net/tcp* | awk -v uid="$(id -u)" '$4 == "0A" && (uid == 0 || $8 == uid) { found = 1 } END { exit !found }' ||
  { echo "the server is not listening yet"; exit 1; }`

// template merges the Programs into a definition.
func (im Images) template(s spec.StatefulSetSpec) (spec.Template, []spec.Problem) {
	if probe := im.serverProbe(&s); probe != nil {
		s.Processes = slices.Clone(s.Processes)
		s.Processes[0].Startup = probe
	}
	s.Processes = im.portableProbes(s.Processes)
	return spec.ResolveAs(im.users.Default, s, im.Program)
}

// portableProbes returns the processes with HTTP probes that every version of a built-in Program's package can answer. A set
// that has run with the original probes keeps them.
func (im Images) portableProbes(processes []spec.Process) []spec.Process {
	out := slices.Clone(processes)
	for i, p := range processes {
		b := builtin.Of(p.Exec)
		if b == nil || !b.NeedsPortableProbes(p) || im.builtIn(p.Image) == nil {
			continue
		}
		if _, t := im.earlier(); t == nil || !b.NeedsPortableProbes(t.Processes...) {
			out[i], _ = b.WithPortableProbes(p)
		}
	}
	return out
}

// serverProbe returns a startup probe for a main process that starts a built-in server with its own command, and that has
// no probe that shows when it is ready. Otherwise it returns nil.
func (im Images) serverProbe(s *spec.StatefulSetSpec) *spec.Probe {
	if len(s.Processes) == 0 {
		return nil
	}

	main := s.Processes[0]
	b := builtin.Of(main.Exec)
	hasProbe := main.Startup != nil || main.Readiness != nil
	if b == nil || len(main.Command) == 0 || hasProbe {
		return nil
	}
	if p := im.Program(main.Image); p == nil || !b.IsBaseOf(p) { // an unedited copy counts too
		return nil
	}

	if _, t := im.earlier(); t != nil && (len(t.Processes) == 0 || (t.Processes[0].Startup == nil && t.Processes[0].Readiness == nil)) {
		return nil // the set has run without a probe, and its server may have no TCP port
	}

	serves, mayWait := b.Serves(s)
	if !serves {
		return nil
	}

	script := listening
	if mayWait && s.PodManagementPolicy != spec.Parallel { // it could wait for members that start only when it is ready
		script = explain.SkipWithPeers + script
	}
	return &spec.Probe{
		Exec: []string{"/bin/sh", "-c", script}, Period: new(spec.Duration(time.Second)), Timeout: new(spec.Duration(10 * time.Second)),
		FailureThreshold: 1_000_000, // never interrupt a long recovery
	}
}

// Warnings returns the ways in which the template's containers will behave differently than under a container runtime.
func (im Images) Warnings(t spec.Template) []spec.Problem {
	if t.PullsImages() {
		return slices.Concat(im.openServerWarnings(), tlsWarnings(t))
	}
	return slices.Concat(im.lowPortWarnings(t), im.containerWarnings(t), tlsWarnings(t))
}

// containerWarnings returns the differences from a container runtime that do not depend on the image.
func (im Images) containerWarnings(t spec.Template) (out []spec.Problem) {
	check := func(path string, e spec.Exec, p spec.Privileges) {
		if e.Runtime() == spec.EmulatedImage && im.own(e.Image) == nil && im.builtIn(e.Image) == nil {
			out = append(out, spec.Problem{Path: path + ".image", Warning: true, Message: im.withoutProgram(e, p)})
		}
	}
	for i, p := range t.Processes {
		check(fmt.Sprintf("spec.processes[%d]", i), p.Exec, p.Privileges)
	}
	own := t.Init[len(t.Init)-len(im.set.Spec.Init):] // the steps of Programs come first
	for i, s := range own {
		check(fmt.Sprintf("spec.init[%d]", i), s.Exec, s.Privileges)
	}
	if preview.NeedsPingPermission(&im.set.Spec, t) {
		out = append(out, spec.Problem{Path: "spec", Warning: true, Message: "the members share their node's network, so ping works only for root " +
			"unless the node allows it. To allow it, run on each node: " + preview.AllowPing})
	}
	return append(out, im.openServerWarnings()...)
}

// openServerWarnings warns about built-in servers that will listen on a host's address without authentication.
func (im Images) openServerWarnings() (out []spec.Problem) {
	if im.set.Spec.Network.Mode != spec.NetworkNode || !im.hasReachableNode() {
		return nil
	}
	for i, p := range im.set.Spec.Processes {
		b := im.builtIn(p.Image)
		if b == nil {
			continue
		}
		if remedy, open := b.OpenServer(&im.set.Spec, i); open {
			out = append(out, spec.Problem{Path: fmt.Sprintf("spec.processes[%d]", i), Warning: true, Message: fmt.Sprintf(
				"%s will listen on its host's address without authentication, so anyone who can reach the host can read and change its data. To prevent that, %s",
				b.Name(), remedy)})
		}
	}
	return out
}

func (im Images) hasReachableNode() bool {
	for n := range im.view.Nodes() {
		if ip, err := netip.ParseAddr(n.HostIP); err != nil || !ip.IsLoopback() {
			return true
		}
	}
	return false
}

const howToPull = "To run the real image, apply the set with --images pull"

// withoutProgram describes how a container runs whose image has no Program.
func (im Images) withoutProgram(e spec.Exec, p spec.Privileges) string {
	sentences := []string{"no Program applies to " + e.Image + ", so the command runs directly on the node, " +
		"without the image's programs and scripts. " + howToPull}
	if e.AsRoot() && !im.rootless() && !slices.Contains(p.ReadOnly, "/") {
		sentences = append(sentences, "It runs as root, so anything that it writes outside its mounts changes the node's own files. "+
			"To prevent that, set runAsUser or readOnlyRootFilesystem")
	}
	if why := im.withheld(e.Image); why != "" {
		sentences = append(sentences, why)
	}
	return strings.Join(sentences, ". ")
}
