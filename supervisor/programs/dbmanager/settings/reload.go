package settings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/xslices"
)

// noticeReduced has the result of reductions.
const noticeReduced = "settings-reduced"

// reload is one run of Configure.
type reload struct {
	*manager.Call
	server   Server
	record   record
	declared Values

	// wanted is the result of Server.Try.
	wanted    Values
	hasAccess bool
	// current is the last result of Server.Read.
	current map[string]State
	// replaced has the server's earlier values of the settings that this run has changed.
	replaced Values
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

	if r.hasAccess {
		pending, err = r.loadAndTest(ctx, names)
	} else {
		pending, err = r.load(ctx, names)
	}
	if err != nil {
		return nil, err
	}

	reduced := strings.Join(reductions(r.declared, r.current, pending), ", ")
	r.Tolerate(r.UpdateNotices(ctx, func(n manager.Notices) { n.SetDetail(noticeReduced, reduced) }), "cannot report the reduced settings")
	return pending, r.finish()
}

// loadAndTest takes back a change that locks the replicas out, because the next run might be locked out too.
func (r *reload) loadAndTest(ctx context.Context, names []string) (pending []string, err error) {
	test, before := r.BeginLoginTest(ctx, r.server.LogInAsReplica), r.record

	// One setting can limit or reset another, so a change needs a second pass.
	if pending, err = r.load(ctx, names); len(r.replaced) > 0 {
		pending, err = r.load(ctx, names)
	}
	lockout := test.Finish(ctx)
	if lockout == nil || !test.WorkedBefore {
		return pending, cmp.Or(err, lockout)
	}

	r.record = before
	_, err = r.change(ctx, r.replaced) // the settings stay uncertain, so the next run repeats what the server refuses
	return nil, errors.Join(lockout, err)
}

// load returns the settings that a restart would change.
func (r *reload) load(ctx context.Context, names []string) (pending []string, err error) {
	if r.hasAccess {
		if r.current, err = r.server.Read(ctx, names); err != nil {
			return nil, err
		}
	}

	before, steps, changes := r.record, map[string]step{}, Values{}
	for _, name := range names {
		steps[name] = decide(name, r.wanted, r.current[name], before.isLoaded(r.declared, name))
		if steps[name] != change {
			continue
		}
		changes[name] = r.wanted[name]
		if _, isKnown := r.replaced[name]; !isKnown {
			r.replaced[name] = r.current[name].Value
		}
	}
	refusals, err := r.change(ctx, changes)
	if err != nil {
		return nil, err
	}

	for _, name := range names {
		_, isDeclared := r.declared[name]
		isRefused := refusals[name] != nil && !before.isLoaded(r.declared, name)
		switch {
		case isRefused && isDeclared && errors.Is(refusals[name], ErrWrongValue):
			err = cmp.Or(err, fmt.Errorf("cannot set %s: %w", name, refusals[name]))
		case isRefused || steps[name] == awaitRestart:
			r.Tolerate(refusals[name], "only a restart can change "+name)
			pending = append(pending, name)
		default:
			r.record.Loaded = r.record.Loaded.with(r.declared, name)
			r.record.Uncertain = xslices.Filter(r.record.Uncertain, func(other string) bool { return other != name })
		}
	}
	return pending, err
}

// change saves the record first, so that the next run can withdraw the values whatever happens to this one.
func (r *reload) change(ctx context.Context, values Values) (Refusals, error) {
	if len(values) == 0 {
		return nil, nil
	}

	uncertain := slices.AppendSeq(slices.Clone(r.record.Uncertain), maps.Keys(values))
	slices.Sort(uncertain)
	r.record.Uncertain = slices.Compact(uncertain)
	if err := r.save(); err != nil {
		return nil, err
	}
	return r.server.Change(ctx, values)
}

func (r *reload) save() error {
	if err := manager.WriteJSON(r.Path(recordFile), r.record); err != nil {
		return fmt.Errorf("cannot record the server's settings: %w", err)
	}
	return nil
}

// finish saves the record and the history. A server without persistence may be unable to write to its directory.
func (r *reload) finish() error {
	worked := history{Loaded: r.record.Loaded, Started: r.record.Started}
	r.Tolerate(manager.WriteJSON(historyPath(r.server), worked), "cannot keep the last settings that worked")
	return r.save()
}
