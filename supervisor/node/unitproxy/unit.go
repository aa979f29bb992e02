// Package unitproxy ties an imported member to its systemd unit. The unit's main process is a proxy that stands for the server,
// and supd stops and starts the member through the unit. DESIGN.md has the states, and the writers and readers of each file.
//
// The proxy has two goroutines besides its loop. One passes signals on until the proxy ends. The other halts the member during a stop,
// and the proxy waits for it.
package unitproxy

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"supd/supervisor/sys/flock"
	"supd/supervisor/sys/retry"
)

// Command is the hidden command of supd that an imported unit runs in place of its server.
const Command = "unit-proxy"

// The exit statuses by which the proxy overrules the unit's Restart. Neither systemd nor sysexits.h gives them a meaning.
const (
	// StatusRestart is the unit's RestartForceExitStatus. As the status of its ExecCondition, it skips the start.
	StatusRestart = 175
	// StatusFinal is the unit's RestartPreventExitStatus.
	StatusFinal = 176
)

// Host has the directories in which a host keeps the state of its imported units.
type Host struct {
	// GatesDir must be emptied by a boot, and DataDir must outlast it.
	GatesDir, DataDir string
}

// HostOf returns the Host of a daemon.
func HostOf(socket, dataDir string) Host {
	return Host{GatesDir: filepath.Join(filepath.Dir(socket), "units"), DataDir: dataDir}
}

// Unit is the unit of a member. For a member that was not imported on this host, its files do not exist.
type Unit struct {
	Namespace, Member string
	Gate              Gate

	agendaFile string
}

// Unit returns the unit of a member.
func (h Host) Unit(namespace, member string) Unit {
	name := namespace + "." + member
	return Unit{
		Namespace: namespace, Member: member,
		Gate: Gate(filepath.Join(h.GatesDir, name)), agendaFile: filepath.Join(h.DataDir, "units", name+agendaSuffix),
	}
}

// Units returns the units that have a proxy.
func (h Host) Units() (units []Unit, _ error) {
	files, err := fs.Glob(os.DirFS(filepath.Join(h.DataDir, "units")), "*"+agendaSuffix)
	for _, file := range files {
		namespace, member, _ := strings.Cut(strings.TrimSuffix(file, agendaSuffix), ".")
		units = append(units, h.Unit(namespace, member))
	}
	return units, err
}

func (u Unit) qualifiedMember() string { return u.Namespace + "/" + u.Member }

// readJSON leaves value unchanged if the file does not exist.
func readJSON(path string, value any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return ignoreMissing(err)
	}
	return json.Unmarshal(text, value)
}

// withLock calls do while it holds a lock on a file or a directory. how is LOCK_SH or LOCK_EX.
func withLock(ctx context.Context, path string, how int, do func() error) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	for {
		err := syscall.Flock(int(file.Fd()), how|syscall.LOCK_NB)
		if err == nil {
			return errors.Join(do(), flock.Release(file))
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) || !retry.Pause(ctx, 10*time.Millisecond) {
			return errors.Join(&fs.PathError{Op: "lock", Path: path, Err: err}, file.Close())
		}
	}
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
