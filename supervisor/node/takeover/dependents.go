package takeover

import (
	"context"
	"slices"
	"strings"
)

// WaitingServices returns the units whose start CancelStart would fail, because they need a service directly or through each other.
// It omits the jobs that run once, such as a restore, which must not run long after their caller has seen a failure.
func WaitingServices(ctx context.Context, service string) (services []string, _ error) {
	waiting := []string{service}
	for i := 0; i < len(waiting); i++ {
		dependents, err := Systemctl(ctx, "show", "-P", "RequiredBy,BoundBy", "--", waiting[i])
		if err != nil {
			return services, err
		}

		for unit := range strings.FieldsSeq(dependents) {
			job, err := JobOf(ctx, unit)
			if err != nil {
				return services, err
			}
			if job.Type != "start" || slices.Contains(waiting, unit) {
				continue
			}
			waiting = append(waiting, unit)

			isJob, err := runsOnce(ctx, unit)
			if err != nil {
				return services, err
			}
			if !isJob {
				services = append(services, unit)
			}
		}
	}
	return services, nil
}

func runsOnce(ctx context.Context, unit string) (bool, error) {
	text, err := Systemctl(ctx, "show", "-p", "Type,RemainAfterExit", "--", unit)
	settings := strings.Fields(text)
	return slices.Contains(settings, "Type=oneshot") && slices.Contains(settings, "RemainAfterExit=no"), err
}
