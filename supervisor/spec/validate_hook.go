package spec

import (
	"maps"
	"slices"
	"strings"
)

// hooks checks a process's hooks.
func (v *validator) hooks(at string, p *Process) {
	known := HookNames()
	for _, name := range slices.Sorted(maps.Keys(p.Hooks)) {
		h, at := p.Hooks[name], at+"."+name
		if !slices.Contains(known, name) {
			v.bad(at, "unknown hook %q (this version supports %s)%s", name, strings.Join(known, ", "), DidYouMean(name, known))
			continue
		}
		if _, ok := p.Hooks[HookPosition]; !ok && MomentOf(name) == WhileHeld {
			v.bad(at, "the %s hook runs only together with a position hook, but the process has none", name)
		}

		needed, allowsHTTP := "a command", !MomentOf(name).PrecedesStart()
		if allowsHTTP {
			needed = "either command or http"
		}
		allowsSignal := name == HookPeersChanged || name == HookOnCertificate || name == HookOnReload
		if allowsSignal {
			needed = "one of command, http or signal"
		}
		switch {
		case h.Signal != "" && !allowsSignal:
			v.bad(at+".signal", "the signal field is valid only for the %s, %s and %s hooks", HookPeersChanged, HookOnCertificate, HookOnReload)
		case h.Signal != "" && (len(h.Command) > 0 || h.HTTP != nil):
			v.bad(at+".signal", "the command, http and signal fields are mutually exclusive")
		case h.Signal != "":
			v.signal(at+".signal", h.Signal)
		case h.HTTP != nil && len(h.Command) > 0:
			v.bad(at+".http", "the command and http fields are mutually exclusive")
		case h.HTTP != nil && !allowsHTTP:
			v.bad(at+".http", "the %s hook cannot use http because it runs before the process starts. Use a command instead", name)
		case h.HTTP != nil:
			v.http(at+".http", h.HTTP)
		case len(h.Command) == 0:
			v.bad(at+".command", "%s is required", needed)
		case strings.TrimSpace(h.Command[0]) == "":
			v.bad(at+".command[0]", "the program name must not be empty")
		}

		v.arguments(at+".command", h.Command)
		v.positive(at+".timeout", h.Timeout)
		v.notNegative(at+".retries", int64(h.Retries))
		if stop := p.Stop.Timeout; name == HookPreStop && h.Timeout != nil && stop != nil && *h.Timeout > *stop {
			v.warn(at+".timeout",
				"the timeout is longer than stop.timeout. The preStop hook is killed after %s, which leaves the process no time to stop",
				*stop)
		}
	}
}

// sidecarHooks rejects member-level hooks on a process other than the main one.
func (v *validator) sidecarHooks(at string, hooks Hooks, main string) {
	for _, name := range HookNames() {
		if _, ok := hooks[name]; ok && MomentOf(name).OfMember() {
			v.bad(at+"."+name, "this hook applies to the whole member, so it must be defined on the main process (%s)", main)
		}
	}
}
