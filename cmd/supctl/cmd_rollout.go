package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
)

func (a *app) rolloutCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rollout",
		Short: "Watch, undo, pause or resume the rollout of a set",
		Long: `Manage rollouts. When you change the template of a set, a rollout updates its members from the
highest ordinal down, within the set's budget (updateStrategy.rollingUpdate.maxUnavailable).`,
		Example: "  supctl rollout status web\n  supctl rollout history web\n  supctl rollout undo web",
	}
	cmd.AddCommand(a.rolloutStatusCommand(), a.rolloutHistoryCommand(), a.rolloutUndoCommand(), a.rolloutPauseCommand(), a.rolloutResumeCommand())
	for _, sub := range cmd.Commands() {
		alsoKindAndName(sub)
	}
	cmd.AddCommand(a.restartCommand())
	return group(cmd)
}

func (a *app) rolloutStatusCommand() *cobra.Command {
	var wait bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "status NAME",
		Short: "Watch a rollout until it completes",
		Long: `Wait until every member that the rollout covers runs the newest revision and is available. A
member is available once it has been ready for minReady (10s by default).

The command fails if the rollout stalls (makes no progress within the set's progressDeadline),
is paused, is rolled back automatically (autoRollback), or is superseded by another revision.

Exit status: 0 complete, 1 stalled, paused, rolled back, superseded or (with --wait=false) still
in progress, 3 not found, 5 daemon unreachable, 6 timed out.`,
		Example: "  supctl rollout status web --timeout 5m",
		Args:    cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&wait, "wait", true, "wait for the rollout to complete. With --wait=false, print the current status and exit")
	cmd.Flags().BoolVarP(&wait, "watch", "w", true, "same as --wait")
	cmd.Flags().Var(durationValue(&timeout, rolloutTimeout), "timeout", "maximum time to wait")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		if timeout <= 0 {
			return usagef("--timeout must be greater than 0")
		}
		return a.onNamed(setKind, args[0], func(c *client.Client, name string) error {
			if !wait {
				return a.rolloutNow(cmd.Context(), c, name)
			}
			return a.followRollout(cmd.Context(), c, name, "", 0, timeout)
		})
	})
	return cmd
}

func (a *app) rolloutNow(ctx context.Context, c *client.Client, name string) error {
	s, _, err := client.Get[spec.StatefulSet](ctx, c, client.StatefulSets, a.namespace, name, client.ReadOptions{})
	if err != nil {
		return err
	}
	if s.Status != nil && s.Status.Unconfirmed != nil {
		return spec.Errorf(spec.CodeInternal, "the rollout status of statefulset %s is unknown: %s. For details, run: supctl cluster status",
			name, s.Status.Unconfirmed.Message)
	}

	if !setSettled(s, 0).done {
		f := follower{kind: setKind, namespace: a.namespace, name: name, progress: a.progress()}
		f.report(c).showFailures(ctx)
	}
	if c := stalledOf(s); c != nil {
		return stalledError(s, c)
	}

	v, err := judgeRollout(s, &stall{}, a.now())
	if err != nil {
		return err
	}
	if !v.done {
		return spec.Errorf(spec.CodeInternal, "the rollout of statefulset %s is in progress: %s", name, v.text())
	}
	a.printf("statefulset/%s: %s\n", name, rolledOut(s))
	return nil
}

// followRollout waits for the rollout of a revision. If revision is "", it uses the set's newest revision at the start.
func (a *app) followRollout(ctx context.Context, c *client.Client, name, revision string, index uint64, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	var last *spec.StatefulSet
	var w stall
	err := a.follow(ctx, c, follower{
		kind: setKind, namespace: a.namespace, name: name, what: "rolled out", minIndex: index, timeout: timeout, progress: a.progress(),
		judge: decodeJudge("statefulset", name, func(s *spec.StatefulSet) (verdict, error) {
			last = s
			if revision == "" && s.Status != nil {
				revision = s.Status.UpdateRevision
			}
			if err := a.replaced(ctx, c, s, revision); err != nil {
				return verdict{}, err
			}
			return judgeRollout(s, &w, a.now())
		}),
	})
	if err != nil {
		return err
	}

	a.printf("statefulset/%s: %s\n", name, rolledOut(last))
	return nil
}

// judgeRollout reports the progress of a rollout. A rollout that cannot continue without the user is an error.
func judgeRollout(s *spec.StatefulSet, w *stall, now time.Time) (verdict, error) {
	v := setSettled(s, 0)
	if s.Status == nil {
		return v, nil
	}
	name := s.Metadata.Name
	if !v.done {
		if err := w.judge(s, now); err != nil {
			return verdict{}, err
		}
	}

	progressing := conditionOf(s, spec.ConditionProgressing)
	switch {
	case progressing != nil && progressing.Reason == spec.ReasonPaused:
		return verdict{}, spec.Errorf(spec.CodeInternal,
			"the rollout of statefulset %s cannot continue: %s. To resume it, run: supctl rollout resume %s",
			name, progressing.Message, setArg(s))
	case v.done:
		if err := rolledBackError(s, ""); err != nil {
			return verdict{}, err
		}
	}
	return v, nil
}

// rolledBackError returns an error if autoRollback rolled the set back from the given revision, or from any if from is "".
func rolledBackError(s *spec.StatefulSet, from string) error {
	r := s.Status.Rollback
	if r == nil || !r.Auto || (from != "" && r.From != from) {
		return nil
	}
	return spec.Errorf(spec.CodeInternal, "statefulset %s was automatically rolled back from revision %s to %s (autoRollback): %s. "+
		"For details, run: supctl events --for sts/%s",
		s.Metadata.Name, r.From, s.Status.UpdateRevision, spec.HintsIn(s.Metadata.Namespace, r.Why), setArg(s))
}

// replaced returns an error if another revision has superseded the one that the caller is waiting for. The automatic
// rollback of that revision is left to rolledBackError.
func (a *app) replaced(ctx context.Context, c *client.Client, s *spec.StatefulSet, asked string) error {
	st := s.Status
	if st == nil || asked == "" {
		return nil
	}
	rolledBack := rolledBackError(s, asked) != nil
	if st.UpdateRevision == asked || rolledBack {
		return nil
	}

	by := ""
	if r, err := c.Rollout(ctx, s.Metadata.Namespace, s.Metadata.Name); err == nil { // on failure, the message omits the author
		for _, rev := range r.Revisions {
			if rev.Name == st.UpdateRevision && rev.Who != "" {
				by = " from " + rev.Who
			}
			if rev.Name == st.UpdateRevision && rev.Why != "" {
				by += " (" + joinLines(rev.Why) + ")"
			}
		}
	}

	return spec.Errorf(spec.CodeInternal, "revision %s of statefulset %s was superseded by revision %s%s before its rollout completed. "+
		"To watch the new rollout, run: supctl rollout status %s",
		asked, s.Metadata.Name, st.UpdateRevision, by, setArg(s))
}

// rolledOut describes the result of a completed rollout.
func rolledOut(s *spec.StatefulSet) string {
	st, desired := s.Status, desiredReplicas(s)
	updated := fmt.Sprintf("%d of %s on revision %s", min(st.UpdatedReplicas, desired), human.Count(desired, "member"), st.UpdateRevision)
	switch {
	case st.UpdatedReplicas >= desired:
		return updated
	case s.Spec.UpdateStrategy.Type == spec.OnDelete:
		return updated + ". The other members are updated when you delete them (OnDelete)"
	}
	return updated + ". Members below the partition stay on " + st.CurrentRevision
}

func (a *app) rolloutHistoryCommand() *cobra.Command {
	var revision uint64
	cmd := &cobra.Command{
		Use:   "history NAME",
		Short: "List the revisions of a set",
		Long: `List the revisions of a set, newest first. The output shows who requested each revision, when
and why, and which members run it. The cluster keeps the revisions that are in use, and up to
spec.revisionHistoryLimit others. A revision is marked as failed if another one replaced it
before it had passed on any member.

The column IS shows "update" for the revision that the members should run, and "current" for
the last one that was rolled out completely. ASKED FOR shows when the revision was applied.

If you apply an old template again, it becomes the newest revision. It gets a new number and
keeps its name. With --revision, print the template of one revision as YAML.

Exit status: 0 success, 3 not found, 5 daemon unreachable.`,
		Example: `  supctl rollout history web
  supctl rollout history web --revision 2`,
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{outputs: "json yaml jsonpath"},
	}
	cmd.Flags().Uint64Var(&revision, "revision", 0, "print the template of this revision number")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		return a.onNamed(setKind, args[0], func(c *client.Client, name string) error {
			r, err := c.Rollout(cmd.Context(), a.namespace, name)
			if err != nil {
				return err
			}
			switch {
			case cmd.Flags().Changed("revision"):
				return a.showRevision(cmd.Context(), c, r, revision)
			case a.isData():
				return a.writeValue(r)
			}
			a.printf("%s", historyGrid(r, a.now()))
			return nil
		})
	})
	return cmd
}

func historyGrid(r *client.Rollout, now time.Time) grid {
	g := grid{head: []string{"REVISION", "NAME", "IS", "ASKED FOR", "WHO", "WHY", "MEMBERS"}}
	for _, rev := range r.Revisions {
		var is []string
		if rev.Update {
			is = append(is, "update")
		}
		if rev.Current {
			is = append(is, "current")
		}
		if rev.Failed {
			is = append(is, "failed")
		}
		g.rows = append(g.rows, []string{
			strconv.FormatUint(rev.Revision, 10), rev.Name, dash(strings.Join(is, ",")), age(&rev.At, now) + " ago", dash(rev.Who), dash(joinLines(rev.Why)),
			dash(strings.Join(rev.Members, ",")),
		})
	}
	return g
}

func (a *app) showRevision(ctx context.Context, c *client.Client, r *client.Rollout, number uint64) error {
	for _, rev := range r.Revisions {
		if rev.Revision != number {
			continue
		}
		doc, _, err := c.GetRaw(ctx, client.Revisions, a.namespace, rev.Name, client.ReadOptions{})
		if err != nil {
			return err
		}

		if a.isData() {
			return a.writeDoc(doc)
		}
		text, err := toYAML(doc)
		if err != nil {
			return err
		}
		a.printf("%s", printableLines(text))
		return nil
	}
	return spec.Errorf(spec.CodeNotFound, "statefulset %s has no revision %d. To list its revisions, run: supctl rollout history %s", r.Name, number, r.Name)
}

func (a *app) rolloutUndoCommand() *cobra.Command {
	var to uint64
	w := waitFlags{timeout: rolloutTimeout}
	cmd := &cobra.Command{
		Use:        "undo NAME",
		SuggestFor: []string{"rollback"},
		Short:      "Roll back to an earlier revision",
		Long: `Roll a set back to an earlier template. By default, the target is the previous revision.
During a rollout, the target is the last revision that all members ran. Revisions that the
history marks as failed are skipped, unless there is no other.

Only members that run a different revision are restarted. Broken members restart immediately,
and the others within maxUnavailable. The replica count, volume sizes and policies do not change.

Exit status: 0 accepted (with --wait, complete), 1 stalled or paused (with --wait), 3 set or
revision not found, 4 refused, 5 no leader, 6 timed out.`,
		Example: `  supctl rollout undo web --wait
  supctl rollout undo web --to-revision 2 --reason 'memory leak in v3'`,
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{outputs: "json yaml jsonpath", writes: "yes", versioned: "yes"},
	}
	cmd.Flags().Uint64Var(&to, "to-revision", 0, "revision number to roll back to, as shown by supctl rollout history")
	a.confirmFlag(cmd)
	w.add(cmd, "every member runs the revision and is available")
	cmd.RunE = a.doWithWait(&w, func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("to-revision") && to == 0 {
			return usagef("--to-revision must be a revision number. To list the revisions, run: supctl rollout history %s", args[0])
		}
		return a.onNamed(setKind, args[0], func(c *client.Client, name string) error {
			r, res, err := c.UndoRollout(cmd.Context(), a.namespace, name, client.UndoRequest{ToRevision: to}, a.writeOptions())
			if err != nil {
				return err
			}
			did := byResult(res, "is rolling back to revision "+r.UpdateRevision, "is already at revision "+r.UpdateRevision)
			return a.printRollout(cmd.Context(), c, r, res, did, w)
		})
	})
	return cmd
}

// printRollout prints the result of a change to a rollout. With --wait, it then waits for the rollout.
func (a *app) printRollout(ctx context.Context, c *client.Client, r *client.Rollout, res client.Written, did string, w waitFlags) error {
	a.warnings(res)
	if a.isData() {
		if err := a.writeValue(r); err != nil {
			return err
		}
	} else {
		a.printf("statefulset/%s %s\n", r.Name, did)
	}
	if !w.wait {
		return nil
	}
	return a.followRollout(ctx, c, r.Name, r.UpdateRevision, res.Index, w.timeout)
}

func (a *app) rolloutPauseCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "pause NAME",
		Short: "Pause a rollout",
		Long: `Pause the rollout of a set. Until you resume it, no member is restarted for a template change
or by supctl restart.

Members stay on their current revision, even if they are recreated after a failure. You can
still scale the set, and new members use the last revision that all members ran. A paused
rollout is never reported as stalled.

Exit status: 0 success, 3 not found, 4 refused, 5 no leader.`,
		Example:     "  supctl rollout pause web --reason 'investigating web-2'",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{outputs: "json yaml jsonpath", writes: "yes", versioned: "yes"},
		RunE: a.do(func(cmd *cobra.Command, args []string) error {
			return a.onNamed(setKind, args[0], func(c *client.Client, name string) error {
				r, res, err := c.PauseRollout(cmd.Context(), a.namespace, name, a.writeOptions())
				if err != nil {
					return err
				}
				return a.printRollout(cmd.Context(), c, r, res, byResult(res, "paused", "is already paused"), waitFlags{})
			})
		}),
	}
}

func (a *app) rolloutResumeCommand() *cobra.Command {
	w := waitFlags{timeout: rolloutTimeout}
	cmd := &cobra.Command{
		Use:   "resume NAME",
		Short: "Resume a paused rollout",
		Long: `Resume a paused rollout. This also resets the timer for the set's progressDeadline.

Exit status: 0 success (with --wait, complete), 1 stalled (with --wait), 3 not found, 4 refused,
5 no leader, 6 timed out.`,
		Example:     "  supctl rollout resume web --wait",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{outputs: "json yaml jsonpath", writes: "yes", versioned: "yes"},
	}
	w.add(cmd, "the rollout is complete")
	cmd.RunE = a.doWithWait(&w, func(cmd *cobra.Command, args []string) error {
		return a.onNamed(setKind, args[0], func(c *client.Client, name string) error {
			r, res, err := c.ResumeRollout(cmd.Context(), a.namespace, name, a.writeOptions())
			if err != nil {
				return err
			}
			return a.printRollout(cmd.Context(), c, r, res, byResult(res, "resumed", "is not paused"), w)
		})
	})
	return cmd
}
