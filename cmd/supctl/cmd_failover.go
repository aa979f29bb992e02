package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

func (a *app) switchoverCommand() *cobra.Command {
	var req client.SwitchoverRequest
	cmd := &cobra.Command{
		Use:   "switchover SET [--to MEMBER]",
		Short: "Hand the role of primary over to a replica",
		Long: `Stop the primary of a set with failover cleanly, and promote the replica with the newest data.
The old primary then starts again as a replica. No acknowledged commit is lost, unless a Redis
primary fails in the meantime. Writes pause while the primary shuts down.

The stop respects maxUnavailable and the mayStop probe. If it cannot begin within two minutes,
the request expires. The member named by --to is promoted unless another replica has newer data.
If commits need a replica, --wait also waits up to 30 seconds for one to connect.

The switchover is refused if the replica has other access rules, settings or collations than the
primary, or if it would drop logical replication slots. To proceed anyway, add --confirm SET.

Exit status: 0 accepted (with --wait, switched over), 1 the request expired or another member was
promoted (with --wait), 3 not found, 4 refused, 5 no leader, 6 timed out.`,
		Example: "  supctl switchover db --to db-1 --wait",
	}
	cmd.Flags().StringVar(&req.To, "to", "", "replica to promote (default: any replica with the newest data)")
	a.confirmFlag(cmd)
	return a.primaryCommand(cmd, &req.To, func(ctx context.Context, c *client.Client, set string) (client.Written, error) {
		return c.Switchover(ctx, a.namespace, set, req, a.writeOptions())
	})
}

func (a *app) failoverCommand() *cobra.Command {
	var req client.FailoverRequest
	cmd := &cobra.Command{
		Use:   "failover SET [--to MEMBER]",
		Short: "Replace a failed primary",
		Long: `Kill the primary of a set with failover, and promote the replica with the newest data. This is
refused unless a replica is known to have every acknowledged commit. For a healthy primary, use
supctl switchover instead.

With --accept-data-loss, the member named by --to is promoted even if it lacks commits. Members
that may have newer data keep it and stay down until you run supctl rebuild on them. Commits
wait until the new primary has a replica, unless failover.synchronous is Preferred. When they
have waited for a minute, supd rebuilds one of those members itself, and keeps its old volumes.

Warning: before you force a failover, make sure that the old primary is powered off. Otherwise two
members can accept writes. To confirm, type the set's name at the prompt or pass --confirm SET.

Exit status: 0 accepted (with --wait, failed over), 1 the request expired or another member was
promoted (with --wait), 3 not found, 4 refused, 5 no leader, 6 timed out.`,
		Example: `  supctl failover db --wait
  supctl failover db --to db-2 --accept-data-loss --confirm db`,
	}
	cmd.Flags().StringVar(&req.To, "to", "", "member to promote (default: any replica with the newest data)")
	cmd.Flags().BoolVar(&req.AcceptDataLoss, "accept-data-loss", false, "promote the member even if it may lack acknowledged commits")
	cmd.Flags().StringVar(&req.Confirm, "confirm", "", "confirm --accept-data-loss with the set's name and skip the prompt")
	return a.primaryCommand(cmd, &req.To, func(ctx context.Context, c *client.Client, set string) (client.Written, error) {
		return a.failOver(ctx, c, set, req)
	})
}

// failOver asks for confirmation only after a dry run has shown that the request would be accepted.
func (a *app) failOver(ctx context.Context, c *client.Client, set string, req client.FailoverRequest) (res client.Written, err error) {
	switch {
	case req.AcceptDataLoss && req.To == "":
		return res, usagef("--accept-data-loss requires --to")
	case !req.AcceptDataLoss && req.Confirm != "":
		return res, usagef("--confirm requires --accept-data-loss")
	case req.AcceptDataLoss && req.Confirm == "":
		if res, err = c.Failover(ctx, a.namespace, set, req, a.dryRunOptions(true)); err != nil {
			return res, err
		}
		a.notef("Commits that %s has not received will be lost. Make sure that the old primary is powered off before you continue.", req.To)
		if req.Confirm, err = a.typeName("force a failover of statefulset "+set, "set", set); err != nil {
			return res, err
		}
	}
	if req.AcceptDataLoss && req.Confirm != set {
		return res, wrongConfirmation("statefulset", set, "failed over", req.Confirm)
	}
	return c.Failover(ctx, a.namespace, set, req, a.writeOptions())
}

// primaryCommand completes the command switchover or failover. request sends its request.
func (a *app) primaryCommand(cmd *cobra.Command, to *string, request func(context.Context, *client.Client, string) (client.Written, error)) *cobra.Command {
	var w waitFlags
	cmd.Args = cobra.ExactArgs(1)
	cmd.Annotations = map[string]string{writes: "yes"}
	w.add(cmd, "the new primary is ready")

	cmd.RunE = a.doWithWait(&w, func(cmd *cobra.Command, args []string) error {
		return a.onNamed(setKind, args[0], func(c *client.Client, set string) error {
			if cmd.Flags().Changed("accept-data-loss") && *to != "" {
				a.awaitRestart(cmd.Context(), c, *to)
			}
			before, _, err := client.Get[spec.StatefulSet](cmd.Context(), c, client.StatefulSets, a.namespace, set, client.ReadOptions{})
			if err != nil {
				return err
			}

			res, err := request(cmd.Context(), c, set)
			if err != nil {
				return tooOldTo("change a set's primary", err)
			}
			a.warnings(res)
			a.printf("%s of statefulset/%s requested\n", cmd.Name(), set)
			if !w.wait {
				return nil
			}

			ctx, cancel := context.WithTimeout(cmd.Context(), w.timeout)
			defer cancel()
			err = a.follow(ctx, c, follower{
				kind:      setKind,
				namespace: a.namespace,
				name:      set,
				what:      "served by a new primary",
				minIndex:  res.Index,
				timeout:   w.timeout,
				progress:  a.progress(),
				polls:     true,
				subject:   setKind.word + "/" + set,
				judge:     decodeJudge("statefulset", set, func(s *spec.StatefulSet) (verdict, error) { return primaryChanged(replicationOf(before), s, *to) }),
			})
			if err != nil || cmd.Name() != "switchover" { // after a failover, there may be no replica to wait for
				return err
			}
			return a.awaitCommits(ctx, c, set)
		})
	})
	return cmd
}

// awaitRestart waits for a member that is between two runs, as it is after the adoption of a volume.
func (a *app) awaitRestart(ctx context.Context, c *client.Client, member string) {
	const timeout = time.Minute
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	// After a failure, the request that follows says what is wrong with the member.
	_ = a.follow(ctx, c, follower{
		kind: memberKind, namespace: a.namespace, name: member, what: "started", timeout: timeout, polls: true,
		judge: decodeJudge("member", member, func(m *spec.Member) (verdict, error) {
			isDown := m.Status.Phase == spec.MemberStopping || m.Status.Phase == spec.MemberStopped
			return verdict{done: !isDown || m.Status.Stopped != nil}, nil
		}),
	})
}

// reconnectTimeout is how long a switchover waits for a replica to connect to the new primary.
const reconnectTimeout = 30 * time.Second

// awaitCommits waits until a new primary can commit. The switchover has succeeded in any case, so a timeout is only a warning.
func (a *app) awaitCommits(ctx context.Context, c *client.Client, set string) error {
	ctx, cancel := context.WithTimeout(ctx, reconnectTimeout)
	defer cancel()

	err := a.follow(ctx, c, follower{
		kind: setKind, namespace: a.namespace, name: set, what: "writable", timeout: reconnectTimeout, polls: true,
		judge: decodeJudge("statefulset", set, func(s *spec.StatefulSet) (verdict, error) {
			return verdict{done: canCommit(replicationOf(s))}, nil
		}),
	})
	if err != nil && spec.CodeOf(err) == spec.CodeTimeout {
		a.notef("warning: the new primary cannot commit yet. For details, run: %s", spec.WithNamespace("supctl explain "+set, a.namespace))
		return nil
	}
	return err
}

// canCommit reports whether a replica is streaming if commits wait for one, and whether the status no longer reports blocked writes.
func canCommit(r *spec.ReplicationStatus) bool {
	synchronous := r.Protection != "" && r.Protection != "Async"
	hasReplica := slices.ContainsFunc(r.Replicas, func(replica spec.ReplicaStatus) bool { return replica.Streaming })
	isBlocked := r.Writable != nil && !*r.Writable
	return (hasReplica || !synchronous) && !isBlocked
}

// replicationOf returns the replication status of a set, which is empty without failover.
func replicationOf(s *spec.StatefulSet) *spec.ReplicationStatus {
	return cmp.Or(cmp.Or(s.Status, &spec.StatefulSetStatus{}).Replication, &spec.ReplicationStatus{})
}

// primaryChanged checks the outcome of a request for another primary. before is the status that preceded the request.
func primaryChanged(before *spec.ReplicationStatus, s *spec.StatefulSet, to string) (verdict, error) {
	now := replicationOf(s)
	v := verdict{note: "waiting for a new primary"}
	if s.Status != nil && len(s.Status.WaitsFor) > 0 {
		v.detail = s.Status.WaitsFor[0].Sentence()
	}

	explain := spec.WithNamespace("supctl explain "+s.Metadata.Name, s.Metadata.Namespace)
	switch {
	case now.Requested || now.Primary == "":
	case now.Primary == before.Primary && now.Term == before.Term:
		return v, fmt.Errorf("the request expired, and %s is still the primary. For details, run: %s", now.Primary, explain)
	case !now.PrimaryReady:
		v.note = "promoting " + now.Primary
	case now.Primary == before.Primary:
		return v, fmt.Errorf("no replica could take over, so %s was promoted again. For details, run: %s", now.Primary, explain)
	case to != "" && now.Primary != to:
		return v, fmt.Errorf("%s was promoted instead of %s, which was unavailable or did not have the newest data", now.Primary, to)
	default:
		return verdict{done: true, note: now.Primary + " on node " + now.Node + " is the primary"}, nil
	}
	return v, nil
}

// primary writes the fields of a set with failover.
func (d *describer) primary(r *spec.ReplicationStatus) {
	if r == nil {
		return
	}
	if r.Primary == "" {
		d.field("Primary", "none")
	} else {
		d.field("Primary", "%s on %s, for %s", r.Primary, r.Node, age(r.Since, d.app.now()))
	}
	d.field("Failover", "%s (%s)", possibleWord(r), r.Message)
	if r.WriteProblem != "" {
		d.field("Writes", "%s (%s)", writesWord(r), r.WriteProblem)
	} else {
		d.field("Writes", "%s", writesWord(r))
	}
	for _, note := range r.Notes {
		d.field("Note", "%s", note)
	}
}

// possibleWord describes whether a set could fail over now.
func possibleWord(r *spec.ReplicationStatus) string {
	switch {
	case !r.Possible:
		return "not possible"
	case r.NeedsPrimaryHost:
		return "not after a host failure"
	}
	return "possible"
}

// writesWord describes whether a set accepts writes.
func writesWord(r *spec.ReplicationStatus) string {
	switch {
	case r.Writable == nil:
		return "unknown"
	case *r.Writable:
		return "accepted"
	}
	return "not accepted"
}

// replicas writes the section on the replicas of a set with failover.
func (d *describer) replicas(r *spec.ReplicationStatus) {
	if r == nil || len(r.Replicas) == 0 {
		return
	}
	g := grid{head: []string{"NAME", "NODE", "STREAMING", "LAG"}}
	for _, replica := range r.Replicas {
		g.rows = append(g.rows, []string{replica.Name, dash(replica.Node), strconv.FormatBool(replica.Streaming), r.LagText(replica)})
	}
	d.section("Replication", g)
}

// replicationWords returns the cells PRIMARY and LAG of a set. LAG names each replica, as in db-1=42B,db-2=0B.
func replicationWords(r *spec.ReplicationStatus) (primary, lags string) {
	if r == nil {
		return "-", "-"
	}
	named := xslices.Map(r.Replicas, func(replica spec.ReplicaStatus) string { return replica.Name + "=" + r.LagText(replica) })
	return cmp.Or(r.Primary, "none"), dash(strings.Join(named, ","))
}

// printFailoverSets prints a table of the sets that have failover, if there are any, and their notes.
func (a *app) printFailoverSets(sets []spec.StatefulSet, withNamespace bool) {
	g := grid{head: []string{"SET", "PRIMARY", "WRITES", "LAG", "FAILOVER"}}
	var notes []string
	for _, s := range sets {
		if s.Status == nil || s.Status.Replication == nil {
			continue
		}
		r, name := s.Status.Replication, s.Metadata.Name
		if withNamespace {
			name = s.Metadata.Namespace + "/" + name
		}

		primary, lags := replicationWords(r)
		g.rows = append(g.rows, []string{name, primary, writesWord(r), lags, possibleWord(r)})
		if r.Writable == nil && r.WriteProblem != "" { // a certain outage has its own entry
			notes = append(notes, name+": "+r.WritesText())
		}
		for _, note := range r.Notes {
			notes = append(notes, name+": "+note)
		}
	}

	if len(g.rows) > 0 {
		a.printf("\n%s", g)
	}
	for _, note := range notes {
		a.printf("%s\n", note)
	}
}
