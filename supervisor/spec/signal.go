package spec

import (
	"regexp"
	"strconv"
	"strings"
)

// signals maps the signals that can be used to stop or notify a process to their numbers.
var signals = map[string]int{
	"SIGHUP": 1, "SIGINT": 2, "SIGQUIT": 3, "SIGABRT": 6, "SIGKILL": 9, "SIGUSR1": 10, "SIGUSR2": 12, "SIGALRM": 14,
	"SIGTERM": 15, "SIGCONT": 18, "SIGURG": 23, "SIGWINCH": 28, "SIGIO": 29, "SIGPWR": 30,
}

// realTimeSignal matches the real-time signals, which an image may name as its STOPSIGNAL.
var realTimeSignal = regexp.MustCompile(`^(SIGRTMIN(\+([12]?\d|30))?|3[4-9]|[45]\d|6[0-4])$`)

// SignalName returns the full name ("SIGTERM") of a signal written as "SIGTERM", "TERM", "term" or "15", and whether the
// signal is supported.
func SignalName(s string) (string, bool) {
	if n, err := strconv.Atoi(s); err == nil {
		for name, number := range signals {
			if number == n {
				return name, true
			}
		}
	}
	name := strings.ToUpper(s)
	if !strings.HasPrefix(name, "SIG") {
		name = "SIG" + name
	}
	return name, signals[name] != 0
}
