package spec

import (
	"maps"
	"slices"
)

// Clone returns a deep copy.
func (s StatefulSetSpec) Clone() StatefulSetSpec {
	s.Replicas = clonePtr(s.Replicas)
	s.Ordinals = clonePtr(s.Ordinals)
	s.Failover = cloneFailover(s.Failover)
	s.Archive = cloneArchive(s.Archive)
	s.Restore = clonePtr(s.Restore)
	s.TLS = cloneTLS(s.TLS)
	s.setConfiguration(s.Configuration())
	s.ProgressDeadline = clonePtr(s.ProgressDeadline)
	s.RevisionHistoryLimit = clonePtr(s.RevisionHistoryLimit)
	s.UpdateStrategy.RollingUpdate = clonePtr(s.UpdateStrategy.RollingUpdate)
	s.Network.setAllowed(s.Network.Allowed())
	s.Placement.NodeSelector = maps.Clone(s.Placement.NodeSelector)
	s.Placement.NodeAffinity = cloneTerms(s.Placement.NodeAffinity)
	s.Volumes = slices.Clone(s.Volumes)
	s.Scratch = slices.Clone(s.Scratch)
	s.Artifacts = slices.Clone(s.Artifacts)
	s.ImagePullSecrets = slices.Clone(s.ImagePullSecrets)

	s.Init = slices.Clone(s.Init)
	for i := range s.Init {
		s.Init[i] = cloneInit(s.Init[i])
	}
	s.Processes = slices.Clone(s.Processes)
	for i := range s.Processes {
		s.Processes[i] = cloneProcess(s.Processes[i])
	}
	return s
}

// Clone returns a deep copy.
func (p ProgramSpec) Clone() ProgramSpec {
	p.Command = slices.Clone(p.Command)
	p.Args = slices.Clone(p.Args)
	p.Env = slices.Clone(p.Env)
	p.SupplementaryGroups = slices.Clone(p.SupplementaryGroups)
	p.MountUsers = slices.Clone(p.MountUsers)
	p.Scripts = slices.Clone(p.Scripts)
	p.Directories = slices.Clone(p.Directories)
	p.Capabilities = slices.Clone(p.Capabilities)
	p.Init = slices.Clone(p.Init)
	for i := range p.Init {
		p.Init[i] = cloneInit(p.Init[i])
	}
	p.Files = slices.Clone(p.Files)
	p.Ports = slices.Clone(p.Ports)
	p.Scratch = slices.Clone(p.Scratch)
	p.Replication = cloneProgramReplication(p.Replication)
	p.Archive = cloneProgramArchive(p.Archive)
	p.TLS = cloneProgramTLS(p.TLS)
	for _, probe := range []**Probe{&p.Startup, &p.Readiness, &p.Liveness, &p.Role, &p.MayStop} {
		*probe = cloneProbe(*probe)
	}
	p.Stop.Timeout = clonePtr(p.Stop.Timeout)
	return p
}

func cloneInit(s InitStep) InitStep {
	s.Exec = cloneExec(s.Exec)
	s.Timeout, s.Limits = clonePtr(s.Timeout), cloneLimits(s.Limits)
	s.Privileges = clonePrivileges(s.Privileges)
	return s
}

func clonePrivileges(p Privileges) Privileges {
	p.Capabilities, p.ReadOnly = slices.Clone(p.Capabilities), slices.Clone(p.ReadOnly)
	p.NoNewPrivs, p.RootCapabilities = clonePtr(p.NoNewPrivs), slices.Clone(p.RootCapabilities)
	return p
}

func cloneExec(e Exec) Exec {
	e.Command, e.Args = slices.Clone(e.Command), slices.Clone(e.Args)
	e.Env, e.Mounts = slices.Clone(e.Env), slices.Clone(e.Mounts)
	e.SupplementaryGroups = slices.Clone(e.SupplementaryGroups)
	return e
}

func cloneProcess(p Process) Process {
	p.Exec = cloneExec(p.Exec)
	p.Ports, p.Files = slices.Clone(p.Ports), slices.Clone(p.Files)
	for _, k := range p.Probes() {
		*k.At = cloneProbe(*k.At)
	}
	p.Hooks = maps.Clone(p.Hooks)
	for name, h := range p.Hooks {
		h.Command = slices.Clone(h.Command)
		h.HTTP = cloneHTTP(h.HTTP)
		h.Timeout = clonePtr(h.Timeout)
		p.Hooks[name] = h
	}
	p.Backups, p.Replication = cloneBackups(p.Backups), cloneReplication(p.Replication)
	p.Stop.Timeout = clonePtr(p.Stop.Timeout)
	p.Restart.Backoff.First = clonePtr(p.Restart.Backoff.First)
	p.Restart.Backoff.Max = clonePtr(p.Restart.Backoff.Max)
	p.Restart.NeverOn = slices.Clone(p.Restart.NeverOn)
	p.MountUsers, p.Limits = slices.Clone(p.MountUsers), cloneLimits(p.Limits)
	p.Privileges = clonePrivileges(p.Privileges)
	return p
}

func cloneLimits(l *Limits) *Limits {
	if l = clonePtr(l); l != nil {
		l.Core = clonePtr(l.Core)
		l.Nice = clonePtr(l.Nice)
		l.OOMScore = clonePtr(l.OOMScore)
		l.Rlimits = maps.Clone(l.Rlimits)
	}
	return l
}

func cloneProbe(p *Probe) *Probe {
	if p == nil {
		return nil
	}
	c := *p
	c.Exec = slices.Clone(p.Exec)
	c.TCP = clonePtr(p.TCP)
	c.GRPC = clonePtr(p.GRPC)
	c.HTTP = cloneHTTP(p.HTTP)
	c.Period = clonePtr(p.Period)
	c.Timeout = clonePtr(p.Timeout)
	c.StopTimeout = clonePtr(p.StopTimeout)
	return &c
}

func cloneHTTP(h *HTTPGet) *HTTPGet {
	c := clonePtr(h)
	if c != nil {
		c.Headers = maps.Clone(c.Headers)
	}
	return c
}

func clonePtr[T any](p *T) *T {
	if p == nil {
		return nil
	}
	return new(*p)
}
