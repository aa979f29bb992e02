package copier

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/render"
	"supd/supervisor/agent/storage"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
	"supd/volumes"
)

const (
	maxToolFailures = 3                     // before the operation is cancelled
	troublePeriod   = time.Minute           // between two reports of one outage
	spacePeriod     = 50 * time.Millisecond // between two checks of the destination's disk
	toolExitWait    = 5 * time.Second       // for a tool that the keeper is killing
)

// job runs one pass until it has succeeded or is no longer due.
type job struct {
	*Copier
	pass     api.CopyRequest
	cancel   context.CancelFunc
	progress progress

	// Only the job's goroutine touches what follows.
	failures, toolFailures int
	troubleAt              time.Time // of the report of the current outage, or zero
}

// attempt is one try of a job's pass, with the View that it was decided from.
type attempt struct {
	*job
	state.CopyTask
	view *state.View
	// fallback is as in state.CopyForecast, once the source of a move has made its offer.
	fallback string
}

// run returns when ctx ends. After its last report it only waits, so that the pass is not started again.
func (j *job) run(ctx context.Context) {
	for ctx.Err() == nil {
		v := j.opts.Views.View()
		task, ok := taskOf(v, j.pass)
		if !ok {
			return
		}

		a := attempt{job: j, CopyTask: task, view: v}
		began := time.Now()
		err := a.copy(ctx)
		a.awaitTool()
		if ctx.Err() != nil {
			return
		}

		if time.Since(began) > troublePeriod {
			j.failures = 0
		}
		if err == nil || !a.retries(j.faultOf(err)) {
			<-ctx.Done()
			return
		}
		retry.Pause(ctx, retry.Backoff(j.failures, 250*time.Millisecond, 5*time.Second))
	}
}

// retries reports a fault, and returns whether the pass will be retried. A single interruption is not reported,
// because the source may merely have seen the end of the pass before this node did.
func (a attempt) retries(f *fault) bool {
	a.failures++
	if f.Kind == toolFailed {
		a.toolFailures++
	}
	log := a.opts.Logger.With("namespace", a.Target.Namespace, "volume", a.Target.Name(), "err", f)
	if f.Kind == permanent || a.toolFailures == maxToolFailures {
		log.Warn("failed to copy volume")
		a.report(state.VolumeReport{Event: state.VolumeCopyFailed, Reason: spec.ReasonCopyFailed, Message: failure.OneLine(f.Message)})
		return false
	}
	if a.failures > 1 && time.Since(a.troubleAt) > troublePeriod {
		a.troubleAt = time.Now()
		log.Warn("the copy of a volume was interrupted, will retry")
		a.report(state.VolumeReport{Event: state.VolumeTrouble, Reason: spec.ReasonCopyInterrupted, Message: f.Message})
	} else {
		log.Debug("the copy of a volume was interrupted, will retry")
	}
	return true
}

func (a attempt) report(r state.VolumeReport) {
	r.Namespace = a.Target.Namespace
	r.Name = a.Target.Name()
	r.UID = a.Target.UID
	if !a.opts.Views.View().Supports(state.MoveForecasts) {
		r.Forecast = state.CopyForecast{}
	}
	a.opts.Report(r)
}

// copy runs the pass and reports its success.
func (a attempt) copy(ctx context.Context) error {
	if a.Target.Copy.Purpose == state.ForMove {
		return a.pull(ctx)
	}
	return a.clone(ctx)
}

func (a attempt) claim() volumes.Claim { return storage.ClaimOf(&a.view.Cluster, a.Target) }

// pool returns the pool of the copy.
func (a attempt) pool() *volumes.Pool { return a.opts.Pools.Of(a.Target.StorageClass) }

// needs returns the demand of a copy that has bytes left to write.
func (a attempt) needs(bytes int64) demand { return demand{a.Target.StorageClass: bytes} }

// fillFunc runs a tool that copies the source into dir. It returns the source's history if the pass is final.
type fillFunc func(ctx context.Context, dir volumes.Dir) (volumes.History, error)

// fill prepares the copy's volume directory, calls f while it watches the disk, and makes the result durable. It reports
// the success of a final pass.
func (a attempt) fill(ctx context.Context, owner render.Account, empty bool, f fillFunc) error {
	c := a.claim()
	c.HasOwner = true
	c.OwnerUID, c.OwnerGID = int(owner.UID), int(owner.GID)
	dir, complete, err := a.pool().BeginCopy(ctx, c, volumes.Pass{Epoch: a.Member.Epoch, Empty: empty})
	if err == nil && a.keepsIDs(a.view, a.Member) {
		err = storage.CloseVolume(dir)
	}
	if err != nil {
		return err
	}

	if !complete {
		h, err := a.watched(ctx, dir, f)
		switch {
		case err != nil:
		case a.Final:
			err = a.pool().FinishCopy(c, a.Member.Epoch, h)
		default:
			err = a.pool().SyncCopy(c)
		}
		if err != nil {
			return err
		}
	}

	log := a.opts.Logger.With("namespace", a.Target.Namespace, "volume", a.Target.Name(), "final", a.Final, "path", dir.Data)
	if a.fallback != "" {
		log = log.With("fullComparison", a.fallback)
	}
	log.Info("copied volume")
	if a.Final {
		a.report(state.VolumeReport{Event: state.VolumeCopied, Epoch: a.Member.Epoch, Path: dir.Data})
	}
	return nil
}

// watched calls f, and cancels it if the disk gets too full.
func (a attempt) watched(ctx context.Context, dir volumes.Dir, f fillFunc) (volumes.History, error) {
	a.troubleAt = time.Time{}
	a.report(state.VolumeReport{Event: state.VolumeCopying, Forecast: state.CopyForecast{Fallback: a.fallback}})

	ctx, cancel := context.WithCancelCause(ctx)
	var watch sync.WaitGroup
	watch.Go(func() {
		for retry.Pause(ctx, spacePeriod) {
			if _, err := a.checkSpace(a.needs(0)); err != nil {
				cancel(err)
			}
		}
	})
	h, err := f(ctx, dir)
	cancel(err)
	watch.Wait()

	if _, full := a.checkSpace(a.needs(0)); full != nil { // the likely cause of any failure
		return h, full
	}
	if err != nil {
		return h, context.Cause(ctx)
	}
	return h, nil
}

// copied returns how much disk space earlier passes have filled.
func (a attempt) copied(ctx context.Context) (int64, error) {
	n, err := a.pool().Usage(ctx, a.claim())
	if isMissing(err) {
		return 0, nil
	}
	return n, err
}

// survey describes what earlier passes of a move have copied.
func (a attempt) survey(ctx context.Context) (volumes.Survey, error) {
	s, err := a.pool().SurveyCopy(ctx, a.claim())
	if isMissing(err) {
		return volumes.Survey{}, nil
	}
	return s, err
}

func isMissing(err error) bool {
	return errors.Is(err, volumes.ErrMissing) || errors.Is(err, fs.ErrNotExist)
}

// awaitTool waits until a cancelled tool has exited, because its lock would make the next pass or the trash fail.
func (a attempt) awaitTool() {
	for end := time.Now().Add(toolExitWait); a.pool().BeingFilled(a.claim()) && time.Now().Before(end); {
		time.Sleep(20 * time.Millisecond)
	}
}
