package configs

import (
	"fmt"
	"io/fs"
	"os"
	"strings"

	"supd/supervisor/spec"
)

// Secret is a string that is hidden whenever it is printed.
type Secret string

// hidden is printed in place of a secret.
const hidden = "(hidden)"

// String hides the secret.
func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return hidden
}

// GoString hides the secret.
func (s Secret) GoString() string { return s.String() }

// MarshalText hides the secret.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Secret returns the bootstrap secret from the configuration or from bootstrap_secret_file, or "" if there is none.
// It rejects a world-readable file.
func (d Daemon) Secret() (string, error) {
	if d.SecretFile == "" {
		return strings.TrimSpace(string(d.BootstrapSecret)), nil
	}
	st, err := os.Stat(d.SecretFile)
	if err != nil {
		return "", fmt.Errorf("bootstrap_secret_file: %w", err)
	}
	if err := refuseWorldReadable(d.SecretFile, st.Mode()); err != nil {
		return "", fmt.Errorf("bootstrap_secret_file: %w", err)
	}
	b, err := os.ReadFile(d.SecretFile)
	if err != nil {
		return "", fmt.Errorf("bootstrap_secret_file: %w", err)
	}
	text := strings.TrimSpace(string(b))
	if text == "" {
		return "", fmt.Errorf("bootstrap_secret_file: %s is empty. To generate a secret, run: supd secret > %s", d.SecretFile, spec.ShellWord(d.SecretFile))
	}
	return text, nil
}

// refuseWorldReadable rejects a secret file that all users can access.
func refuseWorldReadable(path string, mode fs.FileMode) error {
	if mode.Perm()&0o007 != 0 {
		return fmt.Errorf("%s contains a secret but is accessible to all users (mode %04o). To make it private, run: chmod 600 %s", path, mode.Perm(), path)
	}
	return nil
}

// checkSecretIn rejects a world-readable configuration file that contains a secret.
func checkSecretIn(raw map[string]any, from string) error {
	if v, ok := raw["bootstrap_secret"]; !ok || v == "" {
		return nil
	}
	st, err := os.Stat(from)
	if err != nil {
		return fmt.Errorf("cannot read the configuration: %w", err)
	}
	return refuseWorldReadable(from, st.Mode())
}
