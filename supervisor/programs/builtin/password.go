package builtin

import (
	"regexp"

	"supd/supervisor/spec"
)

// initialPassword describes the variables from which a server takes a password only when it creates its data.
type initialPassword struct {
	variables *regexp.Regexp
	// changedBy is the server's own command that changes a password.
	changedBy string
}

var (
	postgresPasswords = regexp.MustCompile(`^POSTGRES_PASSWORD$`)
	mariadbPasswords  = regexp.MustCompile(`^(MYSQL|MARIADB)_(ROOT_|REPLICATION_)?PASSWORD(_HASH)?$`)
	rabbitmqPasswords = regexp.MustCompile(`^RABBITMQ_DEFAULT_PASS$`)
)

// InitialPassword reports whether the server of a process ignores a new value of a password variable once it has data.
// If so, it returns the command that changes the password instead.
func InitialPassword(e spec.Exec, variable string) (changedBy string, ok bool) {
	b := ByBaseName(e.Image)
	if b == nil || b.password.variables == nil {
		return "", false
	}
	return b.password.changedBy, b.password.variables.MatchString(variable)
}
