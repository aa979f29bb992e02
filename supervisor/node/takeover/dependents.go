package takeover

import (
	"context"
	"slices"
	"strings"
)

// dependentsOf returns the units that systemd lists in some properties of a unit, such as RequiredBy.
func dependentsOf(ctx context.Context, unit string, properties ...string) ([]string, error) {
	names, err := Systemctl(ctx, "show", "-P", strings.Join(properties, ","), "--", unit)
	return strings.Fields(names), err
}

// WaitingServices returns the units whose start CancelStart would fail, because they need a service directly or through each other.
// It omits the jobs that run once, such as a restore, which must not run long after their caller has seen a failure.
func WaitingServices(ctx context.Context, service string) (services []string, _ error) {
	waiting := []string{service}
	for i := 0; i < len(waiting); i++ {
		dependents, err := dependentsOf(ctx, waiting[i], "RequiredBy", "BoundBy")
		if err != nil {
			return services, err
		}

		for _, unit := range dependents {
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
