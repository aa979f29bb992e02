package spec

import (
	"slices"
	"strings"
	"time"
)

// Hooks maps a hook name, one of HookNames, to its definition.
type Hooks map[string]Hook

// Hook is a step that runs at a specific point in a member's lifecycle. It runs alongside its process, with the same
// user, mounts and environment. SUP_ATTEMPT counts the attempts, and MAINPID is the ID of the running process. Command is a template.
//
// A hook must tolerate running again after it has succeeded: its node may have died before it reported the success.
type Hook struct {
	// The program to run and its arguments. It runs with the same user, environment and mounts as the process.
	Command []string `json:"command,omitempty"`
	// An HTTP request for supd to send instead of running a command. It succeeds if the response status is between 200
	// and 399. Not supported for onJoin and position.
	HTTP *HTTPGet `json:"http,omitempty"`
	// A signal, such as SIGHUP, to send to the process instead of running a command. Supported only for onPeersChanged,
	// onCertificate and onReload.
	Signal string `json:"signal,omitempty"`
	// The time limit for one attempt. Default: 10m, except for preStop, which uses the stop timeout of the process.
	Timeout *Duration `json:"timeout,omitempty"`
	// The number of times to retry the hook immediately after a failure. Default: 0.
	Retries int `json:"retries,omitempty"`
}

// Hook names. onJoin and the hooks after it apply to the member as a whole, and are defined on its main process.
const (
	// Runs after every start of its process, including in-place restarts. The process counts as started once the hook
	// succeeds. If the hook fails, the process is restarted.
	HookPostStart = "postStart"
	// Runs before the stop signal is sent for a stop or restart, and counts toward the stop timeout. The process is
	// stopped even if the hook fails. The hook does not run when a member is fenced because its node's lease is expiring.
	HookPreStop = "preStop"
	// Runs when the set's members, addresses or ports have changed since the process started or was last notified. The
	// process's templated files are regenerated before the hook runs.
	HookPeersChanged = "onPeersChanged"
	// Runs when supd has replaced the certificate in SUP_TLS_DIR of a running member, so that the process can load it. The
	// hook waits until the process has started, and is retried until it succeeds.
	HookOnCertificate = "onCertificate"
	// Runs after supd has replaced the files of a running process. With this hook, a change to the contents of those files, or
	// to the secrets that they come from, needs no restart. If the hook fails, supd restores the files and runs the hook again.
	HookOnReload = "onReload"

	// Runs before the first start of a member that joins a formed set, whether its volumes are new or reused. The hook is
	// retried until it succeeds, and then the member starts.
	HookOnJoin = "onJoin"
	// Runs on every member of a formed set after a full outage, before any member starts. It must print an integer,
	// where a higher value means newer data. The member with the highest value starts first, and member.bootstrap is true
	// only for that member.
	HookPosition = "position"
	// Runs once, on the member with the lowest ordinal, after all members of a new set have started. The set is formed
	// once the hook succeeds.
	HookOnFormed = "onFormed"
	// Runs on a member that is being removed by a scale-down, while the member is still running. The member is removed
	// once the hook succeeds. The hook does not run on the only remaining member, or when the set is deleted.
	HookOnLeave = "onLeave"
	// Runs on the healthy member with the lowest ordinal after another member has been removed and has stopped. In
	// templates, `leaver` refers to the removed member. The next removal waits for this hook.
	HookAfterLeave = "afterLeave"
)

// Moment is the point at which a hook is due.
type Moment int

// Any number of hooks can share WhileHeld, BeforeStart or OnRequest. Each of the other moments is part of a process's
// lifecycle and has exactly one hook.
const (
	// WhileHeld is once in an epoch whose start is held because the whole set was down.
	WhileHeld Moment = iota + 1
	// BeforeStart is before the init steps of each start.
	BeforeStart
	// OnRequest is when the log requests the hook for a running member.
	OnRequest
	// AfterExec is after each exec of a process, including restarts in place.
	AfterExec
	// OnNewPeers is when a running process has not been given the current list of members.
	OnNewPeers
	// BeforeStop is before each stop or restart of a process.
	BeforeStop
	// OnNewCertificate is when a running process has not loaded the member's current certificate.
	OnNewCertificate
	// OnReload is when the log has ordered a reload, and the files of a running process have been replaced.
	OnReload
)

// hookTable lists the hooks in lifecycle order. Hooks of the same moment run in this order.
var hookTable = []hookRow{
	{HookPosition, WhileHeld},
	{HookOnJoin, BeforeStart},
	{HookPostStart, AfterExec},
	{HookOnFormed, OnRequest},
	{HookPeersChanged, OnNewPeers},
	{HookOnCertificate, OnNewCertificate},
	{HookOnReload, OnReload},
	{HookPreStop, BeforeStop},
	{HookOnLeave, OnRequest},
	{HookAfterLeave, OnRequest},
}

type hookRow struct {
	name string
	when Moment
}

func findHook(match func(hookRow) bool) hookRow {
	if i := slices.IndexFunc(hookTable, match); i >= 0 {
		return hookTable[i]
	}
	return hookRow{}
}

// HookNames returns the hooks that this version supports, in lifecycle order.
func HookNames() (names []string) {
	for _, h := range hookTable {
		names = append(names, h.name)
	}
	return names
}

// MomentOf returns when a hook is due, or 0 for a hook that this version does not have.
func MomentOf(hook string) Moment {
	return findHook(func(h hookRow) bool { return h.name == hook }).when
}

// ReasonOfHook returns the reason that is shown while a failed hook blocks a member or set, such as OnJoinFailed.
func ReasonOfHook(hook string) string { return strings.ToUpper(hook[:1]) + hook[1:] + "Failed" }

// MomentOfReason returns the moment of the hook whose failure has this reason, or 0 for other reasons.
func MomentOfReason(reason string) Moment {
	return findHook(func(h hookRow) bool { return ReasonOfHook(h.name) == reason }).when
}

// Hook returns the name of the hook of a moment that has exactly one.
func (m Moment) Hook() string { return findHook(func(h hookRow) bool { return h.when == m }).name }

// In reports whether a process defines the hook of a moment that has exactly one.
func (m Moment) In(proc Process) bool {
	_, ok := proc.Hooks[m.Hook()]
	return ok
}

// PrecedesStart reports whether the moment's hooks run before any process. They run under the member's lock, and cannot be
// HTTP requests.
func (m Moment) PrecedesStart() bool { return m == WhileHeld || m == BeforeStart }

// OfMember reports whether the moment's hooks apply to the whole member rather than to one process.
func (m Moment) OfMember() bool { return m.PrecedesStart() || m == OnRequest }

// Hooked reports whether the main process has a hook.
func (t Template) Hooked(hook string) bool {
	if len(t.Processes) == 0 {
		return false
	}
	_, ok := t.Processes[0].Hooks[hook]
	return ok
}

// States of a hook.
const (
	HookSucceeded = "Succeeded"
	HookFailed    = "Failed"
)

// HookStatus is the result of a hook's latest run.
type HookStatus struct {
	Name    string `json:"name"`
	Process string `json:"process"`
	State   string `json:"state"`
	// Run identifies the request for the hook in the log. It is 0 if the log did not request the hook.
	Run uint64 `json:"run,omitempty"`
	// Attempts is the number of attempts, including those of consecutive earlier failures.
	Attempts int       `json:"attempts"`
	Message  string    `json:"message,omitempty"` // why it failed
	At       time.Time `json:"at"`
}

// HookLog returns the name of the log of a process's hook.
func (t Template) HookLog(process, hook string) string {
	if len(t.Processes) > 0 && t.Processes[0].Name == process {
		return "hook-" + hook
	}
	return "hook-" + hook + "-" + process
}

// LogNames returns the names of all logs of a member: its processes, init steps, hooks and backups.
func (t Template) LogNames() []string {
	var names []string
	for _, p := range t.Processes {
		names = append(names, p.Name)
	}
	for _, s := range t.Init {
		names = append(names, InitProcess(s.Name))
	}
	for _, p := range t.Processes {
		for _, hook := range HookNames() {
			if _, ok := p.Hooks[hook]; ok {
				names = append(names, t.HookLog(p.Name, hook))
			}
		}
	}
	if t.Configuration != nil && len(t.Processes) > 0 {
		names = append(names, t.HookLog(t.Processes[0].Name, ConfigureStep))
	}
	for _, b := range t.Backups() {
		names = append(names, BackupLog(b.Name))
	}
	if t.Replication() != nil {
		names = append(names, ReplicationLog)
	}
	return names
}

func defaultHooks(p *Process) {
	for name, h := range p.Hooks {
		if name != HookPreStop { // preStop uses the stop timeout
			setNil(&h.Timeout, DefaultHookTimeout)
		}
		if h.HTTP != nil {
			defaultHTTP(h.HTTP)
		}
		if sig, ok := SignalName(h.Signal); ok {
			h.Signal = sig
		}
		p.Hooks[name] = h
	}
}
