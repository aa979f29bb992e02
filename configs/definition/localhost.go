package definition

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

var localhost = regexp.MustCompile(`(^|[^\w.-]|-h)(localhost|127\.0\.0\.1|\[::1\])($|[^\w.-])`)

func namesLocalhost(s string) bool {
	for _, name := range []string{"localhost", "127.0.0.1", "[::1]"} {
		for at := 0; ; at++ {
			i := strings.Index(s[at:], name) // the regular expression is too slow for the whole text
			if i < 0 {
				break
			}
			if at += i; localhost.MatchString(s[max(at-2, 0):min(at+len(name)+1, len(s))]) {
				return true
			}
		}
	}
	return false
}

// OnlyWithoutPool reports whether d is one of WarningsWithoutPool.
func (d Diagnostic) OnlyWithoutPool() bool { return d.onlyWithoutPool }

// WarningsWithoutPool returns the warnings that do not apply if the set gets network mode Pool.
func (d *Definition) WarningsWithoutPool() (out []Diagnostic) {
	if s, ok := d.Object.(*spec.StatefulSet); ok {
		for _, p := range localhostWarnings(&s.Spec) {
			diag := d.Diagnose(p)
			diag.onlyWithoutPool = true
			out = append(out, diag)
		}
	}
	return out
}

// localhostWarnings returns one warning for each process that assumes that localhost is the member itself.
func localhostWarnings(s *spec.StatefulSetSpec) (out []spec.Problem) {
	if s.Network.Mode != "" && s.Network.Mode != spec.NetworkMember {
		return nil // the set explicitly uses the node's network, or has its own
	}
	for i, p := range s.Processes {
		field := usesLocalhost(p)
		if field == "" {
			continue
		}
		own := "${member.ip}"
		if p.IsContainer() {
			own = "fieldRef status.podIP"
		}
		out = append(out, spec.Problem{Path: fmt.Sprintf("spec.processes[%d].%s", i, field), Warning: true, Message: "on a cluster without an address pool, " +
			"localhost is shared with the node, so another member might respond. Use the member's own address instead (" + own + ")"})
	}
	return out
}

// usesLocalhost returns the first field that refers to localhost, or "". Apart from probes it checks only containers,
// whose authors expected a private network.
func usesLocalhost(p spec.Process) string {
	in := func(texts ...string) bool { return slices.ContainsFunc(texts, namesLocalhost) }
	for _, k := range p.Probes() {
		probe := *k.At
		if probe == nil {
			continue
		}
		checksLocalhost := (probe.HTTP != nil && in(probe.HTTP.Host)) || (probe.TCP != nil && in(probe.TCP.Host))
		if checksLocalhost || in(probe.Exec...) {
			return k.Name
		}
	}

	switch {
	case !p.IsContainer():
		return ""
	case in(p.Command...):
		return "command"
	case in(p.Args...):
		return "args"
	}
	for _, name := range slices.Sorted(maps.Keys(p.Hooks)) {
		if h := p.Hooks[name]; in(h.Command...) || (h.HTTP != nil && in(h.HTTP.Host)) {
			return "hooks." + name
		}
	}
	if i := slices.IndexFunc(p.Env, func(v spec.EnvVar) bool { return in(v.Value) }); i >= 0 {
		return fmt.Sprintf("env[%d]", i)
	}
	return ""
}
