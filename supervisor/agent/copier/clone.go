package copier

import (
	"context"
	"sync"
	"time"

	"supd/supervisor/agent/render"
	"supd/supervisor/sys/retry"
	"supd/volumes"
)

const cpName = "cp"

// clone runs the only pass of a snapshot or a restore. cp cannot resume, so each attempt starts from an empty directory.
func (a attempt) clone(ctx context.Context) error {
	s, err := a.inspect(ctx, a.view, a.CopyTask)
	if err != nil {
		return err
	}
	if err := a.checkGroups(groupIDs(s)); err != nil {
		return err
	}
	copied, err := a.copied(ctx)
	if err != nil {
		return err
	}
	if _, err := a.checkLocal(ctx, a.view, a.Member, a.Target.Copy.Full, a.needs(max(s.Bytes-copied, 0))); err != nil {
		return err
	}

	reflink := "--reflink=always"
	if a.Target.Copy.Full {
		reflink = "--reflink=auto"
	}
	options := "-aT"
	if len(s.Mounts) > 0 { // the user has agreed to leave them out
		options += "x"
	}

	owner := render.Account{UID: s.UID, GID: s.GID, Groups: s.Groups}
	return a.fill(ctx, owner, true, func(ctx context.Context, dir volumes.Dir) (volumes.History, error) {
		cp, err := a.start(ctx, tool{
			program: cpName, task: a.CopyTask, user: owner, keepsOwners: len(s.Users) > 0, source: &s, target: &dir,
			argv: func(source, target string) []string { return []string{cpName, options, reflink, source, target} },
		})
		if err != nil {
			return volumes.History{}, err
		}
		defer cp.stream.Close()
		defer a.measure(ctx, s.Bytes)()
		if err := cp.wait(); err != nil {
			return volumes.History{}, err
		}
		if err := allocateLike(ctx, dir, s); err != nil {
			return volumes.History{}, err
		}
		return a.opts.Pools.Of(a.Source.StorageClass).History(sourceClaim(a.view, a.Source))
	})
}

// measure follows the progress of cp by walking through its destination, for at most a tenth of the time.
func (a attempt) measure(ctx context.Context, total int64) (stop func()) {
	a.progress.begin(time.Now(), 0, total)
	ctx, cancel := context.WithCancel(ctx)
	var walker sync.WaitGroup
	walker.Go(func() {
		var last int64
		for pause := time.Second; retry.Pause(ctx, pause); {
			began := time.Now()
			if n, err := a.copied(ctx); err == nil { // an error does not affect the copy
				a.progress.add(n - last)
				last = n
			}
			pause = max(time.Second, 9*time.Since(began))
		}
	})
	return func() {
		cancel()
		walker.Wait()
	}
}

// allocateLike preallocates the space of a source on the same node in its copy. cp turns that space into holes too.
func allocateLike(ctx context.Context, dir volumes.Dir, s volumes.Source) error {
	files, err := s.Allocations()
	if err != nil {
		return err
	}
	return dir.Allocate(ctx, files)
}
