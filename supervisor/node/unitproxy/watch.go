package unitproxy

import (
	"context"
	"errors"
	"slices"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
)

// serverWatch follows a member in the keeper's table. It outlasts a restart of the keeper, and keeps the last facts meanwhile.
type serverWatch struct {
	keeper *keeper.Client
	member string

	// version is that of the last table, or 0 before the first.
	version uint64
	// server is the member's main process, or zero if the keeper has no record of it.
	server keeper.Status
	// hasProcesses means that a halt of the member would have something to do.
	hasProcesses bool
}

// await waits at most for limit until the table changes. It returns an error if the keeper is down.
func (w *serverWatch) await(ctx context.Context, limit time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	table, err := w.keeper.Changes(limited, w.version)
	switch {
	case err == nil:
		w.take(table)
	case limited.Err() == nil:
		retry.Pause(limited, 100*time.Millisecond)
		return err
	}
	return nil
}

// refresh reads the table now.
func (w *serverWatch) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()

	table, err := w.keeper.List(ctx, 0)
	if err == nil {
		w.take(table)
	}
	return err
}

func (w *serverWatch) take(table keeper.Table) {
	w.version = table.Version
	if isAboutOthers := len(table.Only) > 0 && !slices.Contains(table.Only, w.member); isAboutOthers {
		return
	}

	own := xslices.Filter(table.Processes, func(s keeper.Status) bool { return s.Member == w.member })
	w.server, _ = xslices.Find(own, func(s keeper.Status) bool { return s.Place <= 1 })
	w.hasProcesses = slices.ContainsFunc(own, func(s keeper.Status) bool { return isLive(s) || hasExited(s) })
}

var errNoServer = errors.New("the server is not running")
