package manager

import (
	"context"
	"errors"
	"os"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/sys/durable"
)

// The script program-data finds the data that a server keeps outside its volumes. It takes longer to start than all other checks
// of ten seconds take to run, so the node first asks the manager whether the script's last result still holds.

const (
	// locationsFile has the server's ID, a space, and a line with a kind, a tab and a path for each location. Each start removes it.
	locationsFile = "locations"
	outsideFile   = "supd-outside"
	// checkedUntilFile has the time of the last complete check. It exists only if the server has data to protect.
	checkedUntilFile = "supd-checked-until"
)

var errUnconfirmed = errors.New("program-data must check the server's locations")

// Server is a running server that program-data has found.
type Server struct {
	PID string
	// Dir is its working directory.
	Dir string
}

// parseSoleLocation takes the content of locationsFile. The first location is the server's working directory.
func parseSoleLocation(text string) (server Server, isSole bool) {
	pid, _, _ := strings.Cut(text, " ")
	_, dir, found := strings.Cut(text, "\t")
	return Server{PID: pid, Dir: dir}, found && !strings.Contains(dir, "\n")
}

// isUnchanged is false if the server has exited, or has changed its directory.
func (s Server) isUnchanged() bool {
	dir, err := os.Readlink("/proc/" + s.PID + "/cwd")
	return err == nil && dir == s.Dir
}

// ConfirmLocations returns wire.LocationsCommand. needsScript reports whether the script has anything else to find or to do.
func ConfirmLocations(needsScript func(*Call, Server) (bool, error)) Command {
	return func(_ context.Context, call *Call) error {
		began := time.Now()
		locations, locationsErr := ReadText(call.Path(locationsFile))
		outside, outsideErr := ReadText(call.Path(outsideFile))
		if err := errors.Join(locationsErr, outsideErr); err != nil {
			return err
		}

		server, isSole := parseSoleLocation(locations)
		if !isSole || outside != "" {
			return errUnconfirmed
		}
		if needed, err := needsScript(call, server); err != nil || needed || !server.isUnchanged() {
			return errors.Join(errUnconfirmed, err)
		}

		if !Exists(call.Path(checkedUntilFile)) {
			return nil
		}
		return durable.ReplaceUnsynced(call.Path(checkedUntilFile), []byte(strconv.FormatInt(began.UnixMicro(), 10)+"\n"), 0o644)
	}
}
