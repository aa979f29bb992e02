package keeper

import (
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/proc"
)

// ExitOf converts a child's wait status into an Exit dated now.
func ExitOf(ws unix.WaitStatus) Exit {
	if ws.Signaled() {
		return Exit{Code: -1, Signal: proc.SignalName(ws.Signal()), At: time.Now()}
	}
	return Exit{Code: ws.ExitStatus(), At: time.Now()}
}
