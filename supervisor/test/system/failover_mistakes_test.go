package system

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

const makeMistakes = "make mistakes"

var mistakeAction = adminAction{name: makeMistakes, do: (*adminTask).makeMistake, react: (*adminTask).makeAnotherMistake, obstructs: true}

// definitionMistakes has wrong fields for a database's definition. None locks out only the writer.
type definitionMistakes struct {
	fields []string
	// show prints the settings that those fields change, and that need no restart.
	show string
}

var mistakesByDatabase = map[string]definitionMistakes{
	"postgres-ha": {
		show: "SHOW pre_auth_delay; SHOW work_mem;",
		fields: []string{
			`settings = { pre_auth_delay = 3 }`,
			`settings = { work_mem = "9MB", work_men = "9MB" }`,
			`settings = { work_mem = "9MB", logging_collector = true, log_directory = "/proc/absent" }`,
			`settings = { max_wal_senders = 1, max_replication_slots = 1 }`,
			`database "orphan" { owner = "absent" }`,
			`login "early" { password_secret = "absent/password" }`,
		},
	},
	"mariadb-ha": {
		show: "SELECT @@global.wait_timeout, @@global.default_storage_engine;",
		fields: []string{
			`settings = { slave_parallel_threads = 2, encrypt_binlog = true }`,
			`settings = { wait_timeout = 999, max_conections = 50 }`,
			`settings = { wait_timeout = 999, default_storage_engine = "absent" }`,
			`settings = { wait_timeout = 999, tmpdir = "/proc/absent" }`,
		},
	},
	"redis-ha": {
		show: "CONFIG GET maxclients\nCONFIG GET hz",
		fields: []string{
			`settings = { maxclients = 1 }`,
			`settings = { hz = 30, maxmemroy = "1gb" }`,
			`settings = { hz = 30, maxmemory-policy = "lru" }`,
			`settings = { hz = 30, tls-replication = true }`,
		},
	},
}

// makeMistake applies a wrong definition, and restarts a replica. Once the host is repaired, the last good definition alone must
// bring back a healthy set with its former settings.
func (a *adminTask) makeMistake(ctx context.Context) error {
	want, err := a.query(ctx, a.primary.Spec.IP, mistakesByDatabase[a.engine.name].show)
	if err == nil {
		a.later(func(ctx context.Context) error { return a.checkSettings(ctx, want) })
	}
	a.later(func(ctx context.Context) error { return a.define(ctx, "") })

	return errors.Join(err, a.applyMistake(ctx, a.choice), a.supctl(ctx, "restart "+a.replica.Metadata.Name))
}

// makeAnotherMistake runs while a host is down.
func (a *adminTask) makeAnotherMistake(ctx context.Context) error {
	return a.applyMistake(ctx, a.choice/10)
}

// applyMistake accepts every outcome of the command, because a mistake may be refused, halt, or wait for a restart.
func (a *adminTask) applyMistake(ctx context.Context, choice int) error {
	fields := mistakesByDatabase[a.engine.name].fields
	field := fields[choice%len(fields)]
	a.logf("%s: the definition gets %s", a.name, field)

	err := a.defineFrom(ctx, strings.Replace(a.example, "  failover {", "  "+field+"\n  failover {", 1), "--wait --timeout 45s")
	if _, hasRun := errors.AsType[*exec.ExitError](err); hasRun {
		return nil
	}
	return err
}

func (a *adminTask) checkSettings(ctx context.Context, want []string) error {
	primary, replicas, err := a.roles(ctx)
	if err != nil {
		return err
	}

	for _, member := range append([]spec.Member{primary}, replicas...) {
		got, err := a.query(ctx, member.Spec.IP, mistakesByDatabase[a.engine.name].show)
		if err != nil {
			return err
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("%s has the settings %q, want %q", member.Metadata.Name, got, want)
		}
	}
	return nil
}

// mistakeRound returns a round in which each set gets two mistakes, and a host loses power between them.
func (w *failoverWalk) mistakeRound(choice int) failoverRound {
	round := directedRound(w.t, "loses power", slices.Repeat([]string{makeMistakes}, len(w.sets))...)
	round.choice, round.sparesPrimary = choice, choice%2 == 0
	return round
}
