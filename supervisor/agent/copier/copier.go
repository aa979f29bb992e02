// Package copier fills the volumes that a move, a snapshot or a restore has recorded on this node, and serves this node's
// volumes to the destinations of moves. The log decides which pass is due, and rsync and cp copy the bytes.
//
// Goroutines:
//   - [Copier.Run] follows the View and has one job for each pass that is due. It waits for its jobs.
//   - Each attempt of a job, and each [Copier.Send], has a few that relay bytes, read the tool's output and watch the
//     link, the View or the disk. They exit with it.
package copier

import (
	"context"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/agent/uplink"
	"supd/supervisor/api"
	"supd/supervisor/keeper"
	"supd/supervisor/sys/wake"
	"supd/volumes"
)

// Keeper is the part of the keeper that runs rsync and cp.
type Keeper interface {
	Hello(ctx context.Context) (keeper.Info, error)
	Forget(ctx context.Context, member, process string) error
	RunTool(ctx context.Context, t keeper.Tool, files ...*os.File) (*keeper.OpenSession, error)
}

// Dial opens a connection to [Copier.Send] on another node. ctx limits only the opening.
type Dial func(ctx context.Context, node string, req api.CopyRequest) (io.ReadWriteCloser, error)

// Options are all required.
type Options struct {
	Host   render.Host
	Pools  *volumes.Pools
	Views  uplink.Views
	Keeper Keeper
	Dial   Dial
	// Fresh is uplink.Lease.Fresh, and Report is uplink.Reporter.Volume.
	Fresh  func(*state.View) reconcile.Fresh
	Report func(state.VolumeReport)
	Logger *slog.Logger
}

// Copier copies volumes. It is safe for concurrent use.
type Copier struct {
	opts Options
	wake chan struct{} // holds at most one poke, from a job that has exited

	baselines baselines

	mu      sync.Mutex       // guards what follows. The keys are the UIDs of the copies.
	jobs    map[string]*job  // until they have exited
	sending map[string]*link // the newest request for each copy
}

// New returns a Copier. It has no side effects.
func New(o Options) *Copier {
	return &Copier{
		opts: o, wake: make(chan struct{}, 1), jobs: map[string]*job{}, sending: map[string]*link{},
		baselines: baselines{recorded: map[string]map[string]*volumes.Baseline{}, held: map[string]heldBaseline{}},
	}
}

// freshPoll is how often the View's freshness is checked while this node has copies. No channel announces a change.
const freshPoll = 250 * time.Millisecond

// Run runs the passes that are due on this node until ctx ends.
func (c *Copier) Run(ctx context.Context) error {
	var jobs sync.WaitGroup
	defer jobs.Wait()
	for {
		changed := c.opts.Views.Changed()
		v := c.opts.Views.View()
		due := dueOn(v, c.opts.Host.Node)
		var again <-chan time.Time
		if len(due) > 0 {
			again = time.After(freshPoll)
		}
		if !c.fresh(v) {
			due = nil
		}
		c.follow(ctx, due, &jobs)
		c.baselines.prune(c.opts.Views.View)

		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-c.wake:
		case <-again:
		}
	}
}

func (c *Copier) fresh(v *state.View) bool {
	f := c.opts.Fresh(v)
	return f.Caught && !f.Forgotten
}

// dueOn returns the passes that a node must run, by the UIDs of their copies.
func dueOn(v *state.View, node string) map[string]api.CopyRequest {
	due := map[string]api.CopyRequest{}
	for vol := range v.Copies() {
		if task, ok := v.CopyTaskOf(vol); ok && vol.Node == node {
			due[vol.UID] = passOf(task)
		}
	}
	return due
}

// passOf identifies a pass. A first pass stays the same pass if its member restarts.
func passOf(task state.CopyTask) api.CopyRequest {
	pass := api.CopyRequest{Namespace: task.Target.Namespace, Volume: task.Target.Name(), Final: task.Final}
	if task.Final {
		pass.Epoch = task.Member.Epoch
	}
	return pass
}

// taskOf returns the task of a pass, if v shows that the pass is due.
func taskOf(v *state.View, pass api.CopyRequest) (state.CopyTask, bool) {
	target := v.Volume(pass.Namespace, pass.Volume)
	if target == nil {
		return state.CopyTask{}, false
	}
	task, ok := v.CopyTaskOf(target)
	return task, ok && task.Final == pass.Final && passOf(task).Epoch == pass.Epoch
}

// follow cancels the jobs that are no longer due and starts the missing ones. A copy never has two jobs at a time.
func (c *Copier) follow(ctx context.Context, due map[string]api.CopyRequest, jobs *sync.WaitGroup) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for uid, j := range c.jobs {
		if due[uid] != j.pass {
			j.cancel()
		}
	}

	for uid, pass := range due {
		if c.jobs[uid] != nil {
			continue
		}
		ctx, cancel := context.WithCancel(ctx)
		j := &job{Copier: c, pass: pass, cancel: cancel}
		c.jobs[uid] = j
		jobs.Go(func() {
			j.run(ctx)
			cancel()
			c.mu.Lock()
			defer c.mu.Unlock()
			delete(c.jobs, uid)
			wake.Up(c.wake)
		})
	}
}

// Busy reports whether a job may still write to the copy with this UID. A job reads the View only after it is registered.
// So if a View shows that a copy was discarded and Busy then returns false, nothing writes to that copy again.
func (c *Copier) Busy(uid string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.jobs[uid] != nil
}

// Progress returns the passes that this node is running.
func (c *Copier) Progress() []api.CopyProgress {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make([]api.CopyProgress, 0, len(c.jobs))
	for _, j := range c.jobs {
		p := j.progress.read(time.Now())
		p.Volume, p.Final = j.pass.Volume, j.pass.Final
		out = append(out, p)
	}
	return out
}
