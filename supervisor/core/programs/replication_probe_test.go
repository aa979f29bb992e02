package programs_test

import (
	"testing"

	"supd/supervisor/core/programs"
	"supd/supervisor/spec"
)

func TestOnlyTheBuiltInProbeCountsAsTheReplicationProbe(t *testing.T) {
	t.Parallel()
	for _, image := range []string{"postgres", "mariadb", "redis"} {
		main := resolve(t, image, programs.For(image).Spec(), &spec.FailoverSpec{}).Processes[0]
		if !programs.IsReplicationProbe(main.Readiness) {
			t.Errorf("%s: the readiness probe %v is not recognized, so its output would be hidden", image, main.Readiness.Exec)
		}
	}
	if programs.IsReplicationProbe(&spec.Probe{Exec: []string{"env"}}) {
		t.Error("a user's probe is recognized, so its output would be shown")
	}
}
