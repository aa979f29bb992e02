package settings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"supd/supervisor/node/dbmanager/manager"
)

// reload is one run of Configure.
type reload struct {
	*manager.Call
	server   Server
	record   record
	declared Values

	// wanted is the result of Server.Try.
	wanted    Values
	hasAccess bool
}

// run returns the settings that wait for a restart.
func (r *reload) run(ctx context.Context) (pending []string, err error) {
	names := r.record.names(r.declared)
	if len(names) == 0 {
		r.record.Confirmed = true
		return nil, r.finish()
	}

	err = r.server.Connect(ctx)
	if err != nil && !errors.Is(err, ErrNoAccess) {
		return nil, err
	}
	r.Tolerate(err, "changed settings take effect at the next restart")
	r.hasAccess, r.record.Confirmed = err == nil, true
	if err := r.finish(); err != nil {
		return nil, err
	}

	if r.wanted, err = r.server.Try(ctx, r.declared, names); err != nil {
		return nil, err
	}

	// A value can depend on a setting that comes later, such as its own upper limit.
	if pending, err = r.loadEach(ctx, names); err != nil || len(pending) > 0 {
		pending, err = r.loadEach(ctx, names)
	}
	if err != nil {
		return nil, err
	}
	return pending, r.finish()
}

// loadEach continues after a failure, and returns the first one.
func (r *reload) loadEach(ctx context.Context, names []string) (pending []string, firstErr error) {
	for _, name := range names {
		isLoaded, err := r.load(ctx, name)
		firstErr = cmp.Or(firstErr, err)
		if !isLoaded {
			pending = append(pending, name)
			continue
		}

		r.record.Loaded = r.record.Loaded.with(r.declared, name)
		r.record.Uncertain = slices.DeleteFunc(r.record.Uncertain, func(other string) bool { return other == name })
	}
	return pending, firstErr
}

// load reports whether a restart would leave a setting as it is now.
func (r *reload) load(ctx context.Context, name string) (isLoaded bool, err error) {
	var current State
	if r.hasAccess {
		if current, err = r.server.Read(ctx, name); err != nil {
			return false, err
		}
	}

	wasLoaded := r.record.isLoaded(r.declared, name)
	if next := decide(name, r.wanted, current, wasLoaded); next != change {
		return next == keep, nil
	}

	// The record comes first, so that the next run can withdraw the change whatever happens to this one.
	if !slices.Contains(r.record.Uncertain, name) {
		r.record.Uncertain = append(r.record.Uncertain, name)
	}
	if err := r.save(); err != nil {
		return false, err
	}

	isExact, err := r.server.Change(ctx, name, r.wanted[name])
	if _, isDeclared := r.declared[name]; err != nil && isDeclared && !wasLoaded {
		return false, fmt.Errorf("cannot set %s: %w", name, err)
	}
	r.Tolerate(err, "only a restart can reset "+name)
	return wasLoaded || (isExact && err == nil), nil
}

func (r *reload) save() error {
	if err := writeJSON(r.Path(recordFile), r.record); err != nil {
		return fmt.Errorf("cannot record the server's settings: %w", err)
	}
	return nil
}

// finish saves the record and the history. A server without persistence may be unable to write to its directory.
func (r *reload) finish() error {
	worked := history{Loaded: r.record.Loaded, Started: r.record.Started}
	r.Tolerate(writeJSON(historyPath(r.server), worked), "cannot keep the last settings that worked")
	return r.save()
}
