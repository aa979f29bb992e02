package main

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/keeper"
	"supd/supervisor/node/takeover"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
)

const (
	// unitPatience is systemd's default limit for a start or a stop. It applies while the member makes no progress.
	unitPatience = 90 * time.Second
	// bootPatience replaces it during a boot, when the other hosts of the quorum may still be starting.
	bootPatience = 10 * time.Minute
)

// memberControl is one command of an imported unit.
type memberControl struct {
	*app
	service, socket, keeperDir string
	namespace, member          string
}

// controlMemberCommand needs no configuration, so that a mistake there cannot keep a server from stopping.
func (a *app) controlMemberCommand() *cobra.Command {
	m := memberControl{app: a}
	var qualified string
	cmd := &cobra.Command{
		Use:    takeover.ControlCommand + " check|prepare|start|stop|reload|deactivate",
		Short:  "Control a member on behalf of the systemd unit that it was imported from",
		Hidden: true,
		RunE: func(c *cobra.Command, args []string) error {
			m.namespace, m.member, _ = strings.Cut(qualified, "/")
			verbs := map[string]func(context.Context) error{
				"check":   func(context.Context) error { return nil }, // an older supd fails instead
				"prepare": m.prepare, "start": m.start, "stop": m.stop, "reload": m.reload, "deactivate": m.deactivate,
			}
			if len(args) != 1 || verbs[args[0]] == nil || slices.Contains([]string{m.service, m.member, m.socket, m.keeperDir}, "") {
				return usageError{errors.New("only an imported unit runs this command. Use systemctl instead")}
			}
			signal.Ignore(syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2) // systemctl kill means the server
			return verbs[args[0]](c.Context())
		},
	}
	cmd.Flags().StringVar(&m.service, "unit", "", "the unit's name")
	cmd.Flags().StringVar(&qualified, "member", "", "NAMESPACE/NAME of the member")
	cmd.Flags().StringVar(&m.socket, "socket", "", "the daemon's socket")
	cmd.Flags().StringVar(&m.keeperDir, "keeper-dir", "", "the keeper's directory")
	return cmd
}

func (m memberControl) gate() takeover.Gate {
	return takeover.GateOf(takeover.GatesDir(m.socket), m.namespace, m.member)
}

func (m memberControl) dial(timeout time.Duration) (*client.Client, error) {
	return client.New("unix://"+m.socket, client.Options{RequestTimeout: timeout, NoRetry: true})
}

func (m memberControl) dialKeeper() *keeper.Client {
	return keeper.Dial(filepath.Join(m.keeperDir, "keeper.sock"))
}

func (m memberControl) owns(process keeper.Status) bool {
	return process.Member == m.namespace+"/"+m.member
}

func (m memberControl) explainCommand() string {
	return spec.WithNamespace("supctl explain "+m.member, m.namespace)
}

// pollPause grows with the length of a wait.
func pollPause(began time.Time) time.Duration {
	return min(max(pollEvery, time.Since(began)/10), time.Second)
}

// stop only prevents starts. The unit's next command has the keeper stop the processes.
func (m memberControl) stop(ctx context.Context) error {
	err := m.followOwnShutdown(ctx)

	ctx, cancel := context.WithTimeout(ctx, unitPatience)
	defer cancel()
	return errors.Join(err, m.gate().Close(ctx, m.service))
}

func (m memberControl) reload(ctx context.Context) error {
	api, err := m.dial(bootPatience) // the hook has its own timeout
	if err != nil {
		return err
	}
	defer api.Close()
	return api.ReloadMember(ctx, m.namespace, m.member)
}

// start returns when the member is ready or kept down, or when systemd stops the unit. After a failure it keeps waiting, because the member
// can still start, and the unit must then be able to stop it.
func (m memberControl) start(ctx context.Context) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()

	api, err := m.dial(5 * time.Second)
	if err != nil {
		return err
	}
	defer api.Close()
	k := m.dialKeeper()
	defer k.Close()

	if err := m.gate().Open(m.service); err != nil {
		return err
	}

	patience := unitPatience
	if phase, err := takeover.Systemctl(ctx, "show", "-P", "SystemState"); err == nil && (phase == "initializing" || phase == "starting") {
		patience = bootPatience
	}
	var told string
	job := startJob{began: time.Now(), patience: patience}
	for pause := time.Duration(0); retry.Pause(ctx, pause); {
		progress := m.readProgress(ctx, api, k)
		if progress.keptDown != "" {
			fmt.Fprintf(m.stdout, "Member %s stays down, because %s.\n", m.member, progress.keptDown)
		}
		if progress.isReady || progress.keptDown != "" {
			m.startDependents(ctx, job.dependents)
			return nil
		}
		if progress.why != told && time.Since(job.began) > time.Second {
			told = progress.why
			fmt.Fprintf(m.stdout, "Waiting for member %s: %s\n", m.member, told)
		}

		if err := m.answer(ctx, &job, progress); err != nil && ctx.Err() == nil {
			fmt.Fprintf(m.stderr, "warning: %v\n", err)
		}
		pause = pollPause(job.began)
		if job.isCanceled {
			pause = 2 * time.Second
		}
	}
	return nil
}

// startDependents only warns, because a failed start command would stop the member.
func (m memberControl) startDependents(ctx context.Context, units []string) {
	for _, unit := range units {
		fmt.Fprintf(m.stdout, "Starting %s, whose start had failed while it waited for member %s.\n", unit, m.member)
		if _, err := takeover.Systemctl(ctx, "start", "--no-block", "--", unit); err != nil {
			fmt.Fprintf(m.stderr, "warning: %v\n", err)
		}
	}
}

// startJob is one systemctl start. systemd runs no new command for a unit that is still activating, so one command serves several.
type startJob struct {
	began    time.Time
	patience time.Duration
	// isRetry means that an earlier job has failed, and the user may have corrected the cause since.
	isRetry    bool
	isCanceled bool
	// dependents are the services whose start has failed because this job or an earlier one has timed out.
	dependents []string
}

// needsFreshStart reports whether the member must skip its backoff, and read its environment files again.
// A server that is running may be recovering, so it is left alone.
func (j startJob) needsFreshStart(p startProgress) bool {
	return j.isRetry && p.hasExited && (p.isDown || p.exitedAt.After(j.began))
}

func (j startJob) hasFailed(p startProgress, now time.Time) bool {
	hasTimedOut := !p.isWorking && now.Sub(j.began) > j.patience
	return p.isUnwanted || hasTimedOut || (p.hasExited && !j.isRetry)
}

// answer acts on the job of a member that is not ready.
func (m memberControl) answer(ctx context.Context, job *startJob, progress startProgress) error {
	switch {
	case job.isCanceled:
		waiting, err := takeover.JobOf(ctx, m.service)
		if waiting.Type == "start" {
			*job = startJob{began: time.Now(), patience: unitPatience, isRetry: true, dependents: job.dependents}
		}
		return err
	case job.needsFreshStart(progress):
		// systemd merges the waiting start into this restart. The job mode keeps it from replacing a stop.
		_, err := takeover.Systemctl(ctx, "try-restart", "--no-block", "--job-mode=fail", m.service)
		return err
	case job.hasFailed(progress, time.Now()):
		fmt.Fprintf(m.stderr, "Member %s is not ready: %s. %s. For details, run: %s\n", m.member, progress.why, progress.outlook(), m.explainCommand())
		return m.cancel(ctx, job, progress)
	}
	return nil
}

// cancel fails the job. After an exit, the unit's dependents stay down as under systemd, because the server may need a repair.
func (m memberControl) cancel(ctx context.Context, job *startJob, progress startProgress) error {
	var listErr error
	if !progress.hasExited {
		var waiting []string
		waiting, listErr = takeover.WaitingServices(ctx, m.service)
		job.dependents = append(job.dependents, waiting...)
	}

	err := takeover.CancelStart(ctx, m.service)
	job.isCanceled = err == nil
	return errors.Join(listErr, err)
}

func (m memberControl) readProgress(ctx context.Context, api *client.Client, k *keeper.Client) startProgress {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()

	member, _, err := client.Get[spec.Member](ctx, api, client.Members, m.namespace, m.member, client.ReadOptions{})
	if spec.CodeOf(err) == spec.CodeNotFound { // the node's view may only be behind
		member, _, err = client.Get[spec.Member](ctx, api, client.Members, m.namespace, m.member, client.ReadOptions{Consistent: true})
	}
	if err != nil {
		return startProgress{why: err.Error(), isUnwanted: spec.CodeOf(err) == spec.CodeNotFound}
	}
	table, err := k.List(ctx, 0)
	if err != nil {
		return startProgress{why: err.Error()}
	}
	version, err := api.ServerVersion(ctx)
	if err != nil {
		return startProgress{why: err.Error()}
	}

	progress := judgeStart(member, member.Spec.Node == version.Node, xslices.Filter(table.Processes, m.owns))
	if member.Status.Phase != spec.MemberStopped {
		return progress
	}
	if progress.keptDown, err = m.whyKeptDown(ctx, api); err != nil {
		progress.why = err.Error()
	}
	return progress
}

// whyKeptDown names the drain or stop that holds a stopped member, or returns "". Only the leader knows whether that has
// ended while this host was down.
func (m memberControl) whyKeptDown(ctx context.Context, api *client.Client) (string, error) {
	fromLeader := client.ReadOptions{Consistent: true}
	member, _, err := client.Get[spec.Member](ctx, api, client.Members, m.namespace, m.member, fromLeader)
	if err != nil {
		return "", err
	}
	if member.Status.Stopped != nil {
		return "a user has stopped it. It starts after supctl start", nil
	}

	node, _, err := client.Get[spec.Node](ctx, api, client.Nodes, "", member.Spec.Node, fromLeader)
	if err != nil || !node.Spec.Draining {
		return "", err
	}
	return "its node is drained. It starts after supctl node uncordon", nil
}

// startProgress is how far a member has come in its start.
type startProgress struct {
	isReady bool
	// isUnwanted means that the member was deleted with supctl.
	isUnwanted bool
	// hasExited means that a process has exited since the member's start, and isDown that it is not running again.
	hasExited, isDown bool
	exitedAt          time.Time
	// isFinal means that the keeper does not restart the process after that exit.
	isFinal bool
	// keptDown says why an operator keeps the member down. That ends the start without a server, because drains and stops
	// prepare the package upgrades and boots that start units. A failed start would leave the unit's dependents down.
	keptDown string
	// isWorking means that the current stage has a timeout of its own.
	isWorking bool
	why       string
}

func (p startProgress) outlook() string {
	if p.isFinal {
		return "It stays down until the next systemctl start"
	}
	return "It starts automatically once it can"
}

// judgeStart believes the cluster's report only for processes that the keeper is running, because the report may predate
// the unit's stop.
func judgeStart(member *spec.Member, isLocal bool, processes []keeper.Status) startProgress {
	status := member.Status
	isReported := func(p spec.ProcessStatus) bool {
		return slices.ContainsFunc(processes, func(s keeper.Status) bool { return s.State == keeper.Running && s.PID == p.PID })
	}
	isCurrent := !isLocal || xslices.Count(status.Processes, isReported) == len(status.Processes)

	progress := startProgress{isReady: status.Ready && isCurrent, why: describeMember(member)}
	if status.Ready && !isCurrent {
		progress.why = "the cluster has not recorded its last stop"
	}
	progress.isWorking = slices.Contains([]string{spec.ReasonInit, spec.ReasonStartupPending, spec.ReasonPostStartPending}, status.Reason)
	for _, s := range processes {
		hasFailedSinceBoot := s.State == keeper.Failed && !s.LastExit.At.IsZero() // supd starts any other again
		isDown := s.State == keeper.Backoff || hasFailedSinceBoot
		if isDown || (s.Restarts > 0 && s.State != keeper.Stopped) {
			progress.hasExited, progress.why = true, "process "+s.Process+" has exited"
			progress.isDown, progress.exitedAt = isDown, s.LastExit.At
			progress.isFinal = s.State == keeper.Failed
		}
	}
	return progress
}
