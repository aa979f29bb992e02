package spec

// Probe names, as written in definitions.
const (
	ProbeStartup   = "startup"
	ProbeReadiness = "readiness"
	ProbeLiveness  = "liveness"
	ProbeRole      = "role"
	ProbeMayStop   = "mayStop"
)

// ProbeAt points to one of the probe fields of a process. *At is nil if the probe is not defined.
type ProbeAt struct {
	Name string
	At   **Probe
}

// Probes returns the probe fields of the process, in the order in which the probes gate each other.
func (p *Process) Probes() []ProbeAt {
	return []ProbeAt{
		{ProbeStartup, &p.Startup},
		{ProbeReadiness, &p.Readiness},
		{ProbeLiveness, &p.Liveness},
		{ProbeRole, &p.Role},
		{ProbeMayStop, &p.MayStop},
	}
}

// MayStopFor returns the mayStop probe for a member that runs the template own, where t is the set's newest template.
// Using the newest template makes a changed or removed probe take effect immediately. It returns nil if t has no such
// probe, or if own lacks the probe's process.
func (t Template) MayStopFor(own Template) (process string, p *Probe) {
	for i := range t.Processes {
		if t.Processes[i].MayStop == nil {
			continue
		}
		for j := range own.Processes {
			if own.Processes[j].Name == t.Processes[i].Name {
				return t.Processes[i].Name, t.Processes[i].MayStop
			}
		}
	}
	return "", nil
}
