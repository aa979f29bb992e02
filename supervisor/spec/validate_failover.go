package spec

import (
	"maps"
	"slices"
	"strings"
)

// failover checks the failover block, and the fields that depend on it or conflict with it.
func (v *validator) failover(s *StatefulSetSpec) {
	const at = "spec.failover"
	f := s.Failover
	for i, p := range s.Processes {
		switch at := indexed("spec.processes", i) + ".replication"; {
		case p.Replication == nil:
		case i > 0:
			v.bad(at, "replication commands must be defined on the main process (%s)", s.Processes[0].Name)
		case f == nil:
			v.bad(at, "replication commands run only in a set with failover. Add a failover block, or remove the commands")
		}
	}

	if f == nil {
		return
	}
	if f.After != nil && (*f.After < minFailoverAfter || *f.After > maxFailoverAfter) {
		v.bad(at+".after", "must be between %s and %s, got %s", minFailoverAfter, maxFailoverAfter, *f.After)
	}
	if f.Synchronous != "" {
		v.oneOf(at+".synchronous", f.Synchronous, synchronousModes...)
	}
	if f.PasswordSecret != "" {
		_, err := parseSecretRef(f.PasswordSecret)
		v.err(at+".passwordSecret", err)
	}

	if len(s.Volumes) == 0 {
		v.bad(at, "failover requires a volume for the database's data, but the set has no volumes")
	}
	if s.Replicas != nil && *s.Replicas > maxFailoverReplicas {
		v.bad("spec.replicas", "a set with failover can have at most %d members, got %d", maxFailoverReplicas, *s.Replicas)
	}
	if o := s.UpdateStrategy.RollingUpdate; o != nil && o.RoleLast != "" {
		v.bad("spec.updateStrategy.rollingUpdate.roleLast", "roleLast cannot be combined with failover, which always updates the primary last")
	}
	v.ownElection(s.Processes)
}

// ownElection rejects the fields through which a program reports the result of its own election.
func (v *validator) ownElection(processes []Process) {
	for i, p := range processes {
		at := indexed("spec.processes", i)
		if p.Role != nil {
			v.bad(at+".role", "a role probe cannot be combined with failover, because supd assigns the roles primary and replica")
		}
		if _, ok := p.Hooks[HookPosition]; ok {
			v.bad(at+".hooks."+HookPosition, "the position hook cannot be combined with failover, because supd chooses the primary")
		}
	}
}

// replication checks a replication block, which may be nil.
func (v *validator) replication(at string, r *Replication) {
	if r == nil {
		return
	}
	commands := r.Commands()
	for _, name := range slices.Sorted(maps.Keys(commands)) {
		command, at := commands[name], at+"."+string(name)
		switch {
		case len(command) == 0:
			v.bad(at, "a command is required")
		case strings.TrimSpace(command[0]) == "":
			v.bad(at+"[0]", "the program name must not be empty")
		}
		v.arguments(at, command)
	}
	v.replicationLimits(at, r)
}

func (v *validator) replicationLimits(at string, r *Replication) {
	v.positive(at+".timeout", r.Timeout)
	v.positive(at+".rejoinTimeout", r.RejoinTimeout)
}

// mergedFailover checks a template with failover once its Programs are merged in.
func (v *validator) mergedFailover(t Template) {
	const at = "spec.processes[0].replication"
	v.ownElection(t.Processes)
	switch r := t.Replication(); {
	case r == nil:
		v.bad("spec.failover", "failover requires replication commands, but neither the main process nor its Program defines them. "+
			"Add a replication block to the main process")
	case len(r.Rejoin) == 0 && t.Processes[0].Runtime() == EmulatedImage:
		v.bad(at+".rejoin", "a command is required, because Program %q has no replication commands", t.Processes[0].Image)
	case r.Port == "":
		v.bad(at+".port", "the main process must have a port for replicas to connect to")
	case !slices.ContainsFunc(t.Ports(), func(p Port) bool { return p.Name == r.Port }):
		v.bad(at+".port", "the member has no port named %q", r.Port)
	}
}

// programReplication checks the replication block of a Program, by checking the Program that results from it.
func (v *validator) programReplication(p *Program) {
	r := p.Spec.Replication
	if r == nil || len(v.problems) > v.warnings {
		return
	}
	v.replication("spec.replication", &r.Replication)
	merged := Program{Metadata: p.Metadata, Spec: p.Spec.WithFailover()}
	merged.Spec.Replication = nil
	for _, problem := range Errors(ValidateProgram(&merged)) {
		v.bad("spec.replication", "with this block merged in, %s is invalid: %s", problem.Path, problem.Message)
	}
}
