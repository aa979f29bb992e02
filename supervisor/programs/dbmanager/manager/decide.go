package manager

import (
	"slices"
	"strings"
	"time"
)

// RepairDelay is how long the loss of one of supd's accounts or databases must last before supd recreates it. Loading a dump
// drops and recreates them, and would fail if they existed again.
const RepairDelay = 3 * time.Second

// Timer is a time on the boot clock, which an administrator cannot set. The zero value has not started.
type Timer struct {
	Since time.Duration `json:"since"`
	Value string        `json:"value,omitempty"`
}

// Lasted reports whether each call has had the same value for that long, unless the value is empty.
func (t *Timer) Lasted(value string, now, span time.Duration) bool {
	if value != t.Value {
		*t = Timer{Since: now, Value: value}
	}
	return value != "" && now-t.Since >= span
}

// Held is Lasted for a condition.
func (t *Timer) Held(condition bool, now, span time.Duration) bool {
	if condition {
		return t.Lasted("true", now, span)
	}
	return t.Lasted("", now, span)
}

// Due reports true in its first call, and then once in each interval.
func (t *Timer) Due(now, interval time.Duration) bool {
	if t.Since != 0 && now-t.Since < interval {
		return false
	}
	t.Since = now
	return true
}

// Replicas are the members that may replicate from this primary.
type Replicas struct {
	// Known is false with daemons up to 0.4.0, which do not provide the addresses.
	Known bool     `json:"known"`
	IPs   []string `json:"ips"`
}

func parseReplicas(env Env) Replicas {
	list, known := env.Lookup("SUP_REPLICA_IPS")
	return Replicas{Known: known, IPs: strings.Fields(list)}
}

// weakening is the last setting that a command has restored, until supd has recorded it.
type weakening struct {
	Setting string `json:"setting,omitempty"`
	// Reported means that a status has named the setting since its repair.
	Reported bool `json:"reported,omitempty"`
}

// acknowledge forgets a setting that supd has recorded. A report can be lost on its way to the cluster's log, so supd repeats
// what the log has. Daemons up to 0.4.0 do not, and get each setting once.
func (w *weakening) acknowledge(env Env) {
	recorded, acknowledges := env.Lookup("SUP_RECORDED_WEAKENED")
	if w.Reported && (!acknowledges || recorded == w.Setting) {
		*w = weakening{}
	}
}

// maxOutsiderText is the room for hosts in a value of the report.
const maxOutsiderText = 47

// addOutsider returns the list with a host, if that one is new and fits.
func addOutsider(hosts []string, host string) []string {
	host = host[:min(len(host), maxOutsiderText)]
	if slices.Contains(hosts, host) || len(strings.Join(hosts, ","))+len(host) > maxOutsiderText {
		return hosts
	}
	return append(hosts, host)
}

// grace is how long the gate of a new primary stays open for its first replica, so that commits resume without a delay.
const grace = 5 * time.Second

// gateMayOpen decides the gate. A primary that is cut off cannot report a client outside the set that acknowledges its commits,
// and no server can tell those acknowledgements from a member's. The primary therefore closes its gate while no member keeps up.
// Commits cannot complete then anyway, so a closed gate only keeps other clients from completing them.
func (s *sharedState) gateMayOpen(membersKeepUp bool, now time.Duration) bool {
	if membersKeepUp {
		s.PromotedAt = 0
		return true
	}
	return s.PromotedAt != 0 && now-s.PromotedAt < grace
}
