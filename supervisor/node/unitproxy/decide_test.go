package unitproxy

import (
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

func TestProxyFollowsItsServer(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	longAgo := now.Add(-2 * Patience)

	starting := run{serverType: Notify, since: now, patience: Patience}
	overdue := run{serverType: Notify, since: longAgo, patience: Patience}
	restarting := run{serverType: Notify, since: now, patience: Patience, hasServer: true, isInherited: true, earlierExit: longAgo}
	serving := run{serverType: Notify, phase: active, hasServer: true}
	servingBehindScript := run{serverType: Forking, phase: active, hasServer: true}
	shuttingDown := run{phase: deactivating, since: now, hasServer: true, sawShutdown: true}
	stuckInShutdown := run{phase: deactivating, since: longAgo, hasServer: true, sawShutdown: true}

	running := func(since time.Time, notified keeper.NotifyStatus) keeper.Status {
		return keeper.Status{State: keeper.Running, PID: 7, StartedAt: since, Notify: notified}
	}
	exited := func(exit keeper.Exit) keeper.Status {
		exit.At = now
		return keeper.Status{State: keeper.Backoff, AwaitsUnit: "db.service", LastExit: exit}
	}
	silent, ready, stopping := keeper.NotifyStatus{}, keeper.NotifyStatus{Ready: true}, keeper.NotifyStatus{Stopping: true}
	crashed, probed := exited(keeper.Exit{Code: 3}), exited(keeper.Exit{Why: "the probe failed"})
	inBackoff := crashed
	inBackoff.NextStart = now.Add(time.Second)
	forbidden := keeper.Status{State: keeper.Failed, LastExit: crashed.LastExit}
	notRestarted := keeper.Status{State: keeper.Backoff, AwaitsUnit: "db.service", LastExit: keeper.Exit{Signal: "SIGSEGV", At: longAgo}}
	killed, retry := Ending{Signal: "SIGKILL"}, Ending{Status: StatusRestart}

	for name, c := range map[string]struct {
		run    run
		sight  sight
		action action
		ending Ending
	}{
		"member has not started":              {starting, sight{}, wait, Ending{}},
		"record predates the boot":            {starting, sight{server: keeper.Status{State: keeper.Failed}}, wait, Ending{}},
		"report predates the stop":            {starting, sight{server: keeper.Status{State: keeper.Stopped}, report: Report{ReadyPID: 7}}, wait, Ending{}},
		"report predates the start":           {starting, sight{server: running(now, ready), report: Report{ReadyPID: 6}}, wait, Ending{}},
		"member is ready":                     {starting, sight{server: running(now, ready), report: Report{ReadyPID: 7}}, reportReady, Ending{}},
		"readiness probe keeps failing":       {overdue, sight{server: running(longAgo, ready)}, reportReady, Ending{}},
		"server is still recovering":          {overdue, sight{server: running(longAgo, silent)}, wait, Ending{}},
		"init step is slow":                   {overdue, sight{report: Report{IsWorking: true}}, wait, Ending{}},
		"no leader starts the member":         {overdue, sight{}, giveUp, Ending{}},
		"volume stays missing":                {overdue, sight{report: Report{HasFailed: true}}, end, Ending{Status: 1}},
		"volume may still appear":             {starting, sight{report: Report{HasFailed: true}}, wait, Ending{}},
		"init step of a restart is slow":      {overdue, sight{server: keeper.Status{State: keeper.Backoff}}, wait, Ending{}},
		"init step has failed":                {starting, sight{gate: GateState{Failure: Failure{Reason: "InitFailed"}}}, end, Ending{Status: 1}},
		"startup probe has failed":            {starting, sight{server: probed}, end, killed},
		"restart is ready without a leader":   {restarting, sight{server: running(now, ready)}, reportReady, Ending{}},
		"restart has not notified":            {restarting, sight{server: running(now, silent)}, wait, Ending{}},
		"init step of a restart has failed":   {restarting, sight{server: notRestarted}, end, Ending{Status: 1}},
		"server keeps running":                {serving, sight{server: running(longAgo, ready)}, wait, Ending{}},
		"server has exited with a status":     {serving, sight{server: crashed}, end, Ending{Status: 3}},
		"server has died of a signal":         {serving, sight{server: exited(keeper.Exit{Code: -1, Signal: "SIGSEGV"})}, end, Ending{Signal: "SIGSEGV"}},
		"exit status is unknown":              {serving, sight{server: exited(keeper.Exit{Unknown: true})}, end, killed},
		"init script's server has exited":     {servingBehindScript, sight{server: exited(keeper.Exit{})}, end, killed},
		"liveness probe has failed":           {serving, sight{server: probed}, end, retry},
		"supd has stopped the server":         {serving, sight{server: keeper.Status{State: keeper.Stopped}}, end, retry},
		"keeper has dropped the record":       {serving, sight{}, end, retry},
		"server announces its shutdown":       {serving, sight{server: running(longAgo, stopping)}, reportStopping, Ending{}},
		"shutdown is in progress":             {shuttingDown, sight{server: running(longAgo, stopping)}, wait, Ending{}},
		"shutdown ends with an unknown exit":  {shuttingDown, sight{server: exited(keeper.Exit{Unknown: true})}, end, Ending{}},
		"shutdown has timed out":              {stuckInShutdown, sight{server: running(longAgo, stopping)}, end, killed},
		"own policy restarts after a crash":   {serving, sight{server: crashed, hasOwnPolicy: true}, restartServer, Ending{}},
		"own policy waits for its backoff":    {serving, sight{server: inBackoff, hasOwnPolicy: true}, wait, Ending{}},
		"own policy forbids the restart":      {serving, sight{server: forbidden, hasOwnPolicy: true}, end, Ending{Status: StatusFinal}},
		"own policy leaves a clean exit":      {serving, sight{server: exited(keeper.Exit{}), hasOwnPolicy: true}, end, Ending{}},
		"own policy never retries a start":    {starting, sight{server: crashed, hasOwnPolicy: true}, end, Ending{Status: 3}},
		"unit's own policy forbids a restart": {serving, sight{server: forbidden}, end, Ending{Status: 3}},
	} {
		c.sight.now = now
		if got := decide(c.run, c.sight); got.action != c.action || got.ending != c.ending {
			t.Errorf("%s: got %+v, want the action %d and the ending %+v", name, got, c.action, c.ending)
		}
	}
}

func TestDaemonStartsOnlyAUnitThatItOwesAStart(t *testing.T) {
	open, closed := GateState{HasProxy: true}, GateState{Closed: true}
	runs, steady := Desire{Runs: true}, Desire{Runs: true, IsSteady: true}
	draining, drained := Desire{KeptDown: "drained"}, Desire{KeptDown: "drained", IsDown: true}

	for name, c := range map[string]struct {
		start, wantStart StartProgress
		gate             GateState
		desire           Desire
		want             order
	}{
		"operator has stopped the unit":   {NoStart, NoStart, closed, runs, noOrder},
		"drain has ended":                 {StartOwed, StartOwed, closed, runs, startUnit},
		"drain continues":                 {StartOwed, StartOwed, closed, drained, noOrder},
		"supd's start has failed":         {StartTried, StartTried, closed, runs, noOrder},
		"supd's start has succeeded":      {StartTried, NoStart, open, steady, noOrder},
		"unit has started before a drain": {NoStart, NoStart, open, drained, stopUnit},
		"oneshot unit is changing over":   {NoStart, NoStart, GateState{}, drained, noOrder},
		"agent is stopping the server":    {NoStart, NoStart, open, draining, noOrder},
		"unit waits for a rollout":        {NoStart, NoStart, open, Desire{IsDown: true}, noOrder},
	} {
		agenda, got := steer(Agenda{Start: c.start, KeptDown: "outdated"}, c.gate, c.desire)
		if got != c.want || agenda.Start != c.wantStart || agenda.KeptDown != c.desire.KeptDown {
			t.Errorf("%s: got the order %d and %+v, want %d and the start %q", name, got, agenda, c.want, c.wantStart)
		}
	}
}

func TestStopBySupdOwesNoStartToAUnitUnderRepair(t *testing.T) {
	for name, c := range map[string]struct {
		start StartProgress
		unit  unitState
		cause StopCause
		want  bool
	}{
		"active unit":                         {NoStart, unitState{active: "active"}, ForMaintenance, true},
		"unit that is restarting":             {NoStart, unitState{active: "deactivating", job: "restart"}, ForMaintenance, true},
		"unit that an operator stops":         {NoStart, unitState{active: "active", job: "stop"}, ForMaintenance, false},
		"stopped unit that a user names":      {NoStart, unitState{active: "inactive"}, ByUser, false},
		"failed unit in a drain":              {NoStart, unitState{active: "failed"}, ForMaintenance, false},
		"failed unit in a rollout":            {NoStart, unitState{active: "failed"}, ForRollout, false},
		"failed unit that a user names":       {NoStart, unitState{active: "failed"}, ByUser, true},
		"failed unit of a broken rollout":     {StartTried, unitState{active: "failed"}, ForRollout, true},
		"drain after supd's start has failed": {StartTried, unitState{active: "failed"}, ForMaintenance, false},
	} {
		if got := owesStart(Agenda{Start: c.start}, c.unit, c.cause); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestDefaultsAreNoPolicyOfTheSetsOwn(t *testing.T) {
	defaults := spec.Restart{Backoff: spec.Backoff{First: new(spec.DefaultBackoffFirst), Max: new(spec.DefaultBackoffMax)}, NeverOn: []int{1, 2}}
	if !isSamePolicy(defaults, spec.Restart{NeverOn: []int{2, 1}}) {
		t.Error("the defaults differ from the policy that omits them")
	}
	if isSamePolicy(defaults, spec.Restart{NeverOn: []int{1}}) {
		t.Error("a further final status is the same policy")
	}
}
