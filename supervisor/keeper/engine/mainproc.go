package engine

import (
	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/proc"
)

// mainProc is a live main process. The keeper holds no pidfd for its own children, because every fork would copy it.
// That is safe because the PID cannot be reused until the reaper has waited for it.
type mainProc struct {
	stat    proc.Stat
	own     *launch.Child // nil if it was adopted
	pidfd   int           // only if it was adopted
	mountNS mountNSState
}

// signal signals a main process. It is not an error if the process has exited.
func (k *Keeper) signal(m *mainProc, sig unix.Signal) error {
	if m.own != nil {
		return k.launch.Reaper.Signal(m.own, sig)
	}
	return proc.SignalFD(m.pidfd, sig)
}

// hasExited reports whether a main process has exited. If not, its PID has been valid up to now.
func (k *Keeper) hasExited(m *mainProc) bool {
	if m.own != nil {
		return k.launch.Reaper.HasExited(m.own)
	}
	return proc.HasExited(m.pidfd)
}

// live describes a main process for package launch.
func (k *Keeper) live(m *mainProc) launch.Live {
	return launch.Live{PID: m.stat.PID, HasExited: func() bool { return k.hasExited(m) }}
}
