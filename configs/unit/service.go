package unit

import (
	"strings"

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
	// PrivilegedPosts are the values of ExecStartPost that a conversion leaves to systemd. Each has the prefix -, because
	// an import or an upgrade runs them again for a server that is already running, and a failure would stop that server.
	PrivilegedPosts []string
}

// ServiceOf reads the output of systemctl cat, without ImportDropIn.
func ServiceOf(listing string) Service {
	c := newConversion("", Options{})
	for _, file := range c.managerFiles() {
		c.parse(file)
	}
	c.parseListing(listing)

	s := Service{Notifies: strings.HasPrefix(c.last("Type").value, "notify"), IsInitScript: c.isInitScript(), Restart: c.restartPolicy()}
	for _, cmd := range c.commands("ExecStartPost") {
		if cmd.keepsRoot {
			s.PrivilegedPosts = append(s.PrivilegedPosts, cmd.ignoringFailure())
		}
	}
	return s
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
