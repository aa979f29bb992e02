package unit

import (
	"cmp"
	"strings"
	"time"

	"supd/supervisor/spec"
)

// Service has the settings that a unit still needs after its import.
type Service struct {
	// Notifies means that the server sends READY=1.
	Notifies bool
	// IsInitScript means that the member's main process is only a shell that waits for the server.
	IsInitScript bool
	// Restart is the restart policy that a conversion writes.
	Restart spec.Restart
	// StartLimitInterval replaces the unit's own, unless it is 0.
	StartLimitInterval time.Duration
	// PrivilegedPosts are the values of ExecStartPost that a conversion leaves to systemd. Each has the prefix -, because
	// an import or an upgrade runs them again for a server that is already running, and a failure would stop that server.
	PrivilegedPosts []string
}

// ServiceOf reads the output of systemctl cat, without the drop-in of the given name.
func ServiceOf(listing, omittedDropIn string, defaults StartLimit) Service {
	c := newConversion("", Options{})
	for _, file := range c.managerFiles() {
		c.parse(file)
	}
	c.parseListing(listing, omittedDropIn)

	s := Service{Notifies: strings.HasPrefix(c.last("Type").value, "notify"), IsInitScript: c.isInitScript(), Restart: c.restartPolicy()}
	s.StartLimitInterval = c.widenedStartLimit(defaults, s.Restart)
	for _, cmd := range c.commands("ExecStartPost") {
		if cmd.keepsRoot {
			s.PrivilegedPosts = append(s.PrivilegedPosts, cmd.ignoringFailure())
		}
	}
	return s
}

// StartLimit has the values of StartLimitIntervalSec and StartLimitBurst, as text.
type StartLimit struct{ Interval, Burst string }

// startOverhead is how much longer a failed start can take after an import, on a busy host.
const startOverhead = 2 * time.Second

// widenedStartLimit returns the interval in which an imported unit that keeps failing reaches its limit, or 0 if the plain unit
// would never reach it. The slower starts could otherwise escape the limit, and start the server during a repair.
func (c *conversion) widenedStartLimit(defaults StartLimit, policy spec.Restart) time.Duration {
	interval, intervalErr := parseDuration(cmp.Or(c.startLimit.Interval, defaults.Interval))
	burst, burstErr := between(1, 1000)(cmp.Or(c.startLimit.Burst, defaults.Burst))
	pause := cmp.Or(policy.Backoff.First, new(spec.Duration(100*time.Millisecond))).D()

	restarts := cmp.Or(c.last("Restart").value, "no") != "no"
	if !restarts || intervalErr != nil || burstErr != nil || time.Duration(burst)*pause >= interval {
		return 0
	}
	return interval + time.Duration(burst)*startOverhead
}

// ignoringFailure returns the command's text with the prefix -, which belongs inside the quotes of the first word.
func (cmd command) ignoringFailure() string {
	if cmd.mayFail {
		return cmd.text
	}
	unquoted := strings.TrimLeft(cmd.text, `"'`)
	return strings.TrimSuffix(cmd.text, unquoted) + "-" + unquoted
}

// StaysWithSystemd reports whether systemd still applies a directive of [Service] after an import.
func StaysWithSystemd(key string) bool {
	return strings.HasPrefix(key, "Restart") || key == "StartLimitBurst" || key == "SuccessExitStatus"
}
