package configs

import (
	"fmt"
	"os"
	"strings"
)

// JoinToken returns the join token from the configuration or from token_file, or "" if there is none. It rejects a
// world-readable file.
func (d Daemon) JoinToken() (string, error) {
	if d.TokenFile == "" {
		return strings.TrimSpace(string(d.Token)), nil
	}
	st, err := os.Stat(d.TokenFile)
	if err != nil {
		return "", fmt.Errorf("token_file: %w", err)
	}
	if err := refuseWorldReadable(d.TokenFile, st.Mode()); err != nil {
		return "", fmt.Errorf("token_file: %w", err)
	}
	b, err := os.ReadFile(d.TokenFile)
	if err != nil {
		return "", fmt.Errorf("token_file: %w", err)
	}
	text := strings.TrimSpace(string(b))
	if text == "" {
		return "", fmt.Errorf("token_file: %s is empty. To create a token, run this on a node of the cluster: supctl cluster join-token", d.TokenFile)
	}
	return text, nil
}
