package hooks

import (
	"context"
	"io"
	"os"
	"time"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// progressPeriod is how often the log of a command is searched for its progress. Each new figure becomes a Raft entry.
const progressPeriod = 5 * time.Second

// maxProgressRead is how many of the newest bytes of the log are searched each time.
const maxProgressRead = 64 << 10

// runWithDeadline sends a command to the keeper, which enforces its time limit. The deadline here only protects against a
// keeper that hangs. Like the keeper's limit, it starts again whenever the command reports progress.
func (hr *Runner) runWithDeadline(ctx context.Context, t commandRun) (keeper.RunResult, error) {
	limit := t.run.Timeout + t.run.Grace + reconcile.KeeperTimeout
	if t.progress == nil {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return hr.Keeper.Run(ctx, t.run)
	}

	ctx, cancel := context.WithCancel(ctx)
	deadline := time.AfterFunc(limit+progressPeriod, cancel)
	log := followLog(t.run.Log)
	followed := make(chan struct{})
	go func() {
		defer close(followed)
		log.reportProgress(ctx, func(p spec.ByteProgress) {
			deadline.Reset(limit + progressPeriod)
			t.progress(p)
		})
	}()

	t.run.Renewable = true
	result, err := hr.Keeper.Run(ctx, t.run)
	cancel()
	<-followed
	deadline.Stop()
	return result, err
}

// followedLog reads what a command appends to its log.
type followedLog struct {
	path    string
	offset  int64
	scanner keeper.ProgressScanner
}

// followLog skips the output of earlier commands.
func followLog(path string) *followedLog {
	log := &followedLog{path: path}
	if info, err := os.Stat(path); err == nil {
		log.offset = info.Size()
	}
	return log
}

// reportProgress calls report with each new figure until ctx ends.
func (l *followedLog) reportProgress(ctx context.Context, report func(spec.ByteProgress)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(progressPeriod):
		}

		output, err := l.read()
		if err != nil || !l.scanner.Scan(output) { // the keeper may not have created the log yet
			continue
		}
		if progress, ok := spec.ParseByteProgress(l.scanner.Figure); ok {
			report(progress)
		}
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
