package agent

import (
	"testing"

	"supd/supervisor/spec"
	"supd/volumes"
)

// The state machine recognizes a missing directory by the reason that package volumes returns.
func TestMissingVolumeReasonsAgree(t *testing.T) {
	t.Parallel()
	if string(volumes.ErrMissing) != spec.ReasonVolumeMissing {
		t.Errorf("package volumes has the reason %s, want %s", volumes.ErrMissing, spec.ReasonVolumeMissing)
	}
}
