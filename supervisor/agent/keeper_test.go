package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/sys/quota"
)

// fakeKeeper behaves like a keeper whose processes are only entries in a table.
type fakeKeeper struct {
	mu      sync.Mutex // guards what follows
	rows    map[string]*keeper.Status
	starts  map[string]keeper.Start
	given   map[string]uint64
	asked   map[string][]string // the locks that the latest GiveUp named
	version uint64
	changed chan struct{}
	pid     int
	calls   []string
	graces  []time.Duration // stop timeouts of restarts
	// hang keeps processes in Stopping until drop is called.
	hang bool
	deaf bool // processes ignore their stop signal and have to be killed
	// onStart and onRun replace the default behavior if they are set.
	onStart func(keeper.Start) error
	onRun   func(context.Context, keeper.Run) (keeper.RunResult, error)
	onTool  func(keeper.Tool) error
	down    bool
	// unguarded simulates an older keeper without a guard, whose fence stops working when the keeper exits.
	unguarded bool
	// networkFaults go into every table.
	networkFaults []string
	// helloErr is the error of Hello and Renew.
	helloErr error
	// giveUpErr is the error of GiveUp.
	giveUpErr error
	// secrets are the values that processes were started with. Nil simulates an older keeper, which does not keep them.
	secrets map[string][]keeper.Secret
	// outdated is the answer of Outdated.
	outdated []keeper.OutdatedProcess
	// unstored means that starts are not recorded in starts.
	unstored bool
	// renews are the deadlines passed to Renew. If onRenew is set, it provides the result.
	renews  []time.Duration
	onRenew func(context.Context) error
}

func newFakeKeeper() *fakeKeeper {
	return &fakeKeeper{
		rows: map[string]*keeper.Status{}, starts: map[string]keeper.Start{}, given: map[string]uint64{},
		asked:   map[string][]string{},
		secrets: map[string][]keeper.Secret{},
		version: 1, changed: make(chan struct{}), pid: 100,
	}
}

var _ Keeper = (*fakeKeeper)(nil)

func row(member, process string) string { return member + " " + process }

func (k *fakeKeeper) bumpLocked() {
	k.version++
	close(k.changed)
	k.changed = make(chan struct{})
}

func (k *fakeKeeper) call(format string, args ...any) error {
	k.calls = append(k.calls, fmt.Sprintf(format, args...))
	if k.down {
		return keeper.ErrDown
	}
	return nil
}

// did returns the calls since the last call of did. Calls that only read are not recorded.
func (k *fakeKeeper) did() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := k.calls
	k.calls = nil
	return out
}

func (k *fakeKeeper) Start(_ context.Context, s keeper.Start) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.call("start %s %s %d", s.Member, s.Process, s.Epoch); err != nil {
		return err
	}
	if k.onStart != nil {
		if err := k.onStart(s); err != nil {
			if _, ok := errors.AsType[*keeper.ErrExec](err); ok { // the real keeper writes the record before the exec
				k.rows[row(s.Member, s.Process)] = &keeper.Status{Member: s.Member, Process: s.Process, Epoch: s.Epoch, State: keeper.Stopped}
				k.bumpLocked()
			}
			return err
		}
	}
	id := row(s.Member, s.Process)
	old := k.rows[id]
	switch {
	case s.Epoch <= k.given[s.Member]:
		return keeper.ErrStaleEpoch
	case old != nil && !old.Gone() && old.Epoch != s.Epoch:
		return keeper.ErrBusy
	case old != nil && !old.Gone():
		return nil
	}
	k.pid++
	if !k.unstored {
		k.starts[id] = s
	}
	k.readSecretsLocked(id)
	k.rows[id] = &keeper.Status{Member: s.Member, Process: s.Process, Epoch: s.Epoch, PID: k.pid, Fence: s.Fence, State: keeper.Running, StartedAt: time.Now()}
	k.rows[id].PreStop = s.PreStop != nil
	k.bumpLocked()
	return nil
}

func (k *fakeKeeper) Update(_ context.Context, member, process string, s keeper.Settings) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.call("update %s %s %s", member, process, s.StopTimeout); err != nil {
		return err
	}
	id := row(member, process)
	if k.rows[id] == nil {
		return keeper.ErrNotFound
	}
	start := k.starts[id]
	start.Settings = s
	k.starts[id] = start
	if hooked := s.PreStop != nil; hooked != k.rows[id].PreStop {
		k.rows[id].PreStop = hooked
		k.bumpLocked()
	}
	return nil
}

// preStop returns the preStop hook that the keeper received last.
func (k *fakeKeeper) preStop(member, process string) *keeper.PreStop {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.starts[row(member, process)].PreStop
}

func (k *fakeKeeper) Stop(_ context.Context, member, process string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.call("stop %s %s", member, process); err != nil {
		return err
	}
	r := k.rows[row(member, process)]
	switch {
	case r == nil:
		return keeper.ErrNotFound
	case r.Gone():
		return nil
	}
	r.State = keeper.Stopping
	if !k.hang {
		k.endLocked(r)
	}
	k.bumpLocked()
	return nil
}

func (k *fakeKeeper) endLocked(r *keeper.Status) {
	r.State, r.PID, r.LastExit = keeper.Stopped, 0, keeper.Exit{Code: -1, Signal: "SIGTERM", At: time.Now()}
	if k.deaf {
		r.LastExit.Signal, r.LastExit.Late = "SIGKILL", true
	}
}

// exitsForGood makes a process exit that the keeper must not restart.
func (k *fakeKeeper) exitsForGood(member, process string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if r := k.rows[row(member, process)]; r != nil && r.State == keeper.Running {
		k.endLocked(r)
		k.bumpLocked()
	}
}

// drop ends all stops that hang.
func (k *fakeKeeper) drop() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range k.rows {
		if r.State == keeper.Stopping {
			k.endLocked(r)
		}
	}
	k.bumpLocked()
}

// guards simulates an upgrade to a keeper that has a guard.
func (k *fakeKeeper) guards() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.unguarded = false
	k.bumpLocked()
}

func (k *fakeKeeper) Restart(_ context.Context, member, process string, grace time.Duration, why string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.graces = append(k.graces, grace)
	if err := k.call("restart %s %s", member, process); err != nil {
		return err
	}
	return k.exitLocked(member, process, keeper.Exit{Code: 1, Why: why}, 0)
}

// Signal only records the call.
func (k *fakeKeeper) Signal(_ context.Context, member, process, sig string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.call("signal %s %s %s", member, process, sig)
}

// crash makes a process exit. It restarts in place immediately if pause is 0, and otherwise when again is called.
func (k *fakeKeeper) crash(member, process string, pause time.Duration) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.exitLocked(member, process, keeper.Exit{Code: 1}, pause)
}

// exitLocked records the exit of a process, and then restarts the process or puts it in backoff.
func (k *fakeKeeper) exitLocked(member, process string, e keeper.Exit, pause time.Duration) error {
	r := k.rows[row(member, process)]
	if r == nil || r.State != keeper.Running {
		return fmt.Errorf("%s %s does not run", member, process)
	}
	e.At = time.Now()
	r.LastExit, r.Backoff = e, pause
	if pause > 0 {
		r.State, r.PID = keeper.Backoff, 0
		k.bumpLocked()
		return nil
	}
	k.againLocked(r)
	return nil
}

func (k *fakeKeeper) againLocked(r *keeper.Status) {
	k.pid++
	r.State, r.PID, r.StartedAt = keeper.Running, k.pid, time.Now()
	r.Restarts++
	r.Notify = keeper.NotifyStatus{}
	k.readSecretsLocked(row(r.Member, r.Process))
	k.bumpLocked()
}

// again restarts a process that is in backoff.
func (k *fakeKeeper) again(member, process string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.againLocked(k.rows[row(member, process)])
}

// set replaces a row of the table.
func (k *fakeKeeper) set(s keeper.Status) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.rows[row(s.Member, s.Process)] = &s
	k.bumpLocked()
}

// reboot simulates a reboot of the host, after which all processes are stopped. With forget, their records are lost too.
func (k *fakeKeeper) reboot(forget bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, r := range k.rows {
		r.State, r.PID = keeper.Stopped, 0
		if forget {
			delete(k.rows, id)
		}
	}
	k.bumpLocked()
}

func (k *fakeKeeper) GiveUp(_ context.Context, member string, epoch uint64, locks ...string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.asked[member] = locks
	if err := k.call("giveup %s %d", member, epoch); err != nil {
		return err
	}
	for _, r := range k.rows {
		if r.Member == member && r.Epoch <= epoch && !r.Gone() {
			return keeper.ErrBusy
		}
	}
	if k.giveUpErr != nil {
		return k.giveUpErr
	}
	k.given[member] = max(k.given[member], epoch)
	return nil
}

// givesUpWith sets the error of GiveUp, which may be nil.
func (k *fakeKeeper) givesUpWith(err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.giveUpErr = err
}

func (k *fakeKeeper) DirUsers(context.Context, []string) (map[string]keeper.DirUser, error) {
	return nil, nil
}

func (k *fakeKeeper) RemovePlaceholder(context.Context, string) error { return nil }

func (k *fakeKeeper) Quota(context.Context, keeper.Quota) (quota.Usage, error) {
	return quota.Usage{}, keeper.ErrNoQuota
}

func (k *fakeKeeper) Forget(_ context.Context, member, process string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.call("forget %s %s", member, process); err != nil {
		return err
	}
	r := k.rows[row(member, process)]
	if r == nil || !r.Gone() {
		return keeper.ErrNotFound
	}
	delete(k.rows, row(member, process))
	k.bumpLocked()
	return nil
}

func (k *fakeKeeper) Changes(ctx context.Context, after uint64) (keeper.Table, error) {
	for {
		k.mu.Lock()
		if k.down {
			k.mu.Unlock()
			return keeper.Table{}, keeper.ErrDown
		}
		changed := k.changed
		if k.version != after {
			t := keeper.Table{Version: k.version, Guarded: !k.unguarded, NetworkFaults: k.networkFaults}
			for _, epoch := range k.given {
				t.GivenUp = max(t.GivenUp, epoch)
			}
			for _, r := range k.rows {
				t.Processes = append(t.Processes, *r)
			}
			k.mu.Unlock()
			slices.SortFunc(t.Processes, func(a, b keeper.Status) int {
				return slices.Compare([]string{a.Member, a.Process}, []string{b.Member, b.Process})
			})
			return t, nil
		}
		k.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return keeper.Table{}, ctx.Err()
		}
	}
}

func (k *fakeKeeper) Run(ctx context.Context, r keeper.Run) (keeper.RunResult, error) {
	k.mu.Lock()
	if err := k.call("run %s %s", r.Member, r.Argv); err != nil {
		k.mu.Unlock()
		return keeper.RunResult{}, err
	}
	f := k.onRun
	k.mu.Unlock()
	if f != nil {
		return f(ctx, r)
	}
	return keeper.RunResult{}, nil
}

// Exec runs nothing.
func (k *fakeKeeper) Exec(context.Context, keeper.Session, ...*os.File) (*keeper.OpenSession, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return nil, cmp.Or(k.call("exec"), keeper.ErrNotFound)
}

// RunTool runs nothing, and fails with the error of onTool.
func (k *fakeKeeper) RunTool(_ context.Context, t keeper.Tool, _ ...*os.File) (*keeper.OpenSession, error) {
	return nil, k.onTool(t)
}

func (k *fakeKeeper) Hello(context.Context) (keeper.Info, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.down {
		return keeper.Info{}, keeper.ErrDown
	}
	return keeper.Info{}, k.helloErr
}

// helloWith sets the error of Hello and Renew, which may be nil. Other calls are not affected.
func (k *fakeKeeper) helloWith(err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.helloErr = err
}

func (k *fakeKeeper) Renew(ctx context.Context, deadline, _ time.Duration) error {
	k.mu.Lock()
	f := k.onRenew
	k.renews = append(k.renews, deadline)
	down, hangs := k.down, k.helloErr
	k.mu.Unlock()
	switch {
	case down:
		return keeper.ErrDown
	case f != nil:
		return f(ctx)
	}
	return hangs
}

// renewsWith sets the function that handles Renew. With nil, Renew succeeds.
func (k *fakeKeeper) renewsWith(f func(context.Context) error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.onRenew = f
}

// renewed returns the deadlines that Renew has received since the last call.
func (k *fakeKeeper) renewed() []time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := k.renews
	k.renews = nil
	return out
}

// forgetsStarts stops recording start requests. The table is still updated.
func (k *fakeKeeper) forgetsStarts() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.unstored = true
}

func (k *fakeKeeper) startOf(member, process string) keeper.Start {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.starts[row(member, process)]
}

func (k *fakeKeeper) pidOf(member, process string) int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.rows[row(member, process)].PID
}

// runs sets the function that handles Run.
func (k *fakeKeeper) runs(f func(context.Context, keeper.Run) (keeper.RunResult, error)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.onRun = f
}

// startsWith sets the error of every Start, which may be nil.
func (k *fakeKeeper) startsWith(err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.onStart = func(keeper.Start) error { return err }
}

// hangs makes stops wait for drop.
func (k *fakeKeeper) hangs() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.hang = true
}

// stops undoes hangs, so that stops succeed immediately.
func (k *fakeKeeper) stops() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.hang = false
}

// gaveUp returns the highest abandoned epoch of a member.
func (k *fakeKeeper) gaveUp(member string) uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.given[member]
}
