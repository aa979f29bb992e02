package keeper

import (
	"path/filepath"
	"slices"
)

// OwnShutdown keeps an imported server down after its own shutdown command, because a script may then work on its files.
// It is a file in the keeper's directory, since it belongs to this host's unit and must also apply while supd is down.
type OwnShutdown struct {
	// Statuses are the exit statuses of a clean shutdown.
	Statuses []int `json:"statuses"`
	// StopUnit is the command that makes the unit inactive.
	StopUnit []string `json:"stopUnit"`
}

// OwnShutdownFile returns the path of a member's OwnShutdown, given the keeper's directory.
func OwnShutdownFile(dir, member string) string {
	return filepath.Join(dir, "units", FileName(member)+".json")
}

// Matches reports whether an exit is known to be a clean shutdown. wasAnnounced means that the server had sent STOPPING=1.
func (s OwnShutdown) Matches(e Exit, wasAnnounced bool) bool {
	if e.OOMKilled {
		return false
	}
	if e.Unknown {
		return wasAnnounced
	}
	return e.Signal == "SIGTERM" || e.Signal == "SIGINT" || slices.Contains(s.Statuses, e.Code)
}
