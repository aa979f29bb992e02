package spec

import (
	"slices"
	"strings"
)

// StaleSecret is a secret that differs from what a member was started with. The member keeps the old value until it is
// restarted.
type StaleSecret struct {
	// Path is a file on the member's node, or "secret/NAME/KEY" for a value that the cluster holds.
	Path  string `json:"path"`
	State string `json:"state"`
}

// The states of a StaleSecret.
const (
	SecretChanged = "Changed" // the content of the file has changed
	SecretMissing = "Missing" // the file cannot be read
	SecretAdded   = "Added"   // the file did not exist when the member started
	// SecretTrimmed means that the file is unchanged, but 0.2.0 or an earlier release passed on its byte-order mark or
	// carriage return.
	SecretTrimmed = "Trimmed"
	// SecretIgnored means that an environment file is unchanged, but has lines that set no variable. Path ends in :LINE for the first.
	SecretIgnored = "Ignored"
)

// IsChange reports whether the secret was changed, added or removed.
func (s StaleSecret) IsChange() bool { return s.State != SecretTrimmed && s.State != SecretIgnored }

// DescribeStaleSecrets returns a phrase such as "/etc/a has changed, /etc/b is missing".
func DescribeStaleSecrets(secrets []StaleSecret) string {
	parts := make([]string, len(secrets))
	for i, s := range secrets {
		switch s.State {
		case SecretMissing:
			parts[i] = s.Path + " is missing"
		case SecretAdded:
			parts[i] = s.Path + " is new"
		case SecretTrimmed:
			parts[i] = s.Path + " has a byte-order mark or carriage return that the next start will omit"
		case SecretIgnored:
			parts[i] = s.Path + " does not begin with NAME=, so it is ignored as in systemd"
		default:
			parts[i] = s.Path + " has changed"
		}
	}
	return strings.Join(parts, ", ")
}

// AnySecretMissing reports whether one of the files cannot be read.
func AnySecretMissing(secrets []StaleSecret) bool {
	return slices.ContainsFunc(secrets, func(s StaleSecret) bool { return s.State == SecretMissing })
}

// AnySecretChanged reports whether one of the secrets was changed, added or removed.
func AnySecretChanged(secrets []StaleSecret) bool {
	return slices.ContainsFunc(secrets, StaleSecret.IsChange)
}

// AnySecretOutdated reports whether the member's next start would get other values.
func AnySecretOutdated(secrets []StaleSecret) bool {
	return slices.ContainsFunc(secrets, func(s StaleSecret) bool { return s.State != SecretIgnored })
}

// AnySecretFile reports whether one of the secrets is a file on the node.
func AnySecretFile(secrets []StaleSecret) bool {
	return slices.ContainsFunc(secrets, func(s StaleSecret) bool { return strings.HasPrefix(s.Path, "/") })
}
