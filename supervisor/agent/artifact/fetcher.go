// Package artifact downloads, verifies and unpacks the artifacts that this node's members need, and deletes those that no
// kept revision names. An artifact's directory exists only once it is complete, so the disk is the only state.
//
// Goroutines: [Fetcher.Run] follows the View and has one job for each missing artifact. It waits for its jobs.
package artifact

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/uplink"
	"supd/supervisor/core/policy"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/wake"
)

// Options are all required.
type Options struct {
	Node string
	// Dir holds the artifacts, each at the path of its key.
	Dir   string
	Views uplink.Views
	// Current reports whether a View is recent enough to act on.
	Current func(*state.View) bool
	// Report is uplink.Reporter.Artifacts.
	Report func(map[string]state.Download)
	Logger *slog.Logger
}

// limits bound what one artifact can cost a node.
type limits struct {
	download, unpacked int64         // bytes
	files              int           // including directories and links
	silence, attempt   time.Duration // without any data from the server, and for a download with its unpacking
}

var defaultLimits = limits{download: 4 << 30, unpacked: 8 << 30, files: 100_000, silence: 30 * time.Second, attempt: time.Hour}

const (
	// downloadsPerNamespace keeps one team's slow server from delaying the downloads of other teams.
	downloadsPerNamespace = 4
	// passPause batches the changes of a busy View. It is also how often a View that is not current is checked again.
	passPause  = 100 * time.Millisecond
	sweepEvery = 30 * time.Second
)

// Fetcher keeps a node's artifacts. It is safe for concurrent use.
type Fetcher struct {
	opts      Options
	limits    limits
	store     store
	transport *http.Transport
	wake      chan struct{} // holds at most one poke
	unpacking chan struct{} // holds one element while an archive is unpacked, which bounds the memory

	// Run owns these.
	slots  map[string]chan struct{} // by namespace
	unused map[string]bool          // the keys that the previous sweep found unused

	mu   sync.Mutex      // guards jobs and their failures
	jobs map[string]*job // by key, until they have exited
}

// need is an artifact that this node must have.
type need struct {
	spec.Artifact
	namespace string
	limited   bool // all sets that need it have state.Set.Limited
}

// job downloads one artifact until it succeeds or is cancelled.
type job struct {
	need
	cancel  context.CancelFunc
	failure string // of the latest attempt
}

// New returns a Fetcher. It has no side effects.
func New(o Options) *Fetcher {
	return &Fetcher{
		opts: o, limits: defaultLimits, store: store{dir: o.Dir, spare: spareSpace}, transport: newTransport(),
		wake: make(chan struct{}, 1), unpacking: make(chan struct{}, 1), slots: map[string]chan struct{}{}, jobs: map[string]*job{},
	}
}

// Run follows the View until ctx ends.
func (f *Fetcher) Run(ctx context.Context) error {
	defer f.transport.CloseIdleConnections()
	var jobs sync.WaitGroup
	defer jobs.Wait()
	sweeps := time.NewTicker(sweepEvery)
	defer sweeps.Stop()

	var sets []*state.Set
	var mark state.Mark
	for ok := true; ok; ok = retry.Pause(ctx, passPause) {
		changed := f.opts.Views.Changed()
		v := f.opts.Views.View()
		if !f.opts.Current(v) {
			f.follow(ctx, nil, &jobs)
			continue
		}

		if changes, known := v.Since(mark); !known || slices.ContainsFunc(changes, func(c state.Change) bool { return c.Ordinal < 0 }) {
			sets = v.ArtifactSets()
		}
		mark = v.Mark()
		outcomes := f.follow(ctx, needsOf(v, sets, f.opts.Node), &jobs)
		f.addChecks(v, sets, outcomes)
		f.opts.Report(outcomes)

		select {
		case <-ctx.Done():
		case <-changed:
		case <-f.wake:
		case <-sweeps.C:
			f.sweep(f.opts.Views.View())
		}
	}
	return nil
}

// needsOf returns what a node needs for these sets, by key.
func needsOf(v *state.View, sets []*state.Set, node string) map[string]need {
	needs := map[string]need{}
	for _, s := range sets {
		for key, a := range v.NeededArtifacts(s, node) {
			if earlier, ok := needs[key]; !ok || earlier.limited {
				needs[key] = need{a, s.Meta.Namespace, s.Limited}
			}
		}
	}
	return needs
}

// follow cancels the jobs that are no longer needed, starts the missing ones, and returns the outcomes so far.
func (f *Fetcher) follow(ctx context.Context, needs map[string]need, jobs *sync.WaitGroup) map[string]state.Download {
	f.mu.Lock()
	defer f.mu.Unlock()
	for key, j := range f.jobs {
		if needs[key] != j.need {
			j.cancel()
		}
	}

	outcomes := map[string]state.Download{}
	for key, n := range needs {
		switch j := f.jobs[key]; {
		case j != nil && j.failure != "":
			outcomes[key] = state.Download{Failure: j.failure}
		case j != nil:
		case f.store.has(key):
			outcomes[key] = state.Download{}
		default:
			f.beginLocked(ctx, key, n, jobs)
		}
	}
	return outcomes
}

func (f *Fetcher) beginLocked(ctx context.Context, key string, n need, jobs *sync.WaitGroup) {
	slots := f.slots[n.namespace]
	if slots == nil {
		slots = make(chan struct{}, downloadsPerNamespace)
		f.slots[n.namespace] = slots
	}
	ctx, cancel := context.WithCancel(ctx)
	j := &job{need: n, cancel: cancel}
	f.jobs[key] = j
	jobs.Go(func() {
		f.run(ctx, j, slots)
		cancel()
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.jobs, key)
		wake.Up(f.wake)
	})
}

// run repeats a job's download until it succeeds or ctx ends.
func (f *Fetcher) run(ctx context.Context, j *job, slots chan struct{}) {
	for failures := 1; ; failures++ {
		var received int64
		err := holding(ctx, slots, func() (err error) {
			received, err = f.fetch(ctx, j.need, policy.Of(f.opts.Views.View(), j.namespace, j.limited))
			return err
		})
		switch {
		case err == nil:
			f.opts.Logger.Info("downloaded and verified an artifact", "namespace", j.namespace, "artifact", j.Name, "bytes", received)
			return
		case ctx.Err() != nil:
			return
		}

		if message := failure.OneLine(err.Error()); f.noteFailure(j, message) {
			f.opts.Logger.Warn("failed to download an artifact, will retry", "namespace", j.namespace, "artifact", j.Name, "err", message)
		}
		if !retry.Pause(ctx, pauseAfter(failures, received)) {
			return
		}
	}
}

// pauseAfter returns the delay before the next attempt. It adds a second for each MiB that was received in vain, so that a
// large file with a wrong checksum does not keep the server busy.
func pauseAfter(failures int, received int64) time.Duration {
	return retry.Backoff(failures, time.Second, 30*time.Second) + min(time.Duration(received>>20)*time.Second, 10*time.Minute)
}

// noteFailure records why an attempt failed, and reports whether that is a new cause.
func (f *Fetcher) noteFailure(j *job, message string) (changed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	changed, j.failure = j.failure != message, message
	wake.Up(f.wake)
	return changed
}

// holding calls do while it holds one of the slots.
func holding(ctx context.Context, slots chan struct{}, do func() error) error {
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { <-slots }()
	return do()
}

// Check returns a failure.Error unless all of a template's artifacts are on disk.
func (f *Fetcher) Check(namespace string, t *spec.Template) error {
	for _, a := range t.Artifacts {
		key := a.Key(namespace)
		busy, why := f.jobOf(key)
		switch {
		case why != "":
			return failure.Newf(spec.ReasonArtifactFailed, "failed to download artifact %s: %s", a.Name, why)
		case busy || !f.store.has(key):
			wake.Up(f.wake) // the directory may have been deleted since the last pass
			return failure.Newf(spec.ReasonArtifactDownloading, "waiting for the download of artifact %s", a.Name)
		}
	}
	return nil
}

// jobOf reports whether a key has a job, and why its latest attempt failed.
func (f *Fetcher) jobOf(key string) (busy bool, why string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if j := f.jobs[key]; j != nil {
		return true, j.failure
	}
	return false, ""
}

// sweep deletes the remains of interrupted downloads, and the artifacts that were also unused at the previous sweep. The
// delay covers members that are still stopping, and reports that the log does not have yet.
func (f *Fetcher) sweep(v *state.View) {
	before := f.unused
	f.unused = map[string]bool{}
	stored, err := f.store.list()
	if err != nil {
		f.opts.Logger.Warn("failed to list artifacts, will retry", "err", err)
	}
	if len(stored) == 0 {
		return
	}

	kept, known := v.KeptArtifacts(f.opts.Node)
	for _, s := range stored {
		var err error
		switch busy, _ := f.jobOf(s.key); {
		case busy:
		case s.partial:
			err = f.store.removePartial(s.key)
		case !known || kept[s.key]:
		case before[s.key]:
			if err = f.store.remove(s.key); err == nil {
				f.opts.Logger.Info("deleted an artifact that no kept revision needs", "path", f.store.path(s.key))
			}
		default:
			f.unused[s.key] = true
		}
		if err != nil {
			f.opts.Logger.Warn("failed to delete an artifact, will retry", "path", f.store.path(s.key), "err", err)
		}
	}
}
