// Package render turns a member's definition into what the keeper starts and the files that the member sees.
//
// [Renderer.Render] resolves templates, users, mounts and secrets. It reads the host and changes nothing. The methods
// that write a file or create a mount point do exactly that one thing, and package storage decides when to call them.
package render

import (
	"context"
	"path/filepath"

	"golang.org/x/sys/unix"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/redact"
	"supd/supervisor/keeper"
)

// Host holds the agent options that rendering needs.
type Host struct {
	Node, DataDir                  string
	Privileged, OptionalLimits     bool
	MemberDNS, HostResolv, HostNSS string
	Hidden                         []string
	ClassDirs                      []string // of the storage classes
	LogMax                         int64
	SecretsPrefix                  string // see agent.Options
}

// Keeper is the part of the keeper that runs exec probes and holds the values of secret variables.
type Keeper interface {
	Run(ctx context.Context, r keeper.Run) (keeper.RunResult, error)
	Secrets(ctx context.Context, member, process string) ([]keeper.SecretStatus, error)
}

// hostMemory is the size of the host's memory in bytes.
func hostMemory() int64 {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // fails for a bad address only
	return int64(info.Totalram) * int64(info.Unit)
}

// Renderer renders the definition of one member.
type Renderer struct {
	Host
	Part reconcile.Part
	Set  *SetFacts
	// Paths says where the member sees its volumes.
	Paths VolumePaths
	// given holds the secrets that the member was started with. Any others are looked up on the node. If running is set,
	// an empty secret directory is not an error.
	given   SecretSources
	running bool
	// prepared is true if the member's run directory was written earlier, possibly by another version.
	prepared bool
	// Session is true for a session on a stopped member, whose programs get temporary layers.
	Session bool
	// Redactor collects the values that the member's messages must not show.
	Redactor *redact.Redactor
}

// RunDir returns the directory that holds the run directories of all members.
func RunDir(dataDir string) string { return filepath.Join(dataDir, "run") }

// Dir is the member's run directory.
func (rd Renderer) Dir() string {
	return filepath.Join(RunDir(rd.DataDir), rd.Part.Key.Namespace, rd.Part.Key.Name())
}

// LogDir returns the directory of the member's logs.
func (rd Renderer) LogDir() string { return LogDir(rd.DataDir, rd.Part.Key) }

// LogsDir returns the directory of all members' logs.
func LogsDir(dataDir string) string { return filepath.Join(dataDir, "logs") }

// LogDir returns the directory of a member's logs.
func LogDir(dataDir string, k reconcile.Key) string {
	return filepath.Join(LogsDir(dataDir), k.Namespace, k.Name())
}

// Scratch returns the path of one of the member's scratch directories.
func (rd Renderer) Scratch(name string) string { return filepath.Join(rd.Dir(), "scratch", name) }

// CheckStart refuses a start that the namespace's rules forbid or that this host cannot carry out.
func (rd Renderer) CheckStart() error {
	if err := rd.checkRules(); err != nil {
		return err
	}
	if err := rd.needsRoot(); err != nil {
		return err
	}
	root := rd.Root()
	return missingPackage(rd.Part.Template, root, root.lookupUser)
}
