package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/labtest"
	"supd/supervisor/test/waittest"
)

const (
	// consoleHost is the node on which the administrator works. It never fails, and has members only after a move or a scale-up.
	consoleHost = 4

	// longFailoverWalk is the length from which a walk includes the slow actions.
	longFailoverWalk = 10 * time.Minute
	// resumeLimit is how long a failover may take, in addition to failover.after.
	resumeLimit = 45 * time.Second
)

// TestLabFailoverWalk runs the examples with failover side by side, each under a writer. In each round, an administrator does
// something to every set while a host fails. DESIGN.md lists what the walk checks.
//
// Without SUPD_DATABASES_FOR, it plays a few fixed rounds. With it, the schedule is random, and PostgreSQL has an archive.
// SUPD_DATABASES_SEED then repeats a schedule, and SUPD_DATABASES names the examples (a,b or all).
func TestLabFailoverWalk(t *testing.T) {
	waittest.Long(t)
	length := durationFrom(t, "SUPD_DATABASES_FOR", 0)
	var options failoverWalkOptions
	if length == 0 {
		t.Setenv("SUPD_DATABASES", "all")
	} else {
		options.repository = startLabRepository(t)
	}

	w := newFailoverWalk(t, options)
	alerts := w.followAlerts()
	if length == 0 {
		for _, round := range shortFailoverWalk(t) {
			w.play(round)
		}
	} else {
		w.playAtRandom(length)
	}

	// On a busy machine, status commands time out, and the status then promises nothing.
	for attempt := 0; attempt < 5 && w.promisesKept.Load() == 0 && len(w.findings()) == 0; attempt++ {
		w.play(directedRound(t, "loses power", "maintain the replicas", "maintain the replicas", "maintain the replicas"))
	}

	w.restoreAtRandom(randomRestores)
	w.expectNoFindings()
	alerts.audit()
	if w.promisesKept.Load() == 0 {
		t.Error("the status never promised a failover when a primary's host failed")
	}
}

// playAtRandom plays random rounds until the time is over or every set has a finding.
func (w *failoverWalk) playAtRandom(length time.Duration) {
	seed := seedFrom(w.t, "SUPD_DATABASES_SEED", "SUPD_DATABASES_FOR", 1)
	w.t.Logf("SUPD_DATABASES_SEED=%d", seed)
	databases := xslices.Map(w.sets, func(s *walkedSet) string { return s.engine.name })
	schedule := newFailoverSchedule(seed, databases, length >= longFailoverWalk)

	for end := time.Now().Add(length); time.Now().Before(end) && len(w.findings()) < len(w.sets); {
		w.play(schedule.next())
	}
}

// invariant names a rule that the walk checks, by its violation.
type invariant string

const (
	writesLost       invariant = "acknowledged writes are lost"
	weakeningIgnored invariant = "a weakened setting is ignored"
	outsiderIgnored  invariant = "an outside replica can acknowledge commits unnoticed"
	outsiderHindered invariant = "an asynchronous outside replica is not tolerated"
	accountsLost     invariant = "supd does not restore its accounts"
	refusalIgnored   invariant = "the status does not report refused sessions"
	membersDiffer    invariant = "the members differ"
	promiseBroken    invariant = "writes do not resume although a failover was possible"
	failoverDisabled invariant = "one failed replica disables the failover"
	writesBlocked    invariant = "a harmless fault blocks writes"
	outageConcealed  invariant = "the status conceals an outage"
	outageInvented   invariant = "the status invents an outage"
	personNeeded     invariant = "commits do not resume without a person"
	tablesIgnored    invariant = "the status does not name a table that the replicas lack"
	lockedOut        invariant = "the administrator cannot log in to a full server"
	primaryHarmed    invariant = "a working primary was replaced or restarted"
	needlessRebuild  invariant = "a member with intact data was rebuilt"
	excludedEarly    invariant = "a replica that keeps up was excluded"
	actionFailed     invariant = "an action failed although no host did"
	notHealed        invariant = "the set does not heal"
	archiveStuck     invariant = "the archive does not catch up"
	windowShrunk     invariant = "the archive has a gap without a cause"
	restoreFailed    invariant = "a time in the window cannot be restored"
	restoreWrong     invariant = "a restore has the wrong rows"
	harnessFailed    invariant = "the test cannot continue"
)

// walkFinding is the first violation in a set.
type walkFinding struct {
	database  string
	invariant invariant
	cause     error
}

// failoverWalk is a lab with four nodes, an outside host for clients, and the sets.
type failoverWalk struct {
	t     *testing.T
	lab   *labtest.Lab
	shell *database // only runs commands
	api   *client.Client
	clock *stallClock
	sets  []*walkedSet
	// size is the number of members of a healthy set.
	size int
	// after is the sets' failover delay.
	after time.Duration
	// repository is nil in a walk without an archive.
	repository *labRepository
	// restoreRandom chooses the times to restore, and the files to damage.
	restoreRandom *rand.Rand
	// contexts has the context of each set, which ends with the set's first finding.
	contexts map[*walkedSet]context.Context

	// struck means that the round's fault has begun, and may make an action fail. victim is its host.
	struck       atomic.Bool
	victim       int
	promisesKept atomic.Int64
	rounds       []string

	mu    sync.Mutex // guards found
	found []walkFinding
}

type failoverWalkOptions struct {
	// release, if set, is the commit that the hosts run. They have the current build in currentInstallation.
	release string
	// edits are bugs for the daemons.
	edits []edit
	// repository, if set, holds an archive of archivedDatabase.
	repository *labRepository
	// inImages makes the members run in pulled images.
	inImages bool
	// after, if set, replaces the examples' failover delay.
	after time.Duration
}

// newFailoverWalk creates the sets and starts their writers.
func newFailoverWalk(t *testing.T, options failoverWalkOptions) *failoverWalk {
	t.Helper()
	useDatabaseImage(t)
	w := &failoverWalk{t: t, lab: labtest.New(t, "failover with an administrator"), contexts: map[*walkedSet]context.Context{}, size: 3}
	w.shell, w.repository = &database{t: t, lab: w.lab}, options.repository
	if options.repository != nil {
		seed := seedFrom(t, "SUPD_DATABASES_SEED", "SUPD_DATABASES_FOR", 1)
		t.Logf("the restores use SUPD_DATABASES_SEED=%d", seed)
		w.restoreRandom = rand.New(rand.NewPCG(seed, 2))
	}
	if options.release != "" {
		installRelease(t, w.lab, options.release)
	}
	if options.edits != nil {
		w.plant(options.edits)
	}
	addExamples(t, w.lab)
	w.lab.Lend("nft", "strace")

	w.after = cmp.Or(options.after, spec.DefaultFailoverAfter.D())
	w.chooseSets()
	for _, s := range w.sets {
		if options.after != 0 {
			s.example = strings.Replace(s.example, "failover {}", fmt.Sprintf("failover { after = %q }", options.after), 1)
		}
		if options.release != "" { // the first releases with failover lack that field
			s.example = regexp.MustCompile(`(?m)^  settings = .*\n`).ReplaceAllString(s.example, "")
		}
		s.usesService = options.release == "" && s.engine.serviceClient != "" // the releases do not forward connections
	}
	w.boot(options.inImages)
	w.eachSet(func(ctx context.Context, s *walkedSet) { s.report(harnessFailed, s.create(ctx)) })
	w.shell.must(consoleHost, "supctl node uncordon $(hostname)")

	var clients sync.WaitGroup
	t.Cleanup(clients.Wait)
	for s, ctx := range w.contexts {
		clients.Go(func() { s.write(ctx) })
		clients.Go(func() { s.watch(ctx) })
	}
	w.eachSet(func(ctx context.Context, s *walkedSet) { s.settle(ctx) })
	w.expectNoFindings()
	return w
}

// productionConfinement is that of the production examples. The walks with a repository have it, and the others have none.
const productionConfinement = `    seccomp = "Default"
    read_only_paths = ["/"]
    private_tmp = true
    capabilities = ["NONE"]
`

func (w *failoverWalk) chooseSets() {
	chosen := cmp.Or(os.Getenv("SUPD_DATABASES"), "all")
	for _, engine := range databaseEngines(w.t) {
		if chosen != "all" && !slices.Contains(strings.Split(chosen, ","), engine.name) {
			continue
		}

		settings := readDatabase(w.t, engine.name)
		example, err := os.ReadFile(filepath.Join(w.lab.Layer(), "root/configs/examples", settings.example))
		if err != nil {
			w.t.Fatal(err)
		}

		s := &walkedSet{failoverWalk: w, engine: engine, name: settings.set, example: string(example)}
		if w.repository != nil {
			s.example = strings.Replace(s.example, "    image =", productionConfinement+"    image =", 1)
		}
		if w.repository != nil && engine.name == archivedDatabase {
			s.addArchive()
		}
		w.contexts[s], s.abort = context.WithCancel(w.t.Context())
		w.sets = append(w.sets, s)
	}
	if len(w.sets) == 0 {
		w.t.Fatalf("SUPD_DATABASES=%s names none of postgres-ha, mariadb-ha and redis-ha", chosen)
	}
}

// boot starts the hosts. The console is cordoned, so that the members start on the other three.
func (w *failoverWalk) boot(inImages bool) {
	if inImages {
		w.buildImages()
		defer w.loadImages()
	}
	w.addDisks()
	if w.repository != nil {
		w.repository.announce(w.t, w.lab)
	}
	w.shell.do("up dns=0.0.0.0:53", fmt.Sprintf("new %d", consoleHost), fmt.Sprintf("new %d installed", outsideHost))
	w.shell.until("the console is a node", consoleHost, "supctl get node $(hostname) | grep -w Ready && supctl node cordon $(hostname)")
	useNameServers(w.shell, consoleHost)
	if w.repository != nil {
		w.repository.connect(w.t, w.lab)
		w.shell.must(consoleHost, createRepositorySecret)
	}

	api, err := client.New("unix://"+w.path(consoleHost, "/run/supd/supd.sock"), client.Options{})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(api.Close)
	w.api, w.clock = api, startStallClock(w.t)
}

// path returns where this process sees a file of a node.
func (w *failoverWalk) path(host int, file string) string {
	return (&walkHosts{hosts: w.lab}).at(host, file)
}

// logf logs a line with the wall clock, which events and logs use, and the time in the books.
func (w *failoverWalk) logf(format string, args ...any) {
	w.t.Helper()
	w.t.Logf("%s %6.1fs %s", time.Now().Format("15:04:05.0"), w.clock.now().Seconds(), fmt.Sprintf(format, args...))
}

// report records a violation, unless cause is nil. The set then takes no further part in the walk.
func (s *walkedSet) report(violated invariant, cause error) {
	s.t.Helper()
	s.mu.Lock()
	first := cause != nil && s.contexts[s].Err() == nil
	if first {
		s.abort()
		s.found = append(s.found, walkFinding{s.engine.name, violated, cause})
	}
	s.mu.Unlock()

	if first {
		s.logf("%s: FOUND: %s: %v", s.name, violated, cause)
		s.t.Log(s.diagnosis())
	}
}

func (w *failoverWalk) findings() []walkFinding {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.found)
}

func (w *failoverWalk) expectNoFindings() {
	w.t.Helper()
	w.logf("%d promised failovers took place. The machine was stalled for %.0f s", w.promisesKept.Load(), w.clock.lost().Seconds())
	for _, f := range w.findings() {
		w.t.Errorf("%s: %s: %v", f.database, f.invariant, f.cause)
	}
	if w.t.Failed() {
		w.t.Fatalf("The log above has a diagnosis after each FOUND. The rounds were:\n%s", strings.Join(w.rounds, "\n"))
	}
}

// eachSet runs a function for all sets without a finding, at the same time.
func (w *failoverWalk) eachSet(do func(context.Context, *walkedSet)) {
	var running sync.WaitGroup
	for s, ctx := range w.contexts {
		if ctx.Err() == nil {
			running.Go(func() { do(ctx, s) })
		}
	}
	running.Wait()
}

// play runs one round, which begins and ends with healthy sets.
func (w *failoverWalk) play(round failoverRound) {
	if len(w.findings()) == len(w.sets) {
		return
	}

	w.rounds = append(w.rounds, fmt.Sprintf("%d: %v", len(w.rounds)+1, round))
	w.logf("ROUND %s", lastLine(w.rounds))
	w.struck.Store(false)
	w.eachSet(func(ctx context.Context, s *walkedSet) { s.resetBackoff(ctx) })
	if round.host != 0 {
		w.placePrimaries(round.host)
	} else if round.promise {
		w.gatherPrimaries(w.primaryHost(round.focus))
	}

	tasks := w.assign(round)
	if round.harmless {
		defer w.checkHarmless(round, tasks, w.volumes())
	}

	var actions sync.WaitGroup
	defer actions.Wait()
	actions.Go(func() { w.eachSet(func(ctx context.Context, s *walkedSet) { tasks[s].perform(ctx) }) })
	if round.promise {
		actions.Wait()
		w.clock.sleep(w.t.Context(), noticeLimit)
		w.eachSet(func(ctx context.Context, s *walkedSet) {
			if tasks[s].action.harmless {
				tasks[s].checkUnharmed(ctx)
			}
		})
	} else {
		pause(w.t.Context(), round.delay)
	}

	w.strike(round, tasks)
	actions.Wait()
	for s, task := range tasks {
		actions.Go(func() { task.finish(w.contexts[s]) })
	}
}

// checkHarmless compares the sets with their primaries and volumes from before a round.
func (w *failoverWalk) checkHarmless(round failoverRound, tasks map[*walkedSet]*adminTask, before []spec.Volume) {
	w.eachSet(func(ctx context.Context, s *walkedSet) { tasks[s].checkUnharmed(ctx) })
	if round.fault.fillsDisk() { // a failed write can damage a replica's files
		return
	}

	for _, volume := range w.volumes() {
		isOld := slices.ContainsFunc(before, func(old spec.Volume) bool { return old.Metadata.UID == volume.Metadata.UID })
		if s, found := xslices.Find(w.sets, func(s *walkedSet) bool { return s.name == volume.Spec.Set }); found && !isOld {
			s.report(needlessRebuild, fmt.Errorf("the volume %s is new", volume.Metadata.Name))
		}
	}
}

// resetBackoff recreates a set whose next failover would take too long for a walk.
func (s *walkedSet) resetBackoff(ctx context.Context) {
	if s.failovers >= 3 {
		s.report(actionFailed, s.recreate(ctx))
		s.settle(ctx)
	}
}

// primaryHost returns the host of a set's primary. It returns the first host if there is none that may fail.
func (w *failoverWalk) primaryHost(set int) int {
	primary, _, err := w.sets[set].roles(w.t.Context())
	if err != nil || hostNumber(primary.Spec.Node) == consoleHost {
		return 1
	}
	return hostNumber(primary.Spec.Node)
}

// gatherPrimaries switches all sets over to one host, so that one fault tests the promises of all.
func (w *failoverWalk) gatherPrimaries(host int) {
	w.eachSet(func(ctx context.Context, s *walkedSet) {
		_, replicas, err := s.roles(ctx)
		s.report(notHealed, err)

		if target, found := xslices.Find(replicas, func(m spec.Member) bool { return hostNumber(m.Spec.Node) == host }); found {
			if err := s.supctl(ctx, "switchover SET --confirm SET --wait --to "+target.Metadata.Name); !exitedWith(err, 1) { // another replica may win
				s.report(actionFailed, err)
			}
			s.settle(ctx)
		}
	})
}

// placePrimaries repeats gatherPrimaries, because another replica may win a switchover.
func (w *failoverWalk) placePrimaries(host int) {
	for range 3 {
		w.gatherPrimaries(host)
	}
}

func (w *failoverWalk) assign(round failoverRound) map[*walkedSet]*adminTask {
	tasks := map[*walkedSet]*adminTask{}
	for i, s := range w.sets {
		task := &adminTask{walkedSet: s, action: round.actions[i], choice: round.choice, began: w.clock.now()}
		tasks[s] = task
		if task.action.forks || round.fault.fillsDisk() {
			s.allowArchiveBreak()
		}

		var err error
		if task.primary, task.replicas, err = s.roles(w.contexts[s]); err != nil {
			s.report(notHealed, err)
			continue
		}
		task.replica = task.replicas[round.choice%len(task.replicas)]
	}
	return tasks
}

func (a *adminTask) perform(ctx context.Context) {
	if a.action.do == nil {
		return
	}

	err := a.action.do(a, ctx)
	a.logf("%s: the action %q has ended with the error %v", a.name, a.action.name, err)
	if !a.struck.Load() {
		a.report(actionFailed, err)
	}
}

func (a *adminTask) checkUnharmed(ctx context.Context) {
	identity := func(m spec.Member) string {
		return fmt.Sprintf("%s in epoch %d after %d restarts", m.Metadata.Name, m.Spec.Epoch, m.Status.Restarts)
	}
	primary, _, err := a.roles(ctx)
	if err == nil && identity(primary) != identity(a.primary) {
		err = fmt.Errorf("the primary was %s, and is %s", identity(a.primary), identity(primary))
	}
	a.report(primaryHarmed, err)
}

// strike makes a host fail, and repairs it.
func (w *failoverWalk) strike(round failoverRound, tasks map[*walkedSet]*adminTask) {
	w.victim = cmp.Or(round.host, w.primaryHost(round.focus))
	if round.sparesPrimary {
		w.victim = w.victim%3 + 1
	}
	w.eachSet(func(ctx context.Context, s *walkedSet) { tasks[s].noteStatus(ctx) })

	if round.managerSignal != "" {
		w.eachSet(func(ctx context.Context, s *walkedSet) { s.disturbReplicas(ctx, round.managerSignal) })
	}

	w.logf("FAULT: h%d %s", w.victim, round.fault.name)
	w.struck.Store(!round.harmless)
	repair := round.fault.strike(w.shell, w.victim)
	defer repair()
	defer w.logf("REPAIR: h%d", w.victim)

	w.eachSet(func(ctx context.Context, s *walkedSet) {
		task, repairAt := tasks[s], time.Now().Add(round.duration)
		if round.promise && task.promised {
			task.awaitFailover(ctx)
		}
		if task.action.react != nil {
			s.logf("%s: the action %q has ended with the error %v", s.name, task.action.name, task.action.react(task, ctx))
		}
		pause(ctx, time.Until(repairAt))

		if round.harmless && task.action.name == doNothing {
			since := s.clock.now()
			s.report(writesBlocked, s.clock.await(ctx, outageLimit, func() error { return s.books.checkWriting(since) }))
		}
	})
}

// disturbReplicas kills or freezes the managers on the hosts that the fault spares, so that an election must do without them.
func (s *walkedSet) disturbReplicas(ctx context.Context, signal string) {
	for host := 1; host <= consoleHost; host++ {
		if host != s.victim {
			_ = s.signalManagers(ctx, host, signal) // the host may have no member, and the log has the result
		}
	}
}

// noteStatus records what the status says just before the fault.
func (a *adminTask) noteStatus(ctx context.Context) {
	a.books.restartOutage(a.clock.now())
	status, err := a.status(ctx)
	if err != nil { // the action may have deleted the set
		return
	}

	r := status.Replication
	losesPrimary := r.Node == fmt.Sprint("h", a.victim)
	isUntouched := a.action.name == doNothing // the set was healthy when the round began
	a.promised = losesPrimary && (r.Possible || isUntouched) && !a.action.obstructs
	a.term = r.Term
}

// awaitFailover checks that writes resume on another host, without the failed one and without an operator.
func (a *adminTask) awaitFailover(ctx context.Context) {
	struckAt := a.clock.now()
	since := struckAt
	err := a.clock.await(ctx, a.after<<a.failovers+resumeLimit, func() error {
		primary, _, err := a.roles(ctx)
		if err == nil && hostNumber(primary.Spec.Node) == a.victim {
			err = errors.New("the failed host still has the primary")
		}
		if err != nil {
			since = a.clock.now()
			return err
		}
		return a.books.checkWriting(since)
	})
	if err != nil {
		a.report(promiseBroken, fmt.Errorf("in round %d, %w. The last status was: %v", len(a.rounds), err, a.lastStatus.Load()))
		return
	}

	a.promisesKept.Add(1)
	a.logf("%s: writes have resumed after %.1f s", a.name, (a.clock.now() - struckAt).Seconds())
}

// finish undoes the action, and checks the set. After a finding, it only ends the action's sessions.
func (a *adminTask) finish(ctx context.Context) {
	for _, step := range slices.Backward(a.undo) {
		a.report(notHealed, a.clock.await(ctx, waittest.Patience, func() error { return step(ctx) }))
	}
	if ctx.Err() != nil {
		return
	}

	a.settle(ctx)
	a.books.setWeakened(false)
	if status, err := a.status(ctx); err == nil && status.Replication.Term != a.term {
		a.failovers++
	}
}
