package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	redigo "github.com/gomodule/redigo/redis"

	"supd/supervisor/programs/dbmanager/manager"
	declared "supd/supervisor/programs/dbmanager/settings"
)

// limitsPatience is shorter than supd's limit for the command.
const limitsPatience = 4 * time.Second

func (d *driver) watchLimits(ctx context.Context, call *manager.Call) error {
	declared.ConfirmEmptyStart(call) // the node checks only a server that has kept running

	setup, isKnown, err := findSetup(call)
	if err != nil || !isKnown || !setup.has("INFO") {
		return err
	}

	m := &member{Call: call, driver: d, setup: setup}
	text, err := redigo.String(m.askForLimits(ctx))
	if refusalOf(err).Word == manager.RefusedWhenFull {
		return m.UpdateNotices(ctx, manager.Notices.NoteFull)
	}
	if err != nil {
		return fmt.Errorf("cannot read the server's status: %w", err)
	}
	return m.UpdateNotices(ctx, parseInfo(text).decideLimits)
}

// findSetup returns how to reach a server with or without failover. If the start could not read all of the configuration,
// another server may be at the port that it has assumed.
func findSetup(call *manager.Call) (_ setup, isKnown bool, _ error) {
	if ofFailover, err := readSetup(call.Path("setup")); !errors.Is(err, manager.ErrNotRunning) {
		return ofFailover, true, err
	}
	words, err := declared.Description(call)
	values := manager.Env(words)
	return describedSetup(values), words != nil && values.Get("unread") == "", err
}

// askForLimits logs in as the default user in a set without failover, where supd has no account.
func (m *member) askForLimits(ctx context.Context) (any, error) {
	if hasAccount := len(m.setup.accountRules) > 0; hasAccount {
		return m.try(ctx, limitsPatience, "INFO")
	}

	dial := m.dialAs("default", m.setup.defaultPassword) // a user without a password accepts any
	answer, err := manager.AskOnce(ctx, dial, limitsPatience, m.named("INFO"))
	return answer.value, cmp.Or(err, answer.err)
}

// needsDataScript is false, because Redis has no other location than its working directory.
func needsDataScript(*manager.Call, manager.Server) (bool, error) { return false, nil }
