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
func (d Daemon) Secret() (string, error) {
	return readSecret(d.BootstrapSecret, "bootstrap_secret_file", d.SecretFile, "To generate a secret, run: supd secret > "+spec.ShellWord(d.SecretFile))
}

// JoinToken returns the join token from the configuration or from token_file, or "" if there is none.
func (d Daemon) JoinToken() (string, error) {
	return readSecret(d.Token, "token_file", d.TokenFile, "To create a token, run this on a node of the cluster: supctl cluster join-token")
}

// readSecret returns the content of file, the value of key, or else inline. It rejects a world-readable or empty file.
func readSecret(inline Secret, key, file, adviceIfEmpty string) (string, error) {
	if file == "" {
		return strings.TrimSpace(string(inline)), nil
	}

	st, err := os.Stat(file)
	if err != nil {
		return "", fmt.Errorf("%s: %w", key, err)
	}
	if err := refuseWorldReadable(file, st.Mode()); err != nil {
		return "", fmt.Errorf("%s: %w", key, err)
	}

	b, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("%s: %w", key, err)
	}
	text := strings.TrimSpace(string(b))
	if text == "" {
		return "", fmt.Errorf("%s: %s is empty. %s", key, file, adviceIfEmpty)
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
