package agent

import (
	"context"
	"log/slog"
	"os"
	"strings"

	"supd/supervisor/keeper"
)

// optionalLimits is a Keeper that leaves out the limits that the host cannot enforce, instead of refusing to start.
type optionalLimits struct {
	Keeper
	log *slog.Logger
}

func (k optionalLimits) Start(ctx context.Context, s keeper.Start) (err error) {
	if s.Limits, err = k.enforceable(ctx, s.Member, s.Limits); err != nil {
		return err
	}
	return k.Keeper.Start(ctx, s)
}

func (k optionalLimits) Run(ctx context.Context, r keeper.Run) (_ keeper.RunResult, err error) {
	if r.Limits, err = k.enforceable(ctx, r.Member, r.Limits); err != nil {
		return keeper.RunResult{}, err
	}
	return k.Keeper.Run(ctx, r)
}

func (k optionalLimits) RunTool(ctx context.Context, t keeper.Tool, files ...*os.File) (_ *keeper.OpenSession, err error) {
	if t.Limits, err = k.enforceable(ctx, t.Member, t.Limits); err != nil {
		return nil, err
	}
	return k.Keeper.RunTool(ctx, t, files...)
}

func (k optionalLimits) enforceable(ctx context.Context, member string, l *keeper.Limits) (*keeper.Limits, error) {
	if l == nil {
		return nil, nil
	}
	info, err := k.Hello(ctx)
	if err != nil {
		return nil, err
	}
	kept, missing := l.Within(info.Controllers)
	if len(missing) > 0 {
		k.log.Warn("starting a program without the limits whose cgroup controllers are unavailable",
			"member", member, "controllers", strings.Join(missing, ","))
	}
	return kept, nil
}
