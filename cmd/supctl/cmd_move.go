package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
)

// moveTimeout limits the wait for a move, whose duration depends on the amount of data.
const moveTimeout = 24 * time.Hour

// minBWLimit is the lowest rate that rsync accepts.
const minBWLimit = 1 << 10

// moveFlags are the flags that move, rebuild and drain --move share.
type moveFlags struct {
	to, bwLimit    string
	maxDowntime    time.Duration
	dryRun, cancel bool
	outside        outsideFlag
	// retained means that the command also accepts retained volumes.
	retained bool
}

// outsideFlag holds the values of --accept-outside.
type outsideFlag struct{ paths []string }

func (f *outsideFlag) add(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.paths, "accept-outside", nil,
		"continue although writable data at or below this `path` is outside the volumes and is not copied (can be repeated)")
}

// acceptance returns nil without the flag, so that an older supd understands the request.
func (f *outsideFlag) acceptance() *client.CopyAcceptance {
	if len(f.paths) == 0 {
		return nil
	}
	return &client.CopyAcceptance{Outside: f.paths}
}

func (f *moveFlags) addLimits(cmd *cobra.Command, copies bool) {
	if copies {
		f.outside.add(cmd)
		cmd.Flags().StringVar(&f.bwLimit, "bwlimit", "", "maximum bytes per second while the member is still running, such as 50Mi")
	}
	cmd.Flags().Var(durationValue(&f.maxDowntime, spec.DefaultMaxDowntime), "max-downtime",
		"cancel and restart the member on its current node if it has been stopped for this long")
}

// limits returns only the limits that were given, so that a repeated command matches the move in progress.
func (f *moveFlags) limits(cmd *cobra.Command) (out client.MoveLimits, err error) {
	if cmd.Flags().Changed("bwlimit") {
		out.BWLimit, err = spec.Quantity(f.bwLimit).Bytes()
		if err != nil || out.BWLimit < minBWLimit {
			return out, usagef("invalid value %q for --bwlimit: expected bytes per second, at least 1Ki, such as 50Mi", f.bwLimit)
		}
	}
	if cmd.Flags().Changed("max-downtime") {
		out.MaxDowntime = spec.Duration(f.maxDowntime)
		if f.maxDowntime <= 0 {
			return out, usagef("--max-downtime must be greater than 0")
		}
	}
	out.Accept = f.outside.acceptance()
	return out, nil
}

// beginMove sends the request that begins the move or rebuild of a member.
type beginMove func(context.Context, *client.Client, string, client.MoveLimits) (*client.MovePlan, client.Written, error)

// memberMoveCommand completes the command move or rebuild.
func (a *app) memberMoveCommand(cmd *cobra.Command, f *moveFlags, begin beginMove) *cobra.Command {
	w := waitFlags{timeout: moveTimeout}
	cmd.Args = cobra.ExactArgs(1)
	cmd.Annotations = map[string]string{writes: "yes"}
	w.add(cmd, "the member is ready again")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "check the "+cmd.Name()+" and show the plan without changing anything")
	cmd.Flags().BoolVar(&f.cancel, "cancel", false, "cancel the "+cmd.Name()+" that is in progress")

	cmd.RunE = a.doWithWait(&w, func(cmd *cobra.Command, args []string) error {
		limits, err := f.limits(cmd)
		if err != nil {
			return err
		}
		if other := firstChanged(cmd, "to", "bwlimit", "max-downtime", "accept-outside", "confirm", "dry-run", "wait"); f.cancel && other != "" {
			return usagef("--cancel cannot be combined with --%s", other)
		}
		if f.dryRun && w.wait {
			return usagef("--dry-run cannot be combined with --wait")
		}

		return a.withClient(func(c *client.Client) error {
			if f.retained {
				volume, err := a.volumeToMove(cmd.Context(), c, args[0])
				if err != nil {
					return err
				}
				if volume != "" {
					return a.moveVolume(cmd.Context(), c, volume, f, limits, w)
				}
			}

			name, err := memberKind.parseName(args[0])
			if err != nil {
				return err
			}
			if f.cancel {
				return a.cancelMove(cmd.Context(), c, name)
			}
			p, res, err := begin(cmd.Context(), c, name, limits)
			if err != nil {
				return a.moveError(cmd.Context(), c, name, err)
			}
			return a.reportMove(cmd.Context(), c, p, res, f.dryRun, w)
		})
	})
	return cmd
}

// firstChanged returns the first of the named flags that was given, or "".
func firstChanged(cmd *cobra.Command, names ...string) string {
	for _, name := range names {
		if cmd.Flags().Changed(name) {
			return name
		}
	}
	return ""
}

func (a *app) moveCommand() *cobra.Command {
	f := moveFlags{retained: true}
	cmd := &cobra.Command{
		Use:   "move MEMBER [--to NODE]",
		Short: "Move a member and its data to another node or storage class",
		Long: `Copy a member's volumes to another node while it runs. supd then stops the member, copies the
remaining changes, and starts it on the new node. The stop respects maxUnavailable and the
mayStop probe. Without --to, the set's placement chooses the node. Both nodes need rsync.

The member keeps its name and data. It also keeps its address, unless it uses its node's
address. The old volumes stay on the old node as NAME.UID8 until you release them with
supctl volume release.

The copies get the storage classes of the definition. If it names another class than a volume
has, the member stays on its node where that is possible, and only its data moves.

If the member was removed by a scale-down or a deletion, the command moves its retained volumes.
You can also name one of them as volume/NAME.

If the move fails or is cancelled, the member keeps its volumes and runs on its current node.
To follow a move that is already in progress, run the command again with --wait.

If the remaining changes would take longer than --max-downtime, supd does not stop the member.
It keeps the copy until you repeat the command with a higher limit, or cancel the move.

Exit status: 0 accepted (with --wait, moved), 1 the move did not complete or the member crashes
afterwards (with --wait), 3 not found, 4 refused, 5 no leader, 6 timed out (the move continues).`,
		Example: `  supctl move db-2 --to node-5 --dry-run
  supctl move db-2 --to node-5 --bwlimit 50Mi --wait
  supctl move volume/data-db-3 --wait
  supctl move --cancel db-2`,
	}
	cmd.Flags().StringVar(&f.to, "to", "", "destination node (default: chosen by the set's placement)")
	f.addLimits(cmd, true)
	a.confirmFlag(cmd)
	begin := func(ctx context.Context, c *client.Client, name string, limits client.MoveLimits) (*client.MovePlan, client.Written, error) {
		return a.move(ctx, c, name, client.MoveRequest{To: f.to, MoveLimits: limits}, f.dryRun)
	}
	return a.memberMoveCommand(cmd, &f, begin)
}

// move prints the warnings of a dry run before the move begins.
func (a *app) move(ctx context.Context, c *client.Client, name string, req client.MoveRequest, dryRun bool) (*client.MovePlan, client.Written, error) {
	p, res, err := c.MoveMember(ctx, a.namespace, name, req, a.dryRunOptions(true))
	if err != nil || dryRun {
		return p, res, err
	}
	a.warnBeforeWrite(res)
	return c.MoveMember(ctx, a.namespace, name, req, a.writeOptions())
}

func (a *app) rebuildCommand() *cobra.Command {
	var f moveFlags
	var confirm string
	cmd := &cobra.Command{
		Use:   "rebuild MEMBER [--to NODE]",
		Short: "Restart a replica with empty volumes, so that it fetches its data again",
		Long: `Stop a member, give it empty volumes, and start it again. supd does not copy anything. The
member's init steps and hooks, or the program, must fetch the data from the other members.
The stop respects maxUnavailable and the mayStop probe. The old volumes stay on their node as
NAME.UID8 until you release them with supctl volume release.

A rebuild is refused for a primary, and if no other member is healthy.

Warning: supd cannot distinguish a replica from a shard. If the other members do not have this
member's data, use supctl move instead. To confirm, type the member's name at the prompt or
pass --confirm MEMBER.

Exit status: 0 accepted (with --wait, ready again), 1 the rebuild did not complete or the member
crashes afterwards (with --wait), 3 not found, 4 refused, 5 no leader, 6 timed out (the rebuild
continues).`,
		Example: `  supctl rebuild db-2 --wait
  supctl rebuild db-2 --to node-5 --confirm db-2
  supctl rebuild --cancel db-2`,
	}
	cmd.Flags().StringVar(&f.to, "to", "", "node for the empty volumes (default: the member's current node)")
	cmd.Flags().StringVar(&confirm, "confirm", "", "confirm with the member's name and skip the prompt")
	f.addLimits(cmd, false)
	begin := func(ctx context.Context, c *client.Client, name string, limits client.MoveLimits) (*client.MovePlan, client.Written, error) {
		return a.rebuild(ctx, c, name, client.RebuildRequest{To: f.to, Confirm: confirm, MaxDowntime: limits.MaxDowntime}, f.dryRun)
	}
	return a.memberMoveCommand(cmd, &f, begin)
}

// rebuild asks for confirmation only after a dry run has shown that the rebuild would begin.
func (a *app) rebuild(ctx context.Context, c *client.Client, name string, req client.RebuildRequest, dryRun bool) (*client.MovePlan, client.Written, error) {
	if req.Confirm != "" && req.Confirm != name && !dryRun {
		return nil, client.Written{}, wrongConfirmation("member", name, "rebuilt", req.Confirm)
	}
	p, res, err := c.RebuildMember(ctx, a.namespace, name, req, a.dryRunOptions(true))
	if err != nil || dryRun || res.Result == client.Unchanged {
		return p, res, err
	}
	a.warningsOnce(res)

	if req.Confirm == "" {
		a.notef("Member %s will restart with empty volumes and must fetch all of its data from the other members. "+
			"Its current volumes (%s) will be kept.", name, strings.Join(p.Volumes, ", "))
		if req.Confirm, err = a.typeName("rebuild member "+name, "member", name); err != nil {
			return nil, res, err
		}
	}
	if req.Confirm != name {
		return nil, client.Written{}, wrongConfirmation("member", name, "rebuilt", req.Confirm)
	}
	return c.RebuildMember(ctx, a.namespace, name, req, a.writeOptions())
}

// moveError improves the errors for an older daemon, and for the name of a set where a member is expected.
func (a *app) moveError(ctx context.Context, c *client.Client, name string, err error) error {
	if spec.CodeOf(err) != spec.CodeNotFound || lacksRoute(err) {
		return movesTooOld(err)
	}
	if _, _, setErr := c.GetRaw(ctx, client.StatefulSets, a.namespace, name, client.ReadOptions{}); setErr == nil {
		return usagef("%s is a statefulset, but this command acts on one member. To list the members, run: %s",
			name, spec.WithNamespace("supctl ps "+name, a.namespace))
	}
	return err
}

// lacksRoute reports whether err is a daemon's response to a route that it does not have. Older daemons send no
// reason, so they are recognized by their messages, which can no longer change.
func lacksRoute(err error) bool {
	e, ok := errors.AsType[*spec.Error](err)
	if !ok || e.Code != spec.CodeNotFound {
		return false
	}
	fromOlderDaemon := strings.HasPrefix(e.Message, "there is nothing at ") || strings.HasPrefix(e.Message, "unknown API route ")
	return e.Reason == client.ReasonUnknownRoute || fromOlderDaemon
}

func movesTooOld(err error) error { return tooOldTo("move or rebuild members", err) }

// tooOldTo replaces the error for a missing route with one that names the action and asks for an upgrade.
func tooOldTo(action string, err error) error {
	if !lacksRoute(err) {
		return err
	}
	return &spec.Error{
		Code:   spec.CodeRefused,
		Reason: spec.ReasonNodeTooOld,
		Message: "this version of supd cannot " + action +
			". Upgrade supd on all nodes first. To list their versions, run: supctl get nodes -o wide",
	}
}

func (a *app) cancelMove(ctx context.Context, c *client.Client, name string) error {
	p, res, err := c.CancelMove(ctx, a.namespace, name, a.writeOptions())
	if err != nil {
		return a.moveError(ctx, c, name, err)
	}
	a.warnings(res)
	a.printf("the %s of member/%s is cancelled. The member stays on its current node with its volumes\n", p.Move.Noun(), name)
	return nil
}

// reportMove prints the response to a move or rebuild, and waits if w requires it.
func (a *app) reportMove(ctx context.Context, c *client.Client, p *client.MovePlan, res client.Written, dryRun bool, w waitFlags) error {
	a.warningsOnce(res)
	switch {
	case res.Result == client.Unchanged:
		a.printf("member/%s is already being %s\n", p.Member, moveAction(&p.Move))
	case p.LimitChanged && dryRun:
		a.printf("the downtime limit of member/%s would be %s (dry run)\n", p.Member, human.Duration(p.Move.MaxDowntime.D()))
	case p.LimitChanged:
		a.printf("the downtime limit of member/%s is now %s\n", p.Member, human.Duration(p.Move.MaxDowntime.D()))
	case dryRun:
		a.printf("member/%s would be %s (dry run)\n", p.Member, moveAction(&p.Move))
		a.printMovePlan(p)
	default:
		a.printf("member/%s is being %s\n", p.Member, moveAction(&p.Move))
	}
	if !w.wait {
		return nil
	}
	return a.followMove(ctx, c, p, res.Index, w.timeout)
}

func (a *app) printMovePlan(p *client.MovePlan) {
	if len(p.Volumes) == 0 {
		a.statusField("volumes", "none. The member restarts on the new node, and no data is copied")
		return
	}
	if p.Move.Rebuild {
		a.statusField("volumes", strings.Join(p.Volumes, ", ")+" (kept until released)")
		return
	}
	a.statusField("volumes", strings.Join(p.Volumes, ", "))
	a.statusField("size", plannedSize(p))
	a.statusField("free", human.Bytes(p.FreeBytes)+" on node "+p.Move.To)
	downtime := plannedDowntime(p) + " for the final copy, plus the time to stop and start (limit " + human.Duration(p.Move.MaxDowntime.D()) + ")"
	if p.ChangesOnly && p.Downtime.D() > time.Second {
		downtime += ". It is shorter if only some files change during the move"
	}
	a.statusField("downtime", downtime)
}

func plannedSize(p *client.MovePlan) string {
	if p.Partial {
		return "at least " + human.Bytes(p.Bytes)
	}
	return human.Bytes(p.Bytes)
}

func plannedDowntime(p *client.MovePlan) string {
	if p.Partial {
		return "at least " + human.Duration(p.Downtime.D())
	}
	return "about " + human.Duration(p.Downtime.D())
}

// moveAction continues the sentence "the member is being".
func moveAction(m *spec.MoveStatus) string {
	switch {
	case m.Rebuild && m.To != "":
		return "rebuilt with empty volumes on node " + m.To
	case m.Rebuild:
		return "rebuilt with empty volumes"
	case m.From == m.To && m.To != "":
		return "moved to another storage class on node " + m.To
	}
	return "moved from node " + m.From + " to node " + m.To
}

// moveWord describes a move or rebuild for supctl describe.
func moveWord(m *spec.MoveStatus) string {
	text := string(m.Stage)
	if m.EndedAt != nil {
		text += " at " + timeWord(m.EndedAt)
	}
	if m.Transfer != nil {
		text += " (" + transferWord(*m.Transfer) + ")"
	}
	if m.From != m.To {
		text += ", from node " + m.From + " to node " + m.To
	}

	if m.ByDrain {
		text += ", started by a drain at " + timeWord(m.Since)
	} else {
		text += ", requested at " + requestWord(&m.Asked)
	}
	if m.FinalCopy > 0 {
		text += ". The final copy takes about " + human.Duration(m.FinalCopy.D())
	}
	if m.FullComparison != "" {
		text += ". All data is compared, because " + m.FullComparison
	}
	if m.Failure != "" {
		text += ". Cause: " + joinLines(m.Failure)
	}
	return text
}

// warnBeforeWrite prints the warnings of the dry run that precedes a write. It leaves the risks to that write, which refuses or lists them.
func (a *app) warnBeforeWrite(res client.Written) {
	res.Risks = nil
	a.warningsOnce(res)
}
