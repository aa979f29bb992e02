package spec

import (
	"cmp"
	"slices"
	"time"
)

// FailoverSpec makes one member of a set the primary, and the others its replicas. The main process must have replication
// commands, either its own or those of its Program.
type FailoverSpec struct {
	// How long the primary can be down before it is replaced. The time doubles with each automatic failover in the
	// last hour, up to four times this value. It returns to this value once the set has been protected for five minutes.
	// The minimum is 3s. Default: 10s.
	After *Duration `json:"after,omitempty"`
	// If false, a failed primary is replaced only by supctl failover. Default: true.
	Automatic *bool `json:"automatic,omitempty"`
	// What happens to commits while no replica is up. With Required, they wait. With Preferred, they complete on the
	// primary alone. Default: Required, or Preferred if the set has fewer than three members.
	Synchronous string `json:"synchronous,omitempty"`
	// A key of one of the namespace's secrets, as NAME/KEY, that the main process gets as REPLICATION_PASSWORD unless it
	// defines that variable. Default: SET-replication/password, which supd generates if it does not exist.
	PasswordSecret string `json:"passwordSecret,omitempty"`
}

// Values of FailoverSpec.Synchronous.
const (
	SyncRequired  = "Required"
	SyncPreferred = "Preferred"
)

// The roles of the members of a set with failover.
const (
	RolePrimary = "primary"
	RoleReplica = "replica"
)

// Defaults and limits of failover.
const (
	DefaultFailoverAfter      = Duration(10 * time.Second)
	DefaultReplicationTimeout = Duration(time.Minute)
	DefaultRejoinTimeout      = Duration(24 * time.Hour)

	minFailoverAfter = Duration(3 * time.Second)
	maxFailoverAfter = Duration(24 * time.Hour)
	// maxFailoverReplicas bounds the work of an election, which reads every member.
	maxFailoverReplicas = 32
)

// ReplicationPasswordVariable is the variable that holds the value of FailoverSpec.PasswordSecret.
const ReplicationPasswordVariable = "REPLICATION_PASSWORD"

// GeneratedPassword returns the key that supd generates for a set that names no replication password.
func GeneratedPassword(set string) SecretRef { return SecretRef{set + "-replication", "password"} }

// Wait returns After, or its default.
func (f *FailoverSpec) Wait() time.Duration { return cmp.Or(f.After, new(DefaultFailoverAfter)).D() }

// IsAutomatic returns Automatic, or its default.
func (f *FailoverSpec) IsAutomatic() bool { return f.Automatic == nil || *f.Automatic }

// AllowsAsync reports whether the primary of a set of that size may commit alone while no replica is up.
func (f *FailoverSpec) AllowsAsync(replicas int) bool {
	return replicas <= 1 || f.Synchronous == SyncPreferred || (f.Synchronous == "" && replicas < 3)
}

// Replication holds the commands through which supd controls a database. They run like hooks of the main process, one
// at a time, and must be safe to repeat. Each command is a template.
type Replication struct {
	// Runs before the start of a member that is neither the primary nor a current replica. It clones the primary into
	// empty volumes, or rewinds existing data. Exit status 3 requests a rebuild on empty volumes.
	Rejoin []string `json:"rejoin"`
	// Makes the member replicate from the primary at SUP_PRIMARY_IP and SUP_PRIMARY_PORT.
	Follow []string `json:"follow"`
	// Disconnects the member from the primary, and applies everything that it has received. A restart of the process
	// must not reconnect it.
	Detach []string `json:"detach"`
	// Turns synchronous commit on or off, according to SUP_SYNC, and then allows writes.
	Promote []string `json:"promote"`
	// Prints one line with position=N and optionally history=ID. A primary adds replicas=N, and a replica adds
	// streaming=true or streaming=false.
	Status []string `json:"status"`
	// If true, a restart of a replica can lose its position, or writes that it has acknowledged. Default: false.
	Volatile bool `json:"volatile,omitempty"`
	// The name of the port that replicas connect to. Default: the first port of the process.
	Port string `json:"port,omitempty"`
	// The time limit for one attempt of follow, detach or promote. It starts again whenever the command prints new progress. Default: 1m.
	Timeout *Duration `json:"timeout,omitempty"`
	// The time limit for one attempt of rejoin. It starts again whenever the command prints new progress. Default: 24h.
	RejoinTimeout *Duration `json:"rejoinTimeout,omitempty"`
}

// ReplicationCommand names one of the commands of Replication.
type ReplicationCommand string

// The replication commands.
const (
	CommandRejoin  ReplicationCommand = "rejoin"
	CommandFollow  ReplicationCommand = "follow"
	CommandDetach  ReplicationCommand = "detach"
	CommandPromote ReplicationCommand = "promote"
	CommandStatus  ReplicationCommand = "status"
)

// ReplicationLog is the name of the log that the replication commands write to.
const ReplicationLog = "hook-replication"

// Commands returns the commands by name, or nil if r is nil. They share their slices with r.
func (r *Replication) Commands() map[ReplicationCommand][]string {
	if r == nil {
		return nil
	}
	return map[ReplicationCommand][]string{
		CommandRejoin: r.Rejoin, CommandFollow: r.Follow, CommandDetach: r.Detach, CommandPromote: r.Promote, CommandStatus: r.Status,
	}
}

// ProgramReplication is the part of a Program that applies only to the main process of a set with failover.
type ProgramReplication struct {
	Replication
	// A command to use instead of the Program's command.
	Command []string `json:"command,omitempty"`
	// Arguments to use instead of the Program's args.
	Args []string `json:"args,omitempty"`
	// Additional scripts. Each replaces the Program's script of the same name.
	Scripts []Script `json:"scripts,omitempty"`
	// Additional environment variables. Each replaces the Program's variable of the same name.
	Env Env `json:"env,omitempty"`
	// Additional ports. Each replaces the Program's port of the same name.
	Ports []Port `json:"ports,omitempty"`
	// A startup probe to use instead of the Program's.
	Startup *Probe `json:"startup,omitempty"`
	// A readiness probe to use instead of the Program's.
	Readiness *Probe `json:"readiness,omitempty"`
	// Stop settings to use instead of the Program's.
	Stop Stop `json:"stop,omitzero"`
}

// WithFailover returns a copy of the Program as the main process of a set with failover gets it.
func (p ProgramSpec) WithFailover() ProgramSpec {
	p = p.Clone()
	r := p.Replication
	if r == nil {
		return p
	}

	if len(r.Command) > 0 {
		p.Command = r.Command
	}
	if len(r.Args) > 0 {
		p.Args = r.Args
	}

	p.Scripts = overlay(r.Scripts, p.Scripts, func(s Script) string { return s.Name })
	p.Env = fillEnv(r.Env, p.Env)
	defaultPorts(r.Ports)
	p.Ports = overlay(r.Ports, p.Ports, func(port Port) string { return port.Name })
	p.Startup = cmp.Or(r.Startup, p.Startup)
	p.Readiness = cmp.Or(r.Readiness, p.Readiness)
	p.Role = nil
	p.Stop = Stop{Signal: cmp.Or(r.Stop.Signal, p.Stop.Signal), Timeout: cmp.Or(r.Stop.Timeout, p.Stop.Timeout)}
	return p
}

// Replication returns the replication commands of the main process. It is nil unless the template belongs to a
// definition with failover.
func (t Template) Replication() *Replication {
	if len(t.Processes) == 0 {
		return nil
	}
	return t.Processes[0].Replication
}

// fillReplication gives the main process of a set with failover its password and, unless it has its own, the commands of
// its Program. It returns the Program to merge in. prog may be nil.
func fillReplication(p *Process, prog *ProgramSpec, f *FailoverSpec) *ProgramSpec {
	p.Env = fillEnv(p.Env, Env{{Name: ReplicationPasswordVariable, FromSecret: f.PasswordSecret}})
	if prog == nil || prog.Replication == nil {
		return prog
	}
	merged := prog.WithFailover()
	if own := p.Replication; own.onlySetsLimits() {
		p.Replication = cloneReplication(&merged.Replication.Replication)
		p.Replication.Timeout = cmp.Or(own.Timeout, p.Replication.Timeout)
		p.Replication.RejoinTimeout = cmp.Or(own.RejoinTimeout, p.Replication.RejoinTimeout)
	}
	setNil(&p.Replication, merged.Replication.Replication)
	return &merged
}

// onlySetsLimits reports whether a block has nothing but time limits, and so takes the rest from its Program. r may be nil.
func (r *Replication) onlySetsLimits() bool {
	if r == nil || r.Volatile || r.Port != "" {
		return false
	}
	for _, command := range r.Commands() {
		if len(command) > 0 {
			return false
		}
	}
	return true
}

// restoreFailover adds failover to a definition or removes it, to match the template.
func (t Template) restoreFailover(s *StatefulSetSpec) {
	if t.Replication() == nil {
		s.Failover = nil
		return
	}
	setNil(&s.Failover, FailoverSpec{})
	for _, v := range t.Processes[0].Env {
		if v.Name == ReplicationPasswordVariable && v.FromSecret != "" {
			s.Failover.PasswordSecret = v.FromSecret
		}
	}
}

func defaultFailover(s *StatefulSet) {
	f := s.Spec.Failover
	if f == nil {
		return
	}
	setNil(&f.After, DefaultFailoverAfter)
	setNil(&f.Automatic, true)
	setZero(&f.PasswordSecret, GeneratedPassword(s.Metadata.Name).String())
	setZero(&s.Spec.Placement.MaxPerNode, 1)
}

func defaultReplication(p *Process) {
	r := p.Replication
	if r == nil {
		return
	}
	setNil(&r.Timeout, DefaultReplicationTimeout)
	setNil(&r.RejoinTimeout, DefaultRejoinTimeout)
	if len(p.Ports) > 0 {
		setZero(&r.Port, p.Ports[0].Name)
	}
}

func cloneFailover(f *FailoverSpec) *FailoverSpec {
	if f = clonePtr(f); f != nil {
		f.After, f.Automatic = clonePtr(f.After), clonePtr(f.Automatic)
	}
	return f
}

func cloneReplication(r *Replication) *Replication {
	if r = clonePtr(r); r != nil {
		for _, c := range []*[]string{&r.Rejoin, &r.Follow, &r.Detach, &r.Promote, &r.Status} {
			*c = slices.Clone(*c)
		}
		r.Timeout, r.RejoinTimeout = clonePtr(r.Timeout), clonePtr(r.RejoinTimeout)
	}
	return r
}

func cloneProgramReplication(r *ProgramReplication) *ProgramReplication {
	if r = clonePtr(r); r != nil {
		r.Replication = *cloneReplication(&r.Replication)
		r.Command = slices.Clone(r.Command)
		r.Args = slices.Clone(r.Args)
		r.Scripts = slices.Clone(r.Scripts)
		r.Env = slices.Clone(r.Env)
		r.Ports = slices.Clone(r.Ports)
		r.Stop.Timeout = clonePtr(r.Stop.Timeout)
		r.Startup, r.Readiness = cloneProbe(r.Startup), cloneProbe(r.Readiness)
	}
	return r
}
