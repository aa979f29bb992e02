package engine

import (
	"supd/supervisor/keeper"
	"supd/supervisor/sys/quota"
)

// serveQuota is Client.Quota.
func serveQuota(q *keeper.Quota) (*quota.Usage, error) {
	switch {
	case q == nil:
		return nil, keeper.Invalid("no quota was specified")
	case !quota.Managed(q.Project):
		return nil, keeper.Invalid("project %d is outside the range that supd manages", q.Project)
	case q.Limit != nil && *q.Limit < 0:
		return nil, keeper.Invalid("a limit must not be negative")
	}

	state, err := quota.StateOf(q.Dev)
	if err != nil {
		return nil, err
	}
	if state != quota.Enforced {
		return nil, keeper.ErrNoQuota
	}

	if q.Limit != nil {
		if err := quota.SetLimit(q.Dev, q.Project, *q.Limit); err != nil {
			return nil, err
		}
	}
	usage, err := quota.Get(q.Dev, q.Project)
	if err != nil {
		return nil, err
	}
	return &usage, nil
}
