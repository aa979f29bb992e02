package system

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

// The actions of this file interfere with the replication, the accounts and the sessions on which supd itself depends.

const (
	// restoreLimit is how long supd may take to restore an account. It first waits whether a dump recreates the account.
	restoreLimit = 3*time.Second + 2*noticeLimit
	// memberHosts is the range of the three hosts on which the members start.
	memberHosts = "10.77.0.0/30"
)

// expect reports a violation, unless a host has failed, which explains any result.
func (a *adminTask) expect(violated invariant, cause error) {
	if !a.struck.Load() {
		a.report(violated, cause)
	}
}

// prepareOutsider returns a function that starts a replica of a member on the outside host.
func (a *adminTask) prepareOutsider(ctx context.Context) (start func(source spec.Member, acknowledges int) error, err error) {
	password, err := a.lab.Command(consoleHost, "supctl", "exec", a.primary.Metadata.Name, "--", "printenv", "REPLICATION_PASSWORD").Output()
	if err != nil {
		return nil, fmt.Errorf("cannot read the replication password: %w", err)
	}

	if install := a.engine.outsider.install; install != "" {
		if err := a.sh(ctx, outsideHost, "HOST="+a.primary.Spec.IP+"\n"+install); err != nil {
			return nil, err
		}
	}

	start = func(source spec.Member, acknowledges int) error {
		a.logf("%s: an outside replica attaches to %s", a.name, source.Metadata.Name)
		command := fmt.Sprintf("ACKNOWLEDGES=%d\n%s", acknowledges, a.engine.outsider.run)
		replica, err := a.openSession(command, source.Spec.IP, "", strings.TrimSpace(string(password)))
		if err != nil {
			return err
		}
		a.later(func(context.Context) error {
			replica.close()
			a.logf("%s: the outside replica has printed: %s", a.name, lastLine(strings.Split(strings.TrimSpace(replica.stderr.String()), "\n")))
			return nil
		})
		return nil
	}
	return start, a.on(ctx, a.primary, a.engine.outsider.prepare)
}

// attach returns when an outside replica streams from a member.
func (a *adminTask) attach(ctx context.Context, source spec.Member, acknowledges int) error {
	start, err := a.prepareOutsider(ctx)
	if err != nil {
		return err
	}
	if err := start(source, acknowledges); err != nil {
		return err
	}
	return a.clock.await(ctx, statementLimit, func() error { return a.checkAttached(ctx, source) })
}

func (a *adminTask) checkAttached(ctx context.Context, source spec.Member) error {
	lines, err := a.query(ctx, source.Spec.IP, a.engine.outsider.list)
	if err == nil && !strings.Contains(strings.Join(lines, "\n"), hostAddress(outsideHost).String()) {
		err = fmt.Errorf("the outside replica does not stream from %s, which lists %q", source.Metadata.Name, lines)
	}
	return err
}

// attachAsynchronous checks that the replica stays connected, and that the set stays protected.
func (a *adminTask) attachAsynchronous(ctx context.Context) error {
	source := a.primary
	if a.engine.outsider.alwaysAcknowledges {
		source = a.replica
	}
	if err := a.attach(ctx, source, 0); err != nil {
		return err
	}

	a.clock.sleep(ctx, noticeLimit)
	if time.Duration(a.unprotectedAt.Load()) > a.began {
		a.expect(outsiderHindered, errors.New("the set has left Protected"))
	}
	a.expect(outsiderHindered, a.checkAttached(ctx, source))
	return nil
}

// attachAcknowledging checks that the set leaves Protected and names the replica. If the primary is cut off before it has reported
// the replica, the guarantees allow the loss of some commits. Redis must only warn.
func (a *adminTask) attachAcknowledging(ctx context.Context) error {
	check := a.checkOutsiderNamed
	if a.engine.outsider.alwaysAcknowledges {
		check = a.checkOutsiderTolerated
		a.later(func(context.Context) error {
			a.books.discountConfirmations(a.began)
			return nil
		})
	}

	err := a.attach(ctx, a.primary, 1)
	if err == nil {
		a.expect(outsiderIgnored, a.clock.await(ctx, noticeLimit, func() error { return check(ctx) }))
	}
	if a.struck.Load() {
		a.clock.sleep(ctx, noticeLimit)
		a.books.excuse(a.began)
	}
	return err
}

func (a *adminTask) checkOutsiderNamed(ctx context.Context) error {
	status, err := a.status(ctx)
	if err != nil {
		return err
	}
	if r := status.Replication; r.Protection == "Protected" || !strings.Contains(r.Message, hostAddress(outsideHost).String()) {
		return errors.New(describeReplication(r))
	}
	return nil
}

func (a *adminTask) checkOutsiderTolerated(ctx context.Context) error {
	problems, err := a.api.Problems(ctx, spec.DefaultNS)
	if err != nil {
		return err
	}

	warns := slices.ContainsFunc(problems.Items, func(p api.Problem) bool {
		return p.Severity == api.SeverityWarning && concerns(p, a.name) && strings.Contains(p.Title+p.Message, hostAddress(outsideHost).String())
	})
	if !warns {
		return errors.New("no warning names the outside replica")
	}
	return a.checkHealthy(ctx)
}

// attachInPartition cuts the primary off from its replicas, but not from the writer. A replica that attaches afterward must not make
// the primary acknowledge writes again, because a primary that is also cut off from supd could not report that replica.
func (a *adminTask) attachInPartition(ctx context.Context) error {
	start, err := a.prepareOutsider(ctx)
	if err != nil {
		return err
	}
	if err := a.dropReplies(ctx, memberHosts); err != nil {
		return err
	}

	// Redis accepts writes until its window ends, and the writer's WAIT for the last one lasts another second. A replica that attached
	// during that second could confirm a write whose loss the guarantees allow, and the books would report it.
	const lastWait = time.Second
	a.clock.sleep(ctx, redisWindow+lastWait)
	attachedAt := a.clock.now()
	if err := start(a.primary, 1); err != nil {
		return err
	}

	for a.clock.now() < attachedAt+nuisanceTime && pause(ctx, 500*time.Millisecond) {
		writing := a.books.checkWriting(attachedAt) == nil
		if primary, _, err := a.roles(ctx); err != nil || primary.Spec.Epoch != a.primary.Spec.Epoch {
			return nil // a failover has begun, and its winner may acknowledge writes
		}
		if writing {
			a.expect(outsiderIgnored, fmt.Errorf("%s acknowledges writes that no member receives", a.primary.Metadata.Name))
		}
	}
	return nil
}

// removeAccounts checks that supd restores its accounts, and that the replicas can connect again.
func (a *adminTask) removeAccounts(ctx context.Context) error {
	if err := a.on(ctx, a.primary, a.engine.removeAccounts); err != nil {
		return err
	}
	a.expect(accountsLost, a.clock.await(ctx, restoreLimit, func() error { return a.on(ctx, a.primary, a.engine.showAccounts) }))

	since := a.clock.now()
	a.expect(accountsLost, a.clock.await(ctx, statementLimit, func() error { return errors.Join(a.checkHealthy(ctx), a.books.checkWriting(since)) }))
	return nil
}

// breakSessions repeats its change for nuisanceTime, as a configuration management tool would. It checks that the status reports the refusal.
func (a *adminTask) breakSessions(ctx context.Context) error {
	session, err := a.administratorSession(a.primary.Spec.IP)
	if err != nil {
		return err
	}
	defer session.close()
	a.later(a.repairSessions)

	statements := a.engine.breakSessions[a.choice%len(a.engine.breakSessions)]
	a.logf("%s: %s> %.90q", a.name, a.primary.Metadata.Name, statements)
	var refusedFor time.Duration
	reported := false
	for began := a.clock.now(); refusedFor < nuisanceTime && pause(ctx, 500*time.Millisecond); refusedFor = a.clock.now() - began {
		if _, err = session.run(ctx, statementLimit, statements); err != nil {
			break // supd may have stopped the primary instead of reporting the refusal
		}
		reported = reported || a.reportsRefusal(ctx)
	}

	if !reported && refusedFor > noticeLimit {
		a.expect(refusalIgnored, fmt.Errorf("%s has refused supd's sessions for %v", a.primary.Metadata.Name, refusedFor))
	}
	if err != nil {
		return err
	}
	if err := a.repairSessions(ctx); err != nil {
		return err
	}
	return a.clock.await(ctx, statementLimit, func() error { return a.checkHealthy(ctx) })
}

func (a *adminTask) reportsRefusal(ctx context.Context) bool {
	problems, err := a.api.Problems(ctx, spec.DefaultNS)
	return err == nil && slices.ContainsFunc(problems.Items, func(p api.Problem) bool {
		return p.Reason == "SessionsRefused" && p.Object.Name == a.primary.Metadata.Name
	})
}

// repairSessions repairs the present primary. A former one has restarted, or gets the change through replication.
func (a *adminTask) repairSessions(ctx context.Context) error {
	if a.engine.repairSessions == "" {
		return nil
	}
	primary, _, err := a.roles(ctx)
	if err != nil {
		return err
	}
	return a.sh(ctx, hostNumber(primary.Spec.Node), "HOST="+primary.Spec.IP+"\n"+a.engine.repairSessions)
}

// changeLanguage makes all members speak German, and then makes the primary refuse sessions in that language.
func (a *adminTask) changeLanguage(ctx context.Context) error {
	for host := 1; host <= consoleHost; host++ { // the name of a locale selects the language
		if err := a.sh(ctx, host, "ln -sfn C.utf8 /usr/lib/locale/de_DE.utf8"); err != nil {
			return err
		}
	}
	for _, member := range append([]spec.Member{a.primary}, a.replicas...) {
		a.onLater(member, a.engine.speakEnglish)
		if err := a.on(ctx, member, a.engine.speakGerman); err != nil {
			return err
		}
	}

	err := a.clock.await(ctx, noticeLimit, func() error {
		answer := fmt.Sprint(a.on(ctx, a.primary, "SELECT * FROM absent;"))
		if !strings.Contains(answer, "existiert nicht") {
			return errors.New("the primary does not answer in German: " + answer)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return a.exhaustConnections(ctx)
}

// applyFirewall makes every node admit the application, but no new connection from a member. Replication continues on the open
// connections, so writes must continue too, and no successor could do better.
func (a *adminTask) applyFirewall(ctx context.Context) error {
	table := "ip walk_" + a.name
	verdict := []string{"drop", "reject with tcp reset"}[a.choice%2]
	rules := fmt.Sprintf(`table %s { chain input { type filter hook input priority 0; ip saddr %s tcp dport %d tcp flags == syn %s; }; }`,
		table, memberHosts, a.engine.port, verdict)

	for host := 1; host <= consoleHost; host++ {
		a.later(func(ctx context.Context) error {
			return a.sh(ctx, host, "nft 'add table "+table+"; delete table "+table+"'")
		})
		if err := a.sh(ctx, host, "nft '"+rules+"'"); err != nil {
			return err
		}
	}

	a.clock.sleep(ctx, nuisanceTime)
	since := a.clock.now()
	a.expect(primaryHarmed, a.clock.await(ctx, noticeLimit, func() error { return a.books.checkWriting(since) }))
	return nil
}

// signalManagers sends a signal to the set's managers on a host. It fails if there is none.
func (s *walkedSet) signalManagers(ctx context.Context, host int, signal string) error {
	group := strings.TrimSuffix(s.engine.name, "-ha")
	return s.sh(ctx, host, fmt.Sprintf("pkill -%s -f '^%s/supd-db %s serve '", signal, builtin.DBManagerDir, group))
}

// disturbManagers keeps killing and freezing the managers of all members for nuisanceTime. Writes must continue, and each member
// must have a new manager afterward.
func (a *adminTask) disturbManagers(ctx context.Context) error {
	members := append([]spec.Member{a.primary}, a.replicas...)
	signalAll := func(signal string) (err error) {
		for _, member := range members {
			err = errors.Join(err, a.signalManagers(ctx, hostNumber(member.Spec.Node), signal))
		}
		return err
	}

	for n, end := a.choice, a.clock.now()+nuisanceTime; a.clock.now() < end && ctx.Err() == nil; n++ {
		since := a.clock.now()
		if err := a.clock.await(ctx, statementLimit, func() error { return signalAll([]string{"KILL", "STOP"}[n%2]) }); err != nil {
			return err
		}
		a.clock.sleep(ctx, noticeLimit)
		a.expect(primaryHarmed, a.clock.await(ctx, noticeLimit, func() error { return a.books.checkWriting(since) }))
	}
	return a.clock.await(ctx, statementLimit, func() error { return errors.Join(signalAll("0 -r R,S"), a.checkHealthy(ctx)) })
}
