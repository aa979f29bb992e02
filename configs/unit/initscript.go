package unit

import "strings"

// awaitDaemon runs its arguments, and then lasts as long as its cgroup has a second process. Hooks have other cgroups.
const awaitDaemon = `"$@"; cd "$(findmnt -fn -t cgroup2 -o TARGET)$(sed -n s/^0:://p /proc/self/cgroup)"; ` +
	`while { read -r _ && read -r _; } <cgroup.procs; do sleep 1; done`

// isInitScript reports whether systemd has generated the unit from an init script. Other forking units are refused, because
// their ExecStart names the server and can be given its option for the foreground.
func (c *conversion) isInitScript() bool {
	return strings.Contains(c.last("SourcePath").value, "/init.d/") && c.last("Type").value == "forking"
}

// initScript returns the wrapper that keeps an init script's member running, or nil for any other unit.
func (c *conversion) initScript() []string {
	if !c.isInitScript() {
		return nil
	}
	c.warn(c.last("SourcePath"), "the script starts the server in the background, so the member runs while any of its processes does. "+
		"supd cannot tell a crash from the server's own shutdown command. Consider a readiness probe")

	// The script would otherwise ask systemd to start the blocked unit.
	c.variables["SYSTEMCTL_SKIP_REDIRECT"] = variable{value: "1"}

	// systemd generates these because it cannot tell whether a script leaves a server running.
	for _, key := range []string{"Restart", "RemainAfterExit", "SuccessExitStatus", "KillMode"} {
		delete(c.directives, key)
	}
	return []string{"/bin/sh", "-ec", awaitDaemon, "await-daemon"}
}
