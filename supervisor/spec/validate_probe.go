package spec

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// maxNotifyFailures is the maximum number of missed pings that the keeper counts.
const maxNotifyFailures = 100

// probe checks one probe. name is its kind, such as ProbeLiveness.
func (v *validator) probe(at, name string, p *Probe) {
	if p == nil {
		return
	}

	answers := name == ProbeRole || name == ProbeMayStop // these probes need a response
	var kinds []string
	for _, k := range []struct {
		name string
		set  bool
	}{{"exec", len(p.Exec) > 0}, {"http", p.HTTP != nil}, {"tcp", p.TCP != nil}, {"grpc", p.GRPC != nil}, {"notify", p.Notify}} {
		if k.set {
			kinds = append(kinds, k.name)
		}
	}
	switch {
	case len(kinds) == 0 && answers:
		v.bad(at, "either exec or http is required")
	case len(kinds) == 0:
		v.bad(at, "one of exec, http, tcp, grpc or notify is required. A path and a port belong inside http")
	case len(kinds) > 1:
		v.bad(at, "a probe can use only one method, but this one specifies %s", strings.Join(kinds, " and "))
	case answers && kinds[0] != "exec" && kinds[0] != "http":
		v.bad(at+"."+kinds[0], "a %s probe must use exec or http, because it needs a response from the process", name)
	}

	if p.StopTimeout != nil {
		v.positive(at+".stopTimeout", p.StopTimeout)
		if name != ProbeStartup && name != ProbeLiveness {
			v.bad(at+".stopTimeout", "stopTimeout is valid only for startup and liveness probes, because other probes do not restart the process")
		}
	}
	if p.Notify && strings.HasSuffix(at, ".liveness") && p.FailureThreshold > maxNotifyFailures {
		v.bad(at+".failureThreshold",
			"must be at most %d for a notify probe, because supd stops counting missed watchdog pings at that number", maxNotifyFailures)
	}

	if len(p.Exec) > 0 && strings.TrimSpace(p.Exec[0]) == "" {
		v.bad(at+".exec[0]", "the program name must not be empty")
	}
	v.arguments(at+".exec", p.Exec)
	if p.HTTP != nil {
		v.http(at+".http", p.HTTP)
	}
	v.expect(at, p)
	v.timing(at, name, p)
}

// onlyOne checks that a member has at most one role probe and one mayStop probe.
func (v *validator) onlyOne(at string, ps []Process, name string) {
	first := ""
	for i := range ps {
		for _, k := range ps[i].Probes() {
			switch {
			case k.Name != name || *k.At == nil:
			case first == "":
				first = ps[i].Name
			default:
				v.bad(fmt.Sprintf("%s[%d].%s", at, i, name), "a member can have only one %s probe, and process %s already has one", name, first)
			}
		}
	}
}

// roleLast checks that a role probe exists, since otherwise no member ever has the role. A Program may supply the probe.
func (v *validator) roleLast(at string, s *StatefulSetSpec) {
	for i := range s.Processes {
		if s.Processes[i].Role != nil || s.Processes[i].IsContainer() {
			return
		}
	}
	v.bad(at, "roleLast requires a role probe to find the member with role %q, but no process has one", s.UpdateStrategy.RollingUpdate.RoleLast)
}

func (v *validator) http(at string, h *HTTPGet) {
	if h.Scheme != "" {
		v.oneOf(at+".scheme", strings.ToLower(h.Scheme), "http", "https")
	}
	if h.Path != "" && !strings.HasPrefix(h.Path, "/") && !strings.HasPrefix(h.Path, "${") {
		v.bad(at+".path", "%q must start with '/'", h.Path)
	}
}

func (v *validator) expect(at string, p *Probe) {
	if p.Expect == "" {
		return
	}
	if _, err := regexp.Compile(p.Expect); err != nil {
		v.bad(at+".expect", "invalid regular expression: %v", err)
	}
	if len(p.Exec) == 0 && p.HTTP == nil {
		v.bad(at+".expect", "the expect field is valid only with exec and http probes, because other probes have no output to match")
	}
}

func (v *validator) timing(at, name string, p *Probe) {
	v.notNegative(at+".initialDelay", int64(p.InitialDelay))
	v.positive(at+".period", p.Period)
	v.positive(at+".timeout", p.Timeout)
	if p.FailureThreshold < 1 {
		v.bad(at+".failureThreshold", "must be at least 1")
	}
	switch {
	case p.SuccessThreshold < 1:
		v.bad(at+".successThreshold", "must be at least 1")
	case name != ProbeReadiness && p.SuccessThreshold != 1:
		v.bad(at+".successThreshold", "must be 1 for a %s probe", name)
	}
	if name == ProbeMayStop && p.FailureThreshold > 1 {
		v.bad(at+".failureThreshold", "must be 1 for a mayStop probe, because every result takes effect immediately")
	}
}

// probePorts checks that ports named by probes and hooks exist in the member.
func (v *validator) probePorts(at string, p *Process, names map[string]string) {
	for _, k := range p.Probes() {
		probe := *k.At
		if probe == nil {
			continue
		}
		if h := probe.HTTP; h != nil {
			v.portRef(at+"."+k.Name+".http.port", h.Port, names)
		}
		if t := probe.TCP; t != nil {
			v.portRef(at+"."+k.Name+".tcp.port", t.Port, names)
		}
		if g := probe.GRPC; g != nil {
			v.portRef(at+"."+k.Name+".grpc.port", g.Port, names)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(p.Hooks)) {
		if h := p.Hooks[name].HTTP; h != nil {
			v.portRef(at+".hooks."+name+".http.port", h.Port, names)
		}
	}
}

func (v *validator) portRef(at string, ref IntOrString, names map[string]string) {
	if n, ok := ref.Int(); ok {
		if n < 1 || n > 65535 {
			v.bad(at, "must be between 1 and 65535, got %d", n)
		}
		return
	}
	switch {
	case ref == "":
		v.bad(at, "a port is required. Specify a number, or the name of one of the member's ports")
	case names[string(ref)] == "":
		v.bad(at, "the member has no port named %q%s", string(ref), DidYouMean(string(ref), slices.Sorted(maps.Keys(names))))
	}
}
