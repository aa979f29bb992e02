package hooks

import (
	"testing"

	"supd/supervisor/spec"
)

func TestHookTableMatchesEachHooksMoment(t *testing.T) {
	t.Parallel()
	for name, h := range table {
		switch when := spec.MomentOf(name); {
		case when == 0:
			t.Errorf("%s has no moment", name)
		case !when.PrecedesStart() && (h.due != nil || h.done != nil):
			t.Errorf("%s has a field that applies only to the hooks of a start", name)
		case when == spec.BeforeStop && (h.value != nil || h.save != nil):
			t.Errorf("%s runs before a stop, which reads no value and saves only its own progress", name)
		}
	}
}
