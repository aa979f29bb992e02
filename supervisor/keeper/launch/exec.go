package launch

import (
	"supd/supervisor/keeper/network"
	"supd/supervisor/keeper/proc"
)

// LockFD is the number under which every process of a member inherits the lock's descriptor.
const LockFD = proc.LockFD

// TetherFD is the number under which a fenced process inherits its end of the tether.
const TetherFD = 732

// SelfExe is the running binary, even if its file was replaced.
const SelfExe = "/proc/self/exe"

// Mount is a bind mount in a member's private mount namespace. Source must exist. A missing Target is created as a
// directory or an empty file, to match the source.
type Mount struct {
	Source   string `json:"source"`
	Target   string `json:"target"`
	ReadOnly bool   `json:"readOnly,omitempty"`
	// Beneath is a directory above Source in which the member may write. Links on the way to Source must not lead out
	// of it. "" means that only root can change the path of Source.
	Beneath string `json:"beneath,omitempty"`
	// IfPossible skips the mount if the keeper may not mount at all (see Exec.Hostname).
	IfPossible bool `json:"ifPossible,omitempty"`
	// OnDataDisk means that Target is on a disk that may be missing or dead. The mount point is then private.
	OnDataDisk bool `json:"onDataDisk,omitempty"`
	// Replaces unmounts what the host has mounted at Target, for this process only. The root of that mount would otherwise be
	// the mount point, and deleting that directory would detach Source from the running process.
	Replaces bool `json:"replaces,omitempty"`
	// HostType marks Beneath, or else Source, as a host path, which the keeper must check because supd runs in a
	// sandbox. It is HostAny or a definition's hostPathType. The keeper of release 0.1.0 neither checks nor creates
	// the path.
	HostType string `json:"hostType,omitempty"`
}

// SecretEnv is an environment variable whose value the keeper reads from File at each start of a process. The value is
// never written to a disk.
type SecretEnv struct {
	Name string `json:"name"`
	File string `json:"file"`
	// Text also removes a byte-order mark and the carriage return of a last CRLF. Starts by supd 0.2.0 and earlier
	// lack it, so their restarts in place keep their values. The keepers of those releases ignore it.
	Text bool `json:"text,omitempty"`
	// Origin is the optional file from which File was copied, or "". If it is gone, a process starts without the variable.
	// Keepers of 0.7.0 and earlier ignore it.
	Origin string `json:"origin,omitempty"`
}

// Exec describes how to run a process: program, environment, user and mounts. Start and Run share it.
type Exec struct {
	Argv []string `json:"argv"`
	Env  []string `json:"env,omitempty"` // the whole environment, K=V; nothing of the keeper's own is added
	Dir  string   `json:"dir,omitempty"` // "" = /

	SetUser bool     `json:"setUser,omitempty"` // UID, GID and Groups apply only if set
	UID     uint32   `json:"uid,omitempty"`
	GID     uint32   `json:"gid,omitempty"`
	Groups  []uint32 `json:"groups,omitempty"`
	Umask   int      `json:"umask"` // -1: the keeper's own

	// Hostname is the process's own host name; "" = the host's. It is ignored if the keeper lacks CAP_SYS_ADMIN, as
	// root does in most containers.
	Hostname   string            `json:"hostname,omitempty"`
	Mounts     []Mount           `json:"mounts,omitempty"` // empty = no mount namespace
	NoNewPrivs bool              `json:"noNewPrivs,omitempty"`
	Rlimits    map[string]uint64 `json:"rlimits,omitempty"` // "nofile", "core", ...: soft and hard limit
	Nice       *int              `json:"nice,omitempty"`
	OOMScore   *int              `json:"oomScore,omitempty"`
	Secrets    []SecretEnv       `json:"secrets,omitempty"`

	// Volumes must still be on the file systems that the caller has checked, or the program is not started (ErrExec,
	// step "volume"). Keepers up to release 0.2.0 ignore this.
	Volumes []Volume `json:"volumes,omitempty"`

	// Address puts the process into its member's network namespace; zero = the host's network.
	Address network.Address `json:"address,omitzero"`

	// ReadOnlyPaths are read-only in the private mount namespace, with everything below them except Mounts. "/" also
	// spares /dev and /proc.
	ReadOnlyPaths []string `json:"readOnlyPaths,omitempty"`

	// Confined keeps missing mount points off the host where they would intrude on others: in another user's directory,
	// and in or above one of ForeignPaths. They are created in the private mount namespace instead. Keepers up to
	// release 0.2.0 ignore this.
	Confined     bool     `json:"confined,omitempty"`
	ForeignPaths []string `json:"foreignPaths,omitempty"`

	// Isolated puts the program into pid and IPC namespaces, with a /proc and /dev/shm, that all isolated programs of
	// its member share. It needs CAP_SYS_ADMIN.
	Isolated bool `json:"isolated,omitempty"`
	// Root is the program's root file system, in which Dir, the targets of Mounts and ReadOnlyPaths are resolved. It is
	// zero for the host's.
	Root Root `json:"root,omitzero"`
	// ImageVolumes are paths in Root that exist, and that stay writable if ReadOnlyPaths has "/". ImageFiles are created in
	// Root with the given content, unless they exist. The keeper of release 0.4.0 ignores both.
	ImageVolumes []string          `json:"imageVolumes,omitempty"`
	ImageFiles   map[string]string `json:"imageFiles,omitempty"`
	// JoinsImage is set by the keeper for a session that enters the mount namespace of a program with a Root.
	JoinsImage bool `json:"joinsImage,omitempty"`
	// PrivateIPC is the IPC part of Isolated: the programs of a member share their own IPC namespace, /dev/shm and
	// /dev/mqueue, but see the host's processes. It is ignored if the keeper lacks CAP_SYS_ADMIN, and by an older
	// keeper. While a process of the member runs, its setting applies to all other programs of the member.
	PrivateIPC bool `json:"privateIPC,omitempty"`

	// Capabilities, named without CAP_, apply only if SetCapabilities is set. They form the bounding set, which grants
	// them to root. Other users get them as ambient capabilities. Without SetCapabilities, the bounding set of a program
	// in an image is imageCapabilities.
	SetCapabilities bool     `json:"setCapabilities,omitempty"`
	Capabilities    []string `json:"capabilities,omitempty"`

	// Seccomp installs the filter of package seccomp. Without NoNewPrivs, that needs CAP_SYS_ADMIN.
	Seccomp bool `json:"seccomp,omitempty"`

	// IgnoreSIGPIPE makes a write to a closed connection fail instead of killing the program.
	IgnoreSIGPIPE bool `json:"ignoreSigpipe,omitempty"`
}
