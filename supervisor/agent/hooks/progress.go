package hooks

import (
	"context"
	"io"
	"os"
	"sync"
	"time"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
)

// progressPeriod is how often the log of a command is searched for its progress. Each new figure becomes a Raft entry.
const progressPeriod = 5 * time.Second

// maxProgressRead is how many of the newest bytes of the log are searched each time.
const maxProgressRead = 64 << 10

// runWithDeadline sends a command to the database manager, or else to the keeper, which enforces its time limit. The deadline here only
// protects against a keeper that hangs. Like the keeper's limit, it starts again whenever the command reports progress.
func (hr *Runner) runWithDeadline(ctx context.Context, t commandRun) (keeper.RunResult, error) {
	if result, answered := t.manager.Run(ctx, t.run, progressWatcher(t.progress)); answered {
		return result, nil
	}

	limit := t.run.Timeout + t.run.Grace + reconcile.KeeperTimeout
	if t.progress == nil {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return hr.Keeper.Run(ctx, t.run)
	}

	ctx, cancel := context.WithCancel(ctx)
	deadline := time.AfterFunc(limit+progressPeriod, cancel)
	var scanner keeper.ProgressScanner
	stop := followLog(t.run.Log).follow(ctx, func(appended []byte) {
		if !scanner.Scan(appended) {
			return
		}
		if figure, ok := spec.ParseByteProgress(scanner.Figure); ok {
			deadline.Reset(limit + progressPeriod)
			t.progress(figure)
		}
	})

	t.run.Renewable = true
	result, err := hr.Keeper.Run(ctx, t.run)
	cancel()
	stop()
	deadline.Stop()
	return result, err
}

// progressWatcher returns a function that finds the figures in a command's output, and reports whether they have changed. It passes
// at most one figure in each progressPeriod to use. It returns nil if use is nil.
func progressWatcher(use func(spec.ByteProgress)) func(output []byte) bool {
	if use == nil {
		return nil
	}

	var scanner keeper.ProgressScanner
	passedAt := time.Now()
	return func(output []byte) bool {
		if !scanner.Scan(output) {
			return false
		}
		if figure, ok := spec.ParseByteProgress(scanner.Figure); ok && time.Since(passedAt) >= progressPeriod {
			passedAt = time.Now()
			use(figure)
		}
		return true
	}
}

// followedLog reads what a command appends to its log.
type followedLog struct {
	path   string
	offset int64
}

// followLog skips the output of earlier commands.
func followLog(path string) *followedLog {
	log := &followedLog{path: path}
	if info, err := os.Stat(path); err == nil {
		log.offset = info.Size()
	}
	return log
}

// follow periodically passes the new output to use, until ctx ends or stop is called. stop waits for the last call.
func (l *followedLog) follow(ctx context.Context, use func(appended []byte)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var following sync.WaitGroup
	following.Go(func() {
		for retry.Pause(ctx, progressPeriod) {
			if appended, err := l.read(); err == nil { // the keeper may not have created the log yet
				use(appended)
			}
		}
	})
	return func() {
		cancel()
		following.Wait()
	}
}

// read returns the end of what was appended since its last call.
func (l *followedLog) read() ([]byte, error) {
	f, err := os.Open(l.path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}

	if rotated := info.Size() < l.offset; rotated {
		l.offset = 0
	}
	start := max(l.offset, info.Size()-maxProgressRead)
	l.offset = info.Size()
	return io.ReadAll(io.NewSectionReader(f, start, info.Size()-start))
}
