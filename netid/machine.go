package netid

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
)

// MachineID identifies this host. It is a hash of /etc/machine-id, or of the host name if that file is missing, so it is
// the same for every daemon and user, and across reboots.
func MachineID() (string, error) {
	for _, path := range []string{"/etc/machine-id", "/var/lib/dbus/machine-id"} {
		b, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("cannot determine this host's machine ID: %w", err)
		}
		if id := strings.TrimSpace(string(b)); id != "" && id != "uninitialized" {
			return hashID(id), nil
		}
	}
	host, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("cannot determine this host's machine ID: %w", err)
	}
	return hashID("host " + host), nil
}

// hashID keeps the raw machine ID out of the log, because other programs may use it as a secret.
func hashID(id string) string {
	sum := sha256.Sum256([]byte("supd machine " + id))
	return hex.EncodeToString(sum[:16])
}
