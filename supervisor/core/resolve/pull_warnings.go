package resolve

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

// This file warns about the ways in which a process in an image differs from a container, as far as its definition shows them.

var (
	// needsPID1 matches the visible signs that a program expects to be process 1.
	needsPID1 = regexp.MustCompile(`\bkill(\s+-\S+(\s+[A-Z]+)?)?\s+1(\s|;|$)|/proc/1/fd/[12]\b|^/init$`)
	// runsPing matches ping as a command, and not as the argument of a database's client.
	runsPing = regexp.MustCompile(`(?m)(^|[;&|(!]|\b(until|while|if|do|then|exec)\s|sh\s+-\w*c\s)\s*(\S*/|busybox\s+)?(ar)?ping6?\s+\S`)
)

// runtimeCapabilities are the capabilities that container runtimes give to root by default.
var runtimeCapabilities = strings.Fields(`AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE NET_RAW
	SETFCAP SETGID SETPCAP SETUID SYS_CHROOT`)

func runtimeWarnings(t spec.Template) (warnings []spec.Problem) {
	warn := func(path string, messages []string) {
		for _, message := range messages {
			warnings = append(warnings, spec.Problem{Path: path, Warning: true, Message: message})
		}
	}
	for i, p := range t.Processes {
		if p.Runtime() == spec.PulledImage {
			warn(fmt.Sprintf("spec.processes[%d]", i), processDifferences(p, i == 0))
		}
	}
	for i, step := range t.Init {
		if step.Runtime() == spec.PulledImage {
			warn(fmt.Sprintf("spec.init[%d]", i), pingWarning(commandTexts(step.Exec), step.Privileges))
		}
	}
	return warnings
}

func commandTexts(e spec.Exec) []string {
	return []string{strings.Join(slices.Concat(e.Command, e.Args), " "), strings.Join(e.Command, " ")}
}

func processDifferences(p spec.Process, isMain bool) (messages []string) {
	texts := commandTexts(p.Exec)
	for _, name := range slices.Sorted(maps.Keys(p.Hooks)) {
		texts = append(texts, strings.Join(p.Hooks[name].Command, " "))
	}
	if slices.ContainsFunc(texts, needsPID1.MatchString) {
		messages = append(messages, "the process does not run as PID 1, "+
			"so \"kill 1\" has no effect, /proc/1/fd/1 is not its log, and an init system such as s6-overlay refuses to start")
	}
	messages = append(messages, pingWarning(texts, p.Privileges)...)

	capabilities, _ := p.CapabilityList()
	added := slices.DeleteFunc(capabilities, func(name string) bool { return slices.Contains(runtimeCapabilities, name) })
	gainsNothing := p.NoNewPrivs == nil || *p.NoNewPrivs
	if len(added) > 0 && p.AsRoot() && gainsNothing && builtin.Of(p.Exec) == nil {
		messages = append(messages, "if the entry point switches to another user, its program cannot regain "+added[0]+" as a file capability. "+
			"To allow that, set noNewPrivileges to false (allowPrivilegeEscalation: true in a manifest)")
	}

	if isMain && len(p.Ports) > 0 && p.Readiness == nil {
		messages = append(messages, "the process has a port but no readiness probe, so a member counts as ready while its entry point "+
			"is still preparing the server or is about to fail. Add a readiness probe")
	}
	return messages
}

func pingWarning(texts []string, privileges spec.Privileges) []string {
	capabilities, _ := privileges.CapabilityList()
	if slices.Contains(capabilities, "NET_RAW") || !slices.ContainsFunc(texts, runsPing.MatchString) {
		return nil
	}
	return []string{"ping usually needs the capability NET_RAW, which a program in an image does not get by default. Add it to capabilities"}
}
