package agent

import (
	"testing"

	"supd/supervisor/spec"
)

func TestASidecarKnowsTheSecretsThatItMounts(t *testing.T) {
	t.Parallel()
	tpl := spec.Template{Processes: []spec.Process{{Files: []spec.File{{Path: "${volume.tls}/data", FromDir: "/keys"}}}}}
	for volume, want := range map[string]bool{"tls": true, "t": false} {
		if got := tpl.KnowsSecret(spec.Exec{Mounts: []spec.Mount{{Volume: volume}}}, nil); got != want {
			t.Errorf("with volume %s mounted: got KnowsSecret=%v, want the opposite", volume, got)
		}
	}
}
