package keeper

import (
	"strings"
	"time"

	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/network"
	"supd/supervisor/sys/argv"
	"supd/supervisor/sys/quota"
	"supd/supervisor/sys/xslices"
)

// Protocol is the version of the socket's protocol; keeper and client each refuse a peer below MinProtocol.
//
// A keeper silently ignores fields that it does not know. Where that is harmless, a field is added within a version:
// Run.Log, Run.Grace, Settings.Place, Request.Changes, Exec.Confined, Exec.PrivateIPC, Exec.Volumes, SecretEnv.Text, SecretEnv.Origin,
// Exec.ImageVolumes, Exec.ImageFiles, Start.ImportedUnit, Session.Mounts, Mount.OnDataDisk, Mount.Replaces and Mount.IfPossible (the keeper of release 0.1.0 mounts it or refuses).
// Any other field needs a new version, and the client must not send it to an older keeper.
const (
	Protocol    = 8
	MinProtocol = 2
)

// Address is a member's own address. It requires protocol 3.
type Address = network.Address

// ImageProtocol is the lowest protocol version that supports Exec.Root.
const ImageProtocol = 6

// SeccompProtocol is the lowest protocol version that supports Exec.Seccomp.
const SeccompProtocol = 7

// UnitProtocol is the lowest protocol version that supports Start.Unit and Exec.IgnoreSIGPIPE.
const UnitProtocol = 8

// LayerFiles is the directory in a Root.Layer that holds the files which programs have created or changed.
const LayerFiles = launch.LayerFiles

// When a process keeps failing, the keeper renames its LayerFiles and restarts it on new ones.
const (
	// ReplacedLayerPrefix begins the name of files on which the process may have worked. supd removes them.
	ReplacedLayerPrefix = "replaced."
	// FailedLayerFiles are the latest replacement on which every run has failed too.
	FailedLayerFiles = "failed"
)

// ProtocolOf returns the lowest protocol version that supports everything in e.
func ProtocolOf(e *Exec) int {
	if e.IgnoreSIGPIPE {
		return UnitProtocol
	}
	if e.Seccomp {
		return SeccompProtocol
	}
	if !e.Root.IsZero() {
		return ImageProtocol
	}
	if e.HasSecretArgs() {
		return SecretArgsProtocol
	}
	if e.Isolated || !e.Address.IsZero() {
		return 3
	}
	return MinProtocol
}

// Settings are the options that Update can change while a process runs.
type Settings struct {
	StopSignal   string        `json:"stopSignal,omitempty"`  // default SIGTERM
	StopTimeout  time.Duration `json:"stopTimeout,omitempty"` // 0 = kill immediately
	BackoffFirst time.Duration `json:"backoffFirst,omitempty"`
	BackoffMax   time.Duration `json:"backoffMax,omitempty"`
	// NeverOn: exit codes after which the process is Failed and not restarted.
	NeverOn []int `json:"neverOn,omitempty"`
	// RestartingPID is a main process that supd is restarting. If its preStop hook ends it, Exit.Why reports that.
	RestartingPID int `json:"restartingPID,omitempty"`
	// LogMax: bytes kept of a start's log, and of all earlier ones; 0 = memberlog.DefaultMax.
	LogMax int64 `json:"logMax,omitempty"`
	// Fence: the process may run only while the node's lease is valid (see Client.Renew). Without a renewal it gets its
	// stop signal when a third of the lease is left, and is killed KillBefore the lease expires. Update cannot unset
	// Fence while the process runs.
	Fence bool `json:"fence,omitempty"`
	// PreStop is run before the stop signal by Client.Halt, and by nothing else. nil = none.
	PreStop *PreStop `json:"preStop,omitempty"`
	// Place is the process's position in the start order of its member, from 1 on. When the host shuts down, the last
	// one is stopped first. 0 = the member has no other process.
	Place int `json:"place,omitempty"`
}

// Types that package launch defines.
type (
	// Exec describes how to run a process: program, environment, user and mounts. Start and Run share it.
	Exec = launch.Exec
	// Mount is a bind mount in a member's private mount namespace.
	Mount = launch.Mount
	// Root makes an unpacked image the root file system of a program.
	Root = launch.Root
	// Volume identifies a data directory.
	Volume = launch.Volume
	// SecretEnv is an environment variable whose value the keeper reads from a file at each start of a process.
	SecretEnv = launch.SecretEnv
	// ErrExec reports at which step a program failed to start, and why. Use errors.As with a *ErrExec.
	ErrExec = launch.ErrExec
)

// The descriptor numbers under which member processes inherit the lock and the tether.
const (
	LockFD   = launch.LockFD
	TetherFD = launch.TetherFD
)

// The directories that Exec.PrivateIPC replaces.
const (
	SharedMemory  = launch.SharedMemory
	MessageQueues = launch.MessageQueues
)

// HostAny is the Mount.HostType of a path that may be anything.
const HostAny = launch.HostAny

// VolumeAt identifies the directory that the caller sees at path.
func VolumeAt(path string) (Volume, error) { return launch.VolumeAt(path) }

// CapabilityNames returns the valid names for Exec.Capabilities, in the kernel's order.
func CapabilityNames() []string { return launch.CapabilityNames() }

// RlimitNames returns the valid names for Exec.Rlimits, sorted.
func RlimitNames() []string { return launch.RlimitNames() }

// Limits bound the combined resource usage of a process and its descendants. If they cannot be set, nothing is started
// (*ErrExec, step "limits").
type Limits = cgroup.Limits

// Start describes one process of a member. The keeper writes all of it to a record (0600) and restarts the process from
// there.
type Start struct {
	Member  string `json:"member"`  // "default/web-0"
	Process string `json:"process"` // "main"
	Epoch   uint64 `json:"epoch"`
	Exec
	Limits *Limits `json:"limits,omitempty"` // nil = none
	Lock   string  `json:"lock,omitempty"`   // lock file, created if missing; "" = one in the keeper's own directory
	LogDir string  `json:"logDir,omitempty"` // "" = output is discarded
	Output string  `json:"output,omitempty"` // OutputFile or OutputPipe; "" = OutputFile
	// With Notify the program gets NOTIFY_SOCKET, and its messages are shown in Status.Notify. With Watchdog it also
	// gets WATCHDOG_USEC, and periods without WATCHDOG=1 are counted. Its Runs get neither.
	Notify   bool          `json:"notify,omitempty"`
	Watchdog time.Duration `json:"watchdog,omitempty"`
	// Decided is when the caller decided on the start, on CLOCK_BOOTTIME. With Fence, the start is refused (ErrNoLease)
	// if the lease has lapsed since then, even if it was renewed later. 0 = now.
	Decided time.Duration `json:"decided,omitempty"`
	Unit    *Unit         `json:"unit,omitempty"`
	// ImportedUnit is the systemd unit that decides whether the process restarts. The keeper then waits for Client.Attach.
	ImportedUnit string `json:"importedUnit,omitempty"`
	Settings
}

// Unit makes the keeper stop and restart a process as systemd does. SIGCONT follows the stop signal.
type Unit struct {
	// SignalAll sends the stop signal to all descendants at once, and also to those that outlive an unprompted exit.
	SignalAll bool `json:"signalAll,omitempty"`
	// Before each restart in place, the Scratch directories are emptied, and then the Init steps must succeed.
	Scratch []string   `json:"scratch,omitempty"`
	Init    []InitStep `json:"init,omitempty"`
}

// InitStep is a Run that has an Epoch, with a name for messages.
type InitStep struct {
	Name string `json:"name"`
	Run
}

// The outputs of Start.
const (
	OutputFile = "file" // the process writes directly to the log file
	OutputPipe = "pipe" // the process has a pipe, owned by its user, which the keeper copies into the file
)

// Run is a short command beside a member, in the member's aux cgroup: a probe or an init step.
//   - A probe has no Epoch and does not inherit the lock. While its process runs, it gets the secrets that the
//     process was started with, regardless of its own Secrets.
//   - An init step has an Epoch, because it is part of a start. It is refused if the epoch was abandoned, takes the
//     lock that the process will take (ErrLocked), and never runs twice concurrently, even if the keeper is replaced.
type Run struct {
	Member  string `json:"member"`
	Process string `json:"process"`
	Epoch   uint64 `json:"epoch,omitempty"`
	Exec
	Lock    string        `json:"lock,omitempty"`    // as in Start; used only with an Epoch
	Timeout time.Duration `json:"timeout,omitempty"` // 0 = DefaultRunTimeout
	// Renewable means that Timeout starts again whenever the output reports progress (see ProgressScanner). The keepers of
	// release 0.3.0 and earlier ignore it.
	Renewable bool `json:"renewable,omitempty"`
	// MaxOutput: bytes of stdout and stderr kept, from the start; 0 = DefaultMaxOutput.
	MaxOutput int `json:"maxOutput,omitempty"`
	// Fence: as in Settings; with an Epoch it is killed as soon as the lease lapses.
	Fence   bool          `json:"fence,omitempty"`
	Decided time.Duration `json:"decided,omitempty"` // as in Start
	// Log is a file to which the output is streamed. With it, the last MaxOutput bytes are kept instead of the first.
	Log string `json:"log,omitempty"`
	// Grace is the time between SIGTERM and SIGKILL after a timeout or after the client disconnects; 0 = none.
	Grace time.Duration `json:"grace,omitempty"`
	// Limits apply to an init step or to Cgroup; nil = none. They require protocol 3.
	Limits *Limits `json:"limits,omitempty"`
	// Cgroup gives a Run without an Epoch its own cgroup next to those of the member's processes, so that it shares no
	// limits with them. It must not be the name of a process, and requires protocol 4.
	Cgroup string `json:"cgroup,omitempty"`
}

// Defaults of Run.
const (
	DefaultRunTimeout = time.Minute
	DefaultMaxOutput  = 64 << 10
)

// RunResult is the outcome of a Run. Code is -1 if a signal killed it.
type RunResult struct {
	Code      int    `json:"code"`
	Signal    string `json:"signal,omitempty"`
	Output    []byte `json:"output,omitempty"`
	Truncated bool   `json:"truncated,omitempty"`
	TimedOut  bool   `json:"timedOut,omitempty"`
	Logged    bool   `json:"logged,omitempty"` // all of the output is in Run.Log; release 0.1.0 writes none
}

// Session is a user's command that runs alongside a live process of a member, with its user, mount namespace and host
// name. It does not inherit the lock, runs in the member's aux cgroup and is killed when the process exits.
type Session struct {
	Member  string    `json:"member"`
	Process string    `json:"process"`
	Argv    argv.List `json:"argv"`
	Env     []string  `json:"env,omitempty"`  // K=V; adds to or overrides the process's own
	Self    bool      `json:"self,omitempty"` // Argv are arguments for the keeper's own binary
	// Mounts are added in a copy of the process's mount namespace. Their sources are paths in that mount namespace.
	Mounts []Mount `json:"mounts,omitempty"`
}

// SessionResult is the outcome of a Session or Tool. Code is -1 if a signal killed it. Message explains why the keeper
// terminated it.
type SessionResult struct {
	Code    int    `json:"code"`
	Signal  string `json:"signal,omitempty"`
	Message string `json:"message,omitempty"`
}

// State is the lifecycle state of a process.
type State string

// The states. Starting, Running, Backoff and Stopping are "not gone", and prevent abandoning the epoch.
const (
	Starting State = "Starting" // a start is in progress
	Running  State = "Running"
	Backoff  State = "Backoff"  // exited; restarts at NextStart, or once its leftover processes are gone
	Stopping State = "Stopping" // asked to stop, or its leftovers are being killed
	Stopped  State = "Stopped"  // none of its processes remain
	Failed   State = "Failed"   // exited with a code in NeverOn; or its record is corrupt, and it may still run
)

// Exit describes how a process exited.
//   - Unknown: it was not the keeper's child, and the kernel did not report its exit status.
//   - OOMKilled: the kernel killed it because its cgroup or the host ran out of memory. This requires cgroup memory
//     accounting.
//   - Why: the reason given to the Restart that stopped it.
type Exit struct {
	Code      int       `json:"code"` // -1 if killed by a signal, or unknown
	Signal    string    `json:"signal,omitempty"`
	Unknown   bool      `json:"unknown,omitempty"`
	OOMKilled bool      `json:"oomKilled,omitempty"`
	Why       string    `json:"why,omitempty"`
	Late      bool      `json:"late,omitempty"` // it or a descendant was killed because it did not stop in time
	At        time.Time `json:"at,omitzero"`
}

// Status is the keeper's view of one process.
type Status struct {
	Member    string        `json:"member"`
	Process   string        `json:"process"`
	Epoch     uint64        `json:"epoch"`
	PID       int           `json:"pid,omitempty"`
	State     State         `json:"state"`
	Restarts  int           `json:"restarts,omitempty"` // in place, since Start
	OOMKills  int           `json:"oomKills,omitempty"` // exits since Start that were OOMKilled
	StartedAt time.Time     `json:"startedAt,omitzero"` // of the process that runs, or ran last
	LastExit  Exit          `json:"lastExit,omitzero"`  // At is zero if it has not exited since Start
	NextStart time.Time     `json:"nextStart,omitzero"` // in Backoff
	KillAt    time.Time     `json:"killAt,omitzero"`    // in Stopping: when the remaining processes are killed
	Backoff   time.Duration `json:"backoff,omitempty"`  // the delay before the latest restart; 0 = none
	Message   string        `json:"message,omitempty"`  // why it is not running, or another problem
	Adopted   bool          `json:"adopted,omitempty"`  // not the keeper's child: taken over from an earlier keeper
	Notify    NotifyStatus  `json:"notify,omitzero"`
	Fence     bool          `json:"fence,omitempty"`   // it runs only while the node's lease holds
	Fenced    bool          `json:"fenced,omitempty"`  // it is stopping or has stopped because the lease lapsed
	PreStop   bool          `json:"preStop,omitempty"` // the keeper has its preStop hook
	Place     int           `json:"place,omitempty"`   // as in Settings
	// StopTimeout is as in Settings. The keeper of release 0.1.0 leaves it out, and Place too.
	StopTimeout time.Duration `json:"stopTimeout,omitempty"`
	// Held: the process is in Backoff, and restarts only when supd requests it (Client.Restart). It was down while no
	// keeper was running or while the host was suspended, so the member may have been started on another node.
	Held bool `json:"held,omitempty"`
	// AwaitsUnit is the ImportedUnit of a process in Backoff that has left nothing behind, and restarts only after Client.Attach.
	AwaitsUnit string `json:"awaitsUnit,omitempty"`
	// Unreachable is the host network fault that prevents clients from reaching the member's address, or "".
	Unreachable string `json:"unreachable,omitempty"`
}

// NotifyStatus is what a process started with Notify has reported by sd_notify since its last exec.
type NotifyStatus struct {
	Ready     bool   `json:"ready,omitempty"`     // READY=1
	Reloading bool   `json:"reloading,omitempty"` // RELOADING=1, until the next READY=1
	Stopping  bool   `json:"stopping,omitempty"`  // STOPPING=1
	Text      string `json:"text,omitempty"`      // STATUS, one line; a change of it alone wakes no List
	Errno     int    `json:"errno,omitempty"`
	Extending bool   `json:"extending,omitempty"` // an EXTEND_TIMEOUT_USEC sent before READY=1 still runs

	// The keeper evaluates the watchdog itself, so that a timely ping changes nothing.
	//   - Watched: READY=1 or WATCHDOG=1 has arrived, and pings are expected since.
	//   - Missed: whole periods since the last ping, up to 100.
	//   - Trigger: WATCHDOG=trigger has arrived.
	Watched bool `json:"watched,omitempty"`
	Missed  int  `json:"missed,omitempty"`
	Trigger bool `json:"trigger,omitempty"`
}

// Gone reports whether the process and all its descendants have exited.
func (s Status) Gone() bool { return s.State == Stopped || s.State == Failed }

// Table is all of a keeper's processes, sorted by member and process.
type Table struct {
	// Version: grows with every change; also larger than any of an earlier keeper's.
	Version uint64 `json:"version"`
	Hooks   bool   `json:"hooks,omitempty"` // always true; without it an older supd assumes no Settings.PreStop
	// NoMounts means that the keeper may not create mount namespaces. The keeper of 0.3.0 omits this.
	NoMounts bool `json:"noMounts,omitempty"`
	// Guarded: fenced processes are killed at lease expiry even if the keeper dies. Release 0.1.0 omits this.
	Guarded   bool     `json:"guarded,omitempty"`
	Processes []Status `json:"processes"`
	// Only names the members that changed, in a response to Changes. Processes then lists all processes of these
	// members and no others. If Only is empty, the table is complete.
	Only []string `json:"only,omitempty"`
	// GivenUp is the highest epoch abandoned for any member; 0 = none, or an older keeper.
	GivenUp uint64 `json:"givenUp,omitempty"`
	// NetworkFaults are all faults of the host's network that the keeper cannot repair, each with a command.
	// FaultDetails are the same faults as fields. Keepers up to release 0.2.0 omit them.
	NetworkFaults []string        `json:"networkFaults,omitempty"`
	FaultDetails  []network.Fault `json:"faultDetails,omitempty"`
	// Fault describes a failure in the keeper itself and what to do about it, or is "".
	Fault string `json:"fault,omitempty"`
}

// Find returns the status of one process.
func (t Table) Find(member, process string) (Status, bool) {
	return xslices.Find(t.Processes, func(s Status) bool { return s.Member == member && s.Process == process })
}

// Info describes a keeper.
type Info struct {
	Version     string   `json:"version"`
	Protocol    int      `json:"protocol"`
	PID         int      `json:"pid"`
	Boot        string   `json:"boot"`                  // the host's boot id
	Cgroup      string   `json:"cgroup,omitempty"`      // directory of the members' cgroups; "" = process groups only
	Controllers []string `json:"controllers,omitempty"` // which of memory, cpu, pids and io Limits may use
	Lease       *Lease   `json:"lease,omitempty"`       // nil if the keeper has received none in this boot
	Binary      string   `json:"binary,omitempty"`      // the path that it checks for a newer version
	Goroutines  int      `json:"goroutines,omitempty"`

	Upgrades Upgrades `json:"upgrades,omitzero"`
}

// Upgrades counts the upgrades in place since the keeper's process was started.
type Upgrades struct {
	Done    int       `json:"done,omitempty"`
	From    string    `json:"from,omitempty"` // the version before this one
	At      time.Time `json:"at,omitzero"`
	Refused string    `json:"refused,omitempty"` // why the latest attempt failed; "" if it succeeded
}

// Request is a call on the socket: one line of JSON. A connection carries one call at a time.
type Request struct {
	Op       string        `json:"op"`
	Protocol int           `json:"protocol,omitempty"`
	Start    *Start        `json:"start,omitempty"`
	Run      *Run          `json:"run,omitempty"`
	Session  *Session      `json:"session,omitempty"`
	Tool     *WireTool     `json:"tool,omitempty"`
	Quota    *Quota        `json:"quota,omitempty"`
	Settings *Settings     `json:"settings,omitempty"`
	Lease    *Lease        `json:"lease,omitempty"`
	Member   string        `json:"member,omitempty"`
	Process  string        `json:"process,omitempty"`
	Epoch    uint64        `json:"epoch,omitempty"`
	Locks    []string      `json:"locks,omitempty"`
	After    uint64        `json:"after,omitempty"`
	Timeout  time.Duration `json:"timeout,omitempty"` // restart: the stop timeout; stop: an upper bound, 0 = none
	Reason   string        `json:"reason,omitempty"`
	Signal   string        `json:"signal,omitempty"`
	Unit     string        `json:"unit,omitempty"`
	Binary   string        `json:"binary,omitempty"`
	Path     string        `json:"path,omitempty"`
	Hook     bool          `json:"hook,omitempty"`    // of a stop: with the preStop hook
	Changes  bool          `json:"changes,omitempty"` // of a list: see Table.Only
	Dirs     []string      `json:"dirs,omitempty"`
	Caller   int           `json:"caller,omitempty"` // the PID that does not count as a user of Dirs

	Endpoints map[string]network.Endpoint `json:"endpoints,omitempty"`
	Forward   *network.ForwardRequest     `json:"forward,omitempty"`
}

// needs returns the lowest protocol version that supports the request.
func (q *Request) needs() int {
	switch {
	case q.Tool != nil:
		return max(ToolProtocol, ProtocolOf(&q.Tool.Exec))
	case q.Run != nil && q.Run.Cgroup != "":
		return max(4, ProtocolOf(&q.Run.Exec))
	case q.Quota != nil:
		return 4
	case q.Start != nil && q.Start.Unit != nil:
		return max(UnitProtocol, ProtocolOf(&q.Start.Exec))
	case q.Start != nil:
		return ProtocolOf(&q.Start.Exec)
	case q.Run != nil && q.Run.Limits != nil:
		return max(3, ProtocolOf(&q.Run.Exec))
	case q.Session != nil && !q.Session.Argv.IsText():
		return 3
	case q.Run != nil:
		return ProtocolOf(&q.Run.Exec)
	}
	return MinProtocol
}

// String describes the request for messages.
func (q *Request) String() string {
	member, process := q.Member, q.Process
	switch {
	case q.Start != nil:
		member, process = q.Start.Member, q.Start.Process
	case q.Run != nil:
		member, process = q.Run.Member, q.Run.Process
	case q.Tool != nil:
		member, process = q.Tool.Member, q.Tool.Name
	}
	return strings.TrimSpace(q.Op + " " + member + " " + process)
}

// Response is the answer to a Request: one line of JSON.
type Response struct {
	Error    *WireError         `json:"error,omitempty"`
	Info     *Info              `json:"info,omitempty"`
	Table    *Table             `json:"table,omitempty"`
	Outdated []OutdatedProcess  `json:"outdated,omitempty"`
	Result   *RunResult         `json:"result,omitempty"`
	Started  bool               `json:"started,omitempty"` // the Session has started; a second response reports its exit
	Session  *SessionResult     `json:"session,omitempty"`
	Secrets  []SecretStatus     `json:"secrets,omitempty"`
	Quota    *quota.Usage       `json:"quota,omitempty"`
	Users    map[string]DirUser `json:"users,omitempty"`

	Blocked map[string]network.Fault `json:"blocked,omitempty"`
	// Restricted answers a forward request. A keeper that ignores its Restrictions omits this.
	Restricted *RestrictResult `json:"restricted,omitempty"`
}

// MaxLine bounds a request; an environment of that size could not be exec'ed anyway.
const MaxLine = 8 << 20
