// Package unit translates a systemd service into a set. It reads the host that the service runs on, and changes nothing there.
//
// Each part of the translation takes the directives that it understands. Whatever no part has taken is reported, so a
// directive of a later systemd is never dropped silently.
//
// The parser of coreos/go-systemd is not used, because it has no line numbers, limits lines to 2 KiB, and treats comments and
// escaped backslashes in continued lines differently from systemd.
package unit

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// File is a unit, a drop-in, or the output of systemctl cat.
type File struct {
	Path string
	Text string
}

// Options control a conversion.
type Options struct {
	// Name is the set's name. The part after an @ is a template's instance. Name also names a unit whose file has no unit's name.
	Name      string
	Namespace string
	// Volumes are the directories with the service's data, or NoVolume.
	Volumes []string
	// PrivateRuntime makes each RuntimeDirectory a scratch directory, as 0.7.0 did.
	PrivateRuntime bool
	// HookPrivilegedCommands puts every ExecStartPost into the postStart hook, as releases up to 0.8.0 did.
	HookPrivilegedCommands bool
	// IgnoreSendSIGKILL keeps the stop timeout of a unit that forbids the kill, as releases up to 0.9.0 did.
	IgnoreSendSIGKILL bool
	Host              Host
}

// Finding is a warning, or a reason to refuse the unit. It never contains the value of a variable.
type Finding struct {
	File    string
	Line    int // 0 for the whole file
	Message string
	Refuses bool
}

// Result is a converted unit. Set is nil if a finding refuses the unit.
type Result struct {
	Set      *spec.StatefulSet
	Findings []Finding
	// Unit is the service's name, without ".service".
	Unit string
	// IsImported means that the unit already stands for a member.
	IsImported bool
	// PrivateDirs are the links to a dynamic user's logs and caches, which an import replaces by their targets.
	PrivateDirs []string
	// DynamicID is the user ID that takes the place of a dynamic user, or "".
	DynamicID string
}

// conversion is the state of one call of Convert.
type conversion struct {
	Options
	Result

	whole        directive // the position of findings that concern no line
	absolutePath string
	unit         unitName
	directives   map[string][]directive // those of [Service], by key
	dependencies []string               // the units that this one starts
	taken        map[string]bool
	reported     map[Finding]bool

	fixedSpecifiers, hostSpecifiers map[byte]string

	user        account
	runtimeDirs []string // those that the host shares
	variables   map[string]variable
	envFiles    spec.Env
	unsetLater  []string // the variables of those files that the commands must not see
	expanded    int      // the bytes that variables and specifiers have produced
}

func newConversion(path string, o Options) *conversion {
	return &conversion{
		Options: o, whole: directive{file: path},
		directives: map[string][]directive{}, taken: map[string]bool{}, reported: map[Finding]bool{}, variables: map[string]variable{},
	}
}

// Convert translates a unit, together with its drop-ins on the host and those that the caller passes.
func Convert(unit File, dropIns []File, o Options) Result {
	c := newConversion(unit.Path, o)
	for _, stage := range []func(){func() { c.load(unit, dropIns) }, c.checkType, c.checkSockets, c.translate, c.validate} {
		stage()

		refusals := slices.DeleteFunc(slices.Clone(c.Findings), func(f Finding) bool { return !f.Refuses })
		if len(refusals) > 0 {
			return Result{Findings: append(inOrder(refusals), c.otherWays()...)}
		}
	}
	c.Findings = inOrder(c.Findings)
	return c.Result
}

func inOrder(findings []Finding) []Finding {
	slices.SortStableFunc(findings, func(a, b Finding) int { return cmp.Or(cmp.Compare(a.File, b.File), a.Line-b.Line) })
	return findings
}

func (c *conversion) translate() {
	c.fixedSpecifiers = c.unit.specifierValues(c.absolutePath)
	c.hostSpecifiers = c.Host.specifierValues()

	name := label(cmp.Or(strings.TrimSuffix(c.Name, ".service"), string(c.unit)))
	c.Set = &spec.StatefulSet{
		APIVersion: spec.APIVersion, Kind: spec.KindStatefulSet,
		Metadata: spec.Meta{Name: name, Namespace: c.Namespace},
		Spec: spec.StatefulSetSpec{
			SystemdDefaults: true,
			Network:         spec.Network{Mode: spec.NetworkNode, Resolve: spec.ResolveHost},
		},
	}

	p := spec.Process{Name: name}
	wrapper := c.initScript()
	c.identity(&p.Exec)
	c.ownDirectories(&p.Exec)
	c.hostDirectories(&p.Exec)
	c.workingDirectory(&p.Exec)
	c.confine(&p)
	c.environment(&p.Exec)
	c.supervision(&p)
	wrapper = append(wrapper, c.limits(&p)...)

	c.initSteps(p)
	c.hooks(&p)
	c.finalKill(&p.Stop)
	c.mainCommand(&p, wrapper)
	c.Set.Spec.Processes = []spec.Process{p}

	c.pin()
	c.checkContainers()
	c.reportUntaken()
	c.Unit = string(c.unit)
}

// validate refuses what systemd accepts and supd does not.
func (c *conversion) validate() {
	set := *c.Set
	set.Spec = set.Spec.Clone()
	spec.Default(&set)
	for _, problem := range spec.Validate(&set) {
		if !problem.Warning {
			c.refuse(c.whole, "the unit would produce an invalid definition: %s: %s", problem.Path, problem.Message)
		}
	}
}

func (c *conversion) warn(d directive, format string, args ...any) {
	c.report(d, Finding{Message: fmt.Sprintf(format, args...)})
}

func (c *conversion) refuse(d directive, format string, args ...any) {
	c.report(d, Finding{Message: fmt.Sprintf(format, args...), Refuses: true})
}

func (c *conversion) report(d directive, f Finding) {
	const maxFindings = 500

	f.File, f.Line = d.file, d.line
	if d.key != "" {
		f.Message = d.String() + ": " + f.Message
	}
	if len(c.Findings) >= maxFindings {
		f = Finding{File: c.whole.file, Message: "the file has too many problems. Check that it is a systemd unit", Refuses: true}
	}
	if !c.reported[f] {
		c.reported[f] = true
		c.Findings = append(c.Findings, f)
	}
}

var notInLabel = regexp.MustCompile(`[^a-z0-9]+`)

// SetName returns the name of the set that a service is converted to by default.
func SetName(service string) string { return label(strings.TrimSuffix(service, ".service")) }

// label turns text into a name that leaves room for a suffix.
func label(text string) string {
	const longest = 48
	name := notInLabel.ReplaceAllString(strings.ToLower(text), "-")
	return cmp.Or(strings.Trim(name[:min(len(name), longest)], "-"), "service")
}

// numbered returns the name of the item that follows a number of earlier ones: data, data-2, and so on.
func numbered(name string, earlier int) string {
	if earlier == 0 {
		return name
	}
	return fmt.Sprintf("%s-%d", name, earlier+1)
}
