package agent

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
)

const (
	// outdatedPeriod is how often the keeper is asked which processes run outdated programs or libraries.
	outdatedPeriod = 5 * time.Second
	// maxOutdatedFiles bounds the list in a member's report.
	maxOutdatedFiles = 8
	// settleTime is how long a member's changed files must stay the same before it may be restarted for them. A package
	// manager replaces many files one after the other.
	settleTime = 30 * time.Second
)

// outdatedProcesses is the keeper's response, by member. It is nil until the first response.
type outdatedProcesses map[reconcile.Key][]keeper.OutdatedProcess

// pollOutdated queries the keeper for all members in one call, and notifies the loop when the response changes.
func pollOutdated(ctx context.Context, k Keeper, b *inbox, log *slog.Logger) error {
	var last outdatedProcesses
	failing := false
	for retry.Pause(ctx, outdatedPeriod) {
		call, cancel := context.WithTimeout(ctx, reconcile.KeeperTimeout)
		all, err := k.Outdated(call)
		cancel()
		if err != nil && !failing && ctx.Err() == nil && !errors.Is(err, keeper.ErrDown) {
			log.Warn("failed to check whether member executables have changed on disk", "err", err)
		}
		failing = err != nil
		if failing { // keep the previous response
			continue
		}

		now := outdatedProcesses{}
		for _, p := range all {
			if key, ok := reconcile.KeyOf(p.Member); ok {
				now[key] = append(now[key], p)
			}
		}
		if !reflect.DeepEqual(now, last) {
			last = now
			b.put(func() { b.outdated = now })
		}
	}
	return nil
}

// takeOutdated stores a new response from the keeper, and marks the affected members as dirty.
func (a *Agent) takeOutdated(now outdatedProcesses, dirty map[reconcile.Key]bool) {
	for k := range a.members {
		if a.outdated == nil || !reflect.DeepEqual(a.outdated[k], now[k]) {
			dirty[k] = true
		}
	}
	a.outdated = now
}

// filesOf returns the outdated files of the member's running processes, and whether all those processes were examined.
func (o outdatedProcesses) filesOf(k reconcile.Key, running []spec.ProcessStatus) (files []spec.OutdatedFile, known bool) {
	known = o != nil
	for _, p := range o[k] {
		if !slices.ContainsFunc(running, func(s spec.ProcessStatus) bool { return s.PID == p.PID }) {
			continue // it has been restarted since
		}
		known = known && !p.Unknown
		for _, f := range p.Files {
			switch file := (spec.OutdatedFile{Path: failure.OneLine(f.Path), State: fileState(f)}); {
			case slices.Contains(files, file):
			case file.State == spec.FileMissing: // it prevents a restart, so it must not be cut off
				files = slices.Insert(files, 0, file)
			default:
				files = append(files, file)
			}
		}
	}
	return files, known
}

func fileState(f keeper.OutdatedFile) string {
	switch {
	case !f.Removed:
		return spec.FileReplaced
	case f.Main:
		return spec.FileMissing
	}
	return spec.FileRemoved
}

// changedFiles lists a member's files that changed on disk, and when that list last changed.
type changedFiles struct {
	programs []spec.OutdatedFile
	secrets  []spec.StaleSecret
	since    time.Time
}

// observeChanges adds to obs the secrets, programs and libraries that have changed on disk.
func (a *Agent) observeChanges(r *runtime, v *state.View, obs *state.Observation, now time.Time) {
	r.observeSecrets(v, obs)
	programs, known := a.outdated.filesOf(r.key, obs.Processes)
	if seen := r.part.Member.Seen; !known && seen.Epoch == obs.Epoch && seen.Restarts == obs.Restarts {
		programs = seen.OutdatedFiles // as reported before
	}
	// The log drops fields that some node does not support, so the View would never show the report.
	if len(programs)+len(obs.StaleSecrets) == 0 || obs.Phase == spec.MemberStopped || !v.Supports(state.ChangeReports) {
		r.changed = nil
		return
	}

	if c := r.changed; c == nil || !slices.Equal(c.programs, programs) || !slices.Equal(c.secrets, obs.StaleSecrets) {
		r.changed = &changedFiles{programs: programs, secrets: obs.StaleSecrets, since: now}
	}
	settled := r.changed.since.Add(settleTime)
	couldRejoin := !v.HasOldReplicationPassword(r.part.Member, obs.StaleSecrets) // settled changes can restart this member alone
	obs.OutdatedFiles, obs.ChangesSettled = programs[:min(len(programs), maxOutdatedFiles)], couldRejoin && !now.Before(settled)
	r.wake(now, settled)
}
