package configs

import (
	"os"
	"strings"
	"testing"
)

// Volumes with fsGroup need the setgid bit, and RestrictSUIDSGID would prevent supd from setting it.
func TestUnitAllowsSetgidVolumes(t *testing.T) {
	t.Parallel()
	unit, err := os.ReadFile("systemd/supd.service")
	if err != nil || strings.Contains(string(unit), "\nRestrictSUIDSGID=") {
		t.Errorf("supd.service has RestrictSUIDSGID, or cannot be read: %v", err)
	}
}
