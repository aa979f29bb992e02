package keeper

import (
	"os"
	"strconv"
	"strings"
)

// MainPIDVariable gives a hook the ID of its process.
const MainPIDVariable = "MAINPID"

// WithMainPID returns the exec of a hook with that variable. An isolated hook gets the ID that the process has in the member's
// namespace. If the process does not run, the variable stays unset.
func WithMainPID(hook Exec, pid int) Exec {
	if pid == 0 {
		return hook
	}

	id := strconv.Itoa(pid)
	if hook.Isolated {
		status, err := os.ReadFile("/proc/" + id + "/status")
		_, rest, found := strings.Cut(string(status), "\nNSpid:")
		if err != nil || !found {
			return hook
		}
		ids, _, _ := strings.Cut(rest, "\n")
		id = ids[strings.LastIndexByte(ids, '\t')+1:]
	}
	hook.Env = MergeEnv(hook.Env, []string{MainPIDVariable + "=" + id})
	return hook
}
