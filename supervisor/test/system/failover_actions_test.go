package system

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

const (
	// superuserPassword is the password in each example's secret.
	superuserPassword = "original"
	// nuisanceTime is how long a nuisance lasts before an action is done. It outlasts the default of failover.after, and outageLimit.
	nuisanceTime = 20 * time.Second
	// slowTime is how long a slow copy, load or save takes at least.
	slowTime = 75 * time.Second
	// slowCopyRate is so low that no database can be copied within slowTime.
	slowCopyRate = "1mbit"
)

// adminAction is something that an administrator does to one set.
type adminAction struct {
	name string
	// do runs before or while a host fails. Its error counts only if no host has failed yet.
	do func(*adminTask, context.Context) error
	// react runs after a host has failed, and before it is repaired. It may be refused.
	react func(*adminTask, context.Context) error

	// harmless means that the primary must keep its role and its process.
	harmless bool
	// obstructs means that the action leaves a second fault behind, so that a failover may not be enough for writes to resume.
	obstructs bool
	// forks means that the action may begin a new lineage of the set's archive.
	forks bool
	// slow actions take more than a minute, and are left to long walks.
	slow bool
	// only names the databases of an action that does not apply to all.
	only []string
}

func (a adminAction) appliesTo(database string) bool {
	return a.only == nil || slices.Contains(a.only, database)
}

// adminTask is one execution of an action.
type adminTask struct {
	*walkedSet
	action adminAction
	// choice is a random number from the schedule.
	choice int
	// primary, replicas and replica have the roles from before the action. The schedule chooses the replica.
	primary, replica spec.Member
	replicas         []spec.Member
	began            time.Duration
	// term is the set's term at the time of the fault. promised means that the status then promised to survive that fault.
	term     uint64
	promised bool
	// undo runs in reverse order after the host is repaired. Each step is repeated until it succeeds.
	undo []func(context.Context) error
}

var adminActions = []adminAction{
	{name: "maintain the replicas", do: (*adminTask).maintainReplicas},
	{name: "weaken a setting", do: (*adminTask).weaken, forks: true},
	{name: "change the superuser's password", do: (*adminTask).changePassword, harmless: true},
	{name: "run a long query on a replica", do: (*adminTask).runLongQuery, harmless: true},
	{name: "load in bulk", do: (*adminTask).loadInBulk, harmless: true},
	{name: "exhaust the connections", do: (*adminTask).exhaustConnections, harmless: true},
	{name: "promote a replica manually", do: (*adminTask).promoteManually, harmless: true},
	{name: "block the replication port", do: (*adminTask).blockReplication, obstructs: true},
	{name: "attach an asynchronous replica", do: (*adminTask).attachAsynchronous, harmless: true},
	{name: "attach a replica that acknowledges", do: (*adminTask).attachAcknowledging, harmless: true, forks: true},
	{name: "attach a replica in a partition", do: (*adminTask).attachInPartition, obstructs: true},
	{name: "remove supd's accounts", do: (*adminTask).removeAccounts, harmless: true},
	{name: "break new sessions", do: (*adminTask).breakSessions, harmless: true},
	{name: "change the language", do: (*adminTask).changeLanguage, harmless: true, only: []string{"postgres-ha", "mariadb-ha"}},
	{name: "apply one firewall to all hosts", do: (*adminTask).applyFirewall, harmless: true, obstructs: true},
	{name: "disturb the managers", do: (*adminTask).disturbManagers, harmless: true},
	{name: "run a long checkpoint", do: (*adminTask).checkpointSlowly, harmless: true, only: []string{"postgres-ha"}},
	{name: "hold a backup's lock", do: (*adminTask).occupyPrimary, harmless: true, only: []string{"mariadb-ha"}},
	{name: "block commits", do: (*adminTask).blockCommits, harmless: true, only: []string{"mariadb-ha"}},
	{name: "run a long script", do: (*adminTask).occupyPrimary, harmless: true, only: []string{"redis-ha"}},
	{name: "restart a replica", do: (*adminTask).restartReplica, harmless: true},

	{name: importUnlogged, do: (*adminTask).importUnlogged, harmless: true, only: []string{"mariadb-ha"}},
	{name: fillApplications, do: (*adminTask).fillApplications, harmless: true, only: []string{"postgres-ha", "mariadb-ha"}},
	{name: holdTableLock, do: (*adminTask).holdTableLock, harmless: true, only: []string{"postgres-ha", "mariadb-ha"}},

	{name: "switch over", do: supctlAction("switchover SET --confirm SET --wait")}, // a fault can interrupt an edit of the members' files
	{name: "fail over", do: supctlAction("failover SET --wait")},
	{name: "force a failover", react: (*adminTask).forceFailover, obstructs: true, forks: true},
	{name: "restart", do: supctlAction("restart SET --wait")},
	{name: "delete the primary member", do: (*adminTask).deletePrimary},
	{name: "change the replication password", do: (*adminTask).changeReplicationPassword},
	{name: "declare settings, rules and passwords", do: (*adminTask).declare, harmless: true, only: []string{"postgres-ha"}},
	{name: "roll out and undo", do: (*adminTask).rollOut},
	{name: "roll out a harmful setting", do: (*adminTask).rollOutHarm, obstructs: true},
	mistakeAction,
	{name: "scale", do: (*adminTask).scale},
	{name: "stop and start", do: (*adminTask).stopAndStart},
	{name: "stop the primary", do: (*adminTask).stopPrimary},
	{name: "move", do: (*adminTask).move},
	{name: "rebuild", do: (*adminTask).rebuild},
	{name: "abandon a volume", react: (*adminTask).abandon},
	{name: "snapshot and restore", do: (*adminTask).snapshotAndRestore, forks: true},
	{name: "back up", do: (*adminTask).backUp},
	{name: "delete and bring back", do: (*adminTask).deleteAndBringBack, forks: true},

	{name: "copy slowly", do: (*adminTask).copySlowly, harmless: true, slow: true},
	{name: breakReplicas, do: (*adminTask).breakReplicas, harmless: true, slow: true, only: []string{"mariadb-ha"}},
	{name: "load slowly", do: slowRedis("key-load-delay"), harmless: true, slow: true, only: []string{"redis-ha"}},
	{name: "save slowly", do: slowRedis("rdb-key-save-delay"), harmless: true, slow: true, only: []string{"redis-ha"}},
}

const doNothing = "do nothing"

// fixedActions occur only in fixed schedules.
var fixedActions = []adminAction{
	{name: doNothing},
	{name: "pause the writer", do: (*adminTask).pauseWriter},
	{name: "fail a rotation", do: (*adminTask).failRotation, only: []string{"mariadb-ha"}},
}

func supctlAction(command string) func(*adminTask, context.Context) error {
	return func(a *adminTask, ctx context.Context) error { return a.supctl(ctx, command) }
}

func (a *adminTask) later(step func(context.Context) error) { a.undo = append(a.undo, step) }

func (a *adminTask) supctlLater(command string) {
	a.later(func(ctx context.Context) error { return a.supctl(ctx, command) })
}

// on runs statements on a member.
func (a *adminTask) on(ctx context.Context, member spec.Member, statements string) error {
	if statements == "" {
		return nil
	}
	a.logf("%s: %s> %.90q", a.name, member.Metadata.Name, statements)
	_, err := a.query(ctx, member.Spec.IP, statements)
	return err
}

// onLater schedules statements that undo a change in a server's memory.
func (a *adminTask) onLater(member spec.Member, statements string) {
	a.later(func(ctx context.Context) error { return a.on(ctx, member, statements) })
}

func (a *adminTask) closeLater(session *databaseSession) {
	a.later(func(context.Context) error {
		session.close()
		return nil
	})
}

func (a *adminTask) maintainReplicas(ctx context.Context) (err error) {
	for _, replica := range a.replicas {
		err = errors.Join(err, a.on(ctx, replica, a.engine.maintain))
	}
	return err
}

// weaken checks that supd restores a setting, or stops calling the set protected, within noticeLimit.
func (a *adminTask) weaken(ctx context.Context) error {
	weakening := a.engine.weakenings[a.choice%len(a.engine.weakenings)]
	member := a.primary
	if weakening.onReplica {
		member = a.replica
	}

	a.books.setWeakened(true)
	err := a.on(ctx, member, weakening.change)
	a.clock.sleep(ctx, noticeLimit)
	a.books.excuse(a.began)
	if err != nil || time.Duration(a.unprotectedAt.Load()) > a.began {
		return err
	}

	lines, err := a.query(ctx, member.Spec.IP, weakening.query)
	if err == nil && lastLine(lines) == weakening.unsafe && !a.struck.Load() {
		a.report(weakeningIgnored, fmt.Errorf("%s has had an unsafe %s for %v, and the set is still Protected", member.Metadata.Name, weakening.setting, noticeLimit))
	}
	return err
}

// changePassword leaves the old password in the set's secret.
func (a *adminTask) changePassword(ctx context.Context) error {
	if command := a.engine.requirePassword; command != "" {
		for _, member := range append([]spec.Member{a.primary}, a.replicas...) {
			if err := a.exec(member, "sh", "-c", command); err != nil {
				return err
			}
		}
	}

	a.later(func(ctx context.Context) error {
		primary, _, err := a.roles(ctx)
		if err != nil {
			return err
		}
		return a.on(ctx, primary, strings.ReplaceAll(a.engine.setPassword, "NEW", superuserPassword))
	})
	err := a.on(ctx, a.primary, strings.ReplaceAll(a.engine.setPassword, "NEW", "changed"))
	pause(ctx, nuisanceTime)
	return err
}

func (a *adminTask) runLongQuery(ctx context.Context) error {
	report, err := a.administratorSession(a.replica.Spec.IP)
	if err != nil {
		return err
	}
	a.onLater(a.replica, a.engine.endReport)
	a.closeLater(report)

	if _, err := report.run(ctx, statementLimit, a.engine.startReport); err != nil {
		return err
	}
	return a.on(ctx, a.primary, a.engine.conflict)
}

func (a *adminTask) loadInBulk(ctx context.Context) error {
	return a.on(ctx, a.primary, a.engine.bulkLoad)
}

func (a *adminTask) promoteManually(ctx context.Context) error {
	return a.on(ctx, a.replica, a.engine.promote)
}

// exhaustConnections fills the primary's connection table with idle sessions of a superuser.
func (a *adminTask) exhaustConnections(ctx context.Context) error {
	err := a.takeConnections(ctx, "dba", "dba")
	pause(ctx, nuisanceTime)
	return err
}

// takeConnections returns when the primary refuses new sessions of an account.
func (a *adminTask) takeConnections(ctx context.Context, account, password string) error {
	a.onLater(a.primary, a.engine.raiseLimit)
	if err := a.on(ctx, a.primary, a.engine.lowerLimit); err != nil {
		return err
	}

	// A session that ends frees its place, so another one follows each second.
	idle := fmt.Sprintf(`idle() { sleep 3600 | (%s) >/dev/null 2>&1 & }
		for _ in $(seq %d); do idle; sleep 0.02; done
		while sleep 1; do idle; done`, a.engine.client, a.engine.sessionsToExhaust)
	sessions, err := a.openSession(idle, a.primary.Spec.IP, account, password)
	if err != nil {
		return err
	}
	a.closeLater(sessions)

	return a.clock.await(ctx, statementLimit, func() error {
		session, err := a.openSession(a.engine.client, a.primary.Spec.IP, account, password)
		if err != nil {
			return err
		}
		defer session.close()

		if _, refusal := session.run(ctx, statementLimit, ""); refusal != nil {
			a.logf("%s: the connections are exhausted: %v", a.name, refusal)
			return nil
		}
		return errors.New("the primary still accepts sessions")
	})
}

// blockReplication drops what the primary's port sends to the other nodes. Clients and supd still reach the host.
func (a *adminTask) blockReplication(ctx context.Context) error {
	err := a.dropReplies(ctx, "10.77.0.0/29")
	a.clock.sleep(ctx, nuisanceTime) // outageLimit is measured on this clock
	return err
}

// dropReplies drops what the primary's port sends to a range of addresses.
func (a *adminTask) dropReplies(ctx context.Context, addresses string) error {
	host := hostNumber(a.primary.Spec.Node)
	a.later(func(ctx context.Context) error {
		return a.sh(ctx, host, fmt.Sprintf("ip rule flush priority %d", a.engine.port))
	})
	return a.sh(ctx, host, fmt.Sprintf("ip rule add priority %d to %s ipproto tcp sport %[1]d blackhole", a.engine.port, addresses))
}

// forceFailover promotes a replica without waiting for an election, and later rebuilds the members that this skips.
func (a *adminTask) forceFailover(ctx context.Context) error {
	target := a.replicas[slices.IndexFunc(a.replicas, func(m spec.Member) bool { return hostNumber(m.Spec.Node) != a.victim })]
	a.later(func(ctx context.Context) error {
		err := errors.Join(a.rebuildDiverged(ctx), a.releaseOldVolumes(ctx), a.checkHealthy(ctx))
		a.books.excuse(a.began)
		return err
	})
	return a.supctl(ctx, "failover SET --to "+target.Metadata.Name+" --accept-data-loss --confirm SET --wait --timeout 30s")
}

func (a *adminTask) rebuildDiverged(ctx context.Context) error {
	members, err := a.members(ctx)
	for _, member := range members {
		if name := member.Metadata.Name; member.Status.Reason == spec.ReasonDiverged && member.Status.Move == nil {
			err = errors.Join(err, a.supctl(ctx, "rebuild "+name+" --confirm "+name))
		}
	}
	return err
}

func (a *adminTask) rollOut(ctx context.Context) error {
	a.supctlLater("rollout status SET")
	a.later(func(ctx context.Context) error { return a.define(ctx, "") })
	a.supctlLater("rollout resume SET")
	if err := a.define(ctx, "", a.engine.harmlessArguments...); err != nil {
		return err
	}
	return a.supctl(ctx, "rollout pause SET", "rollout resume SET", "rollout status SET", "rollout undo SET --wait")
}

// rollOutHarm applies a setting with which a server cannot start, or might not be promoted. supd may refuse the definition.
func (a *adminTask) rollOutHarm(ctx context.Context) error {
	a.supctlLater("rollout status SET")
	a.later(func(ctx context.Context) error { return a.define(ctx, "") })
	if err := a.define(ctx, "", a.engine.harmfulArguments...); err != nil && !exitedWith(err, 2) {
		return err
	}
	pause(ctx, nuisanceTime)
	return nil
}

func (a *adminTask) scale(ctx context.Context) error {
	sizes := []int{1, 2, 4}
	a.supctlLater("scale SET --replicas 3 --wait")
	return a.supctl(ctx, fmt.Sprintf("scale SET --replicas %d --wait", sizes[a.choice%len(sizes)]), "scale SET --replicas 3 --wait")
}

func (a *adminTask) stopAndStart(ctx context.Context) error {
	a.supctlLater("start SET")
	return a.supctl(ctx, "stop SET", "start SET")
}

func (a *adminTask) stopPrimary(ctx context.Context) error {
	name := a.primary.Metadata.Name
	a.supctlLater("start " + name)
	return a.supctl(ctx, "stop "+name, "start "+name)
}

func (a *adminTask) deletePrimary(ctx context.Context) error {
	return a.supctl(ctx, "delete member "+a.primary.Metadata.Name+" --wait")
}

// changeReplicationPassword follows the guide to high availability.
func (a *adminTask) changeReplicationPassword(ctx context.Context) error {
	a.supctlLater("start SET")
	return a.supctl(ctx, "stop SET", "secret update SET-replication --generate password", "start SET")
}

// move moves a member to the console's host, which has room for it.
func (a *adminTask) move(ctx context.Context) error {
	member := []spec.Member{a.primary, a.replica}[a.choice%2]
	a.returnLater(member)
	return a.supctl(ctx, fmt.Sprintf("move %s --to h%d --wait", member.Metadata.Name, consoleHost))
}

// returnLater moves a member back to its present node.
func (a *adminTask) returnLater(member spec.Member) {
	a.later(func(ctx context.Context) error {
		if err := errors.Join(a.releaseOldVolumes(ctx), a.checkHealthy(ctx)); err != nil {
			return err
		}

		now, err := a.member(ctx, member.Metadata.Name)
		switch {
		case err != nil:
			return err
		case now.Status.Move != nil:
			return errors.New(member.Metadata.Name + " is still moving")
		case now.Spec.Node == member.Spec.Node:
			return nil
		}
		return a.supctl(ctx, "move "+member.Metadata.Name+" --to "+member.Spec.Node+" --wait")
	})
}

func (a *adminTask) rebuild(ctx context.Context) error {
	return a.supctl(ctx, fmt.Sprintf("rebuild %s --confirm %[1]s --wait --timeout 10m", a.replica.Metadata.Name))
}

// abandon abandons the volume on the failed host, once the set is writing without it.
func (a *adminTask) abandon(ctx context.Context) error {
	members := append([]spec.Member{a.primary}, a.replicas...)
	i := slices.IndexFunc(members, func(m spec.Member) bool { return hostNumber(m.Spec.Node) == a.victim })
	if i < 0 {
		return errors.New("the failed host has no member")
	}

	since := a.clock.now()
	err := a.clock.await(ctx, time.Minute, func() error {
		primary, _, err := a.roles(ctx)
		if err == nil && hostNumber(primary.Spec.Node) == a.victim {
			err = errors.New("the failed host still has the primary")
		}
		return errors.Join(err, a.books.checkWriting(since))
	})
	if err != nil {
		return err
	}

	a.returnLater(members[i])
	return a.supctl(ctx, fmt.Sprintf("volume abandon data-%s --confirm data-%[1]s", members[i].Metadata.Name))
}

func (a *adminTask) snapshotAndRestore(ctx context.Context) error {
	a.later(func(ctx context.Context) error {
		if err := a.supctl(ctx, "volume release --snapshot before SET --now --confirm before"); !exitedWith(err, 3) {
			return err
		}
		return nil // no snapshot was taken
	})
	a.supctlLater("start SET")
	if err := a.supctl(ctx, "stop SET", "volume snapshot SET --name before --copy"); err != nil {
		return err
	}

	snapshotAt := a.clock.now()
	if err := a.supctl(ctx, "start SET"); err != nil {
		return err
	}
	if err := a.clock.await(ctx, waittest.Patience, func() error { return a.books.checkWriting(snapshotAt) }); err != nil {
		return err
	}

	if err := a.supctl(ctx, "stop SET"); err != nil {
		return err
	}
	a.books.excuse(snapshotAt)
	return a.supctl(ctx, "volume restore SET --snapshot before --copy --confirm SET", "start SET")
}

// backUp adds a backup to the definition, and runs it on a replica.
func (a *adminTask) backUp(ctx context.Context) error {
	const backup = `    backup "walk" {
      every   = "24h"
      role    = "replica"
      command = ["sleep", "10"]
    }
`
	plain := a.example
	a.supctlLater("rollout status SET")
	a.later(func(ctx context.Context) error {
		a.example = plain
		return a.define(ctx, "")
	})

	a.example = strings.Replace(plain, "    image =", backup+"    image =", 1)
	if err := a.define(ctx, "--wait"); err != nil {
		return err
	}
	return a.supctl(ctx, "backup SET walk --wait")
}

func (a *adminTask) deleteAndBringBack(ctx context.Context) error {
	a.later(func(ctx context.Context) error { return a.define(ctx, "") })
	if a.choice%2 == 0 {
		return a.recreate(ctx)
	}
	return a.supctl(ctx, "delete sts SET --wait", "undelete sts/SET")
}

// copySlowly rebuilds a replica through a slow link.
func (a *adminTask) copySlowly(ctx context.Context) error {
	host := hostNumber(a.primary.Spec.Node)
	limit := fmt.Sprintf(`{ tc qdisc add dev eth0 root handle 1: htb || tc qdisc show dev eth0 | grep htb; } &&
		tc class replace dev eth0 parent 1: classid 1:%[1]d htb rate 1gbit quantum 1514 &&
		tc qdisc replace dev eth0 parent 1:%[1]d tbf rate %[2]s burst 16k latency 100ms &&
		tc filter add dev eth0 parent 1: protocol ip priority %[1]d u32 match ip dst %[3]s match ip sport %[1]d 0xffff flowid 1:%[1]d`,
		a.engine.port, slowCopyRate, a.replica.Spec.IP)
	lift := func(ctx context.Context) error {
		return a.sh(ctx, host, fmt.Sprintf("! tc filter show dev eth0 | grep 'pref %d ' || tc filter delete dev eth0 priority %[1]d", a.engine.port))
	}

	a.later(lift)
	if err := a.sh(ctx, host, limit); err != nil {
		return err
	}
	if err := a.supctl(ctx, fmt.Sprintf("rebuild %s --confirm %[1]s", a.replica.Metadata.Name)); err != nil {
		return err
	}
	return a.outlast(ctx, lift)
}

// slowRedis makes a replica copy the primary again, with a delay for each key that it loads or saves.
func slowRedis(delay string) func(*adminTask, context.Context) error {
	return func(a *adminTask, ctx context.Context) error {
		const keys = 1400 // at least
		perKey := (slowTime + 15*time.Second) / keys
		a.onLater(a.replica, "CONFIG SET "+delay+" 0")

		// A server that has been a primary has its own history, which the real primary cannot continue.
		err := a.on(ctx, a.replica, fmt.Sprintf("CONFIG SET %s %d loading-process-events-interval-bytes 1024\nREPLICAOF NO ONE\nREPLICAOF %s %d",
			delay, perKey.Microseconds(), a.primary.Spec.IP, a.engine.port))
		if err != nil {
			return err
		}
		return a.outlast(ctx, func(context.Context) error { return nil })
	}
}

// outlast checks that the replica is still at work after slowTime, and that supd lets it finish once speedUp has run.
func (a *adminTask) outlast(ctx context.Context, speedUp func(context.Context) error) error {
	name := a.replica.Metadata.Name
	var working *spec.Member
	err := a.clock.await(ctx, time.Minute, func() (err error) {
		if working, err = a.member(ctx, name); err != nil {
			return err
		}
		if working.Status.Ready || !isRunningOrStarting(working) {
			return errors.New(name + " has not begun its slow work")
		}
		return nil
	})
	if err != nil {
		return err
	}

	pause(ctx, slowTime) // rate limits and delays follow the wall clock
	if a.checkHealthy(ctx) == nil {
		return fmt.Errorf("%s has finished in less than %v", name, slowTime)
	}
	if err := speedUp(ctx); err != nil {
		return err
	}
	if err := a.clock.await(ctx, waittest.Patience, func() error { return a.checkHealthy(ctx) }); err != nil {
		return err
	}

	finished, err := a.member(ctx, name)
	if err == nil && finished.Spec.Epoch != working.Spec.Epoch {
		err = fmt.Errorf("supd interrupted %s, which was making progress: its epoch changed from %d to %d", name, working.Spec.Epoch, finished.Spec.Epoch)
	}
	return err
}

func isRunningOrStarting(member *spec.Member) bool {
	return slices.Contains([]string{spec.MemberStarting, spec.MemberRunning}, member.Status.Phase)
}
