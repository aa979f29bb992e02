package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

func (a *app) deleteCommand() *cobra.Command {
	var w waitFlags
	var s selection
	var ignoreMissing bool
	cmd := &cobra.Command{
		Use:   "delete KIND NAME... | -f FILE",
		Short: "Delete a set, service, Program, secret, webhook or namespace, or recreate a member",
		Long: `Delete objects by name, or the objects that a file defines.

Deleting a set stops its members, from the highest ordinal down, and retains their volumes. If
volumeRetention.whenDeleted is Delete, the volumes are moved to the trash instead. The output
shows how long you have to restore them with supctl volume undo-release.

Deleting a member stops it gracefully and recreates it with the same name, address and
directories. If you name several members, they all stop at the same time. To restart them one
at a time, use supctl restart instead.

A Program cannot be deleted while a set refers to it. Deleting a namespace removes only its
rules, and is refused while it contains sets. To delete a volume, use supctl volume release.
When you delete several objects, sets are deleted first. Services, Programs and namespaces
follow once the sets are gone.

A secret cannot be deleted while a set or a webhook uses it. With -f, Secret documents are
skipped, because the retained volumes may still need their values.

Deleted sets, services and Programs are kept for 30 days. During that time, supctl undelete
restores them, including a set's volumes.

Exit status: 0 accepted, 3 not found, 4 refused, 5 no leader, 6 timed out.`,
		Example: `  supctl delete sts web --wait
  supctl delete member web-1
  supctl delete -f web.hcl --ignore-not-found`,
		Annotations: map[string]string{writes: "yes", versioned: "yes"},
	}
	a.selectionFlags(cmd, &s)
	cmd.Flags().Lookup("selector").Hidden = true
	cmd.Flags().Lookup("all").Hidden = true
	a.confirmFlag(cmd)
	cmd.Flags().BoolVar(&ignoreMissing, "ignore-not-found", false, "do not fail if an object does not exist")
	w.add(cmd, "the object is deleted, or the member is ready again")
	cmd.RunE = a.doWithWait(&w, func(cmd *cobra.Command, args []string) error {
		if s.all || s.selector != "" || (len(args) > 0 && slices.Contains(strings.Split(args[0], ","), "all")) {
			return usagef("delete does not accept selectors or \"all\", to prevent accidental deletion. Specify each object by name. " +
				"To list the names, run: supctl get KIND -l LABELS -o name")
		}
		return a.onTargets(cmd.Context(), args, s, func(c *client.Client, targets []target) error {
			return a.deleteAll(cmd.Context(), c, targets, w, ignoreMissing)
		})
	})
	return cmd
}

// deletionOrder lists the resources that can be deleted, each before the ones that it depends on.
var deletionOrder = []client.Resource{client.Members, client.StatefulSets, client.Services, client.Programs, client.Webhooks, client.Secrets, client.Namespaces}

// deleteAll deletes objects in deletionOrder. A missing object does not block the rest, so that an interrupted delete
// can be run again.
func (a *app) deleteAll(ctx context.Context, c *client.Client, targets []target, w waitFlags, ignoreMissing bool) error {
	for _, t := range targets {
		if t.kind.resource == client.Volumes {
			return usagef("volumes must be released instead of deleted, because a volume may be the only copy of its data. "+
				"Run: supctl volume release %s", t.name)
		}
		if !slices.Contains(deletionOrder, t.kind.resource) {
			return usagef("%s cannot be deleted", t.kind.resource)
		}
	}

	var missing []error
	for _, r := range deletionOrder {
		now := xslices.Filter(targets, func(t target) bool { return t.kind.resource == r })
		later := xslices.Filter(targets, func(t target) bool { return t.kind.resource != r })
		targets = later

		// Sets must be gone before the objects that they use can be deleted.
		these := w
		these.wait = w.wait || (r == client.StatefulSets && len(later) > 0)
		err := a.changeEach(ctx, now, these, func(t target) (awaited, error) {
			wait, err := a.delete(ctx, c, t.kind, t.name, these)
			if err != nil && spec.CodeOf(err) == spec.CodeNotFound {
				missing, err = append(missing, err), nil
			}
			return wait, err
		})
		if err != nil && len(later) > 0 {
			return fmt.Errorf("%w (not deleted yet: %s)", err, strings.Join(xslices.Map(later, target.String), ", "))
		} else if err != nil {
			return err
		}
	}

	if ignoreMissing {
		return nil
	}
	return errors.Join(missing...)
}

func (a *app) delete(ctx context.Context, c *client.Client, k kindOf, name string, w waitFlags) (_ awaited, err error) {
	var epoch uint64
	var set spec.StatefulSetSpec
	if k.resource == client.StatefulSets {
		s, _, err := client.Get[spec.StatefulSet](ctx, c, client.StatefulSets, a.namespace, name, client.ReadOptions{})
		if err != nil {
			return nil, err
		}
		set = s.Spec
	}
	if k.resource == client.Members && w.wait {
		if epoch, err = a.epochOf(ctx, c, name); err != nil {
			return nil, err
		}
	}

	res, err := c.Delete(ctx, k.resource, a.namespace, name, a.writeOptions())
	if err != nil {
		return nil, err
	}

	a.warnings(res)
	switch k.resource {
	case client.StatefulSets:
		a.printf("statefulset/%s is being deleted (%s)\n", name, retentionNote(set))
	case client.Members:
		a.printf("member/%s is stopping and will be recreated\n", name)
	default:
		a.printf("%s/%s deleted\n", k.word, name)
	}
	a.printUndo(res)
	if res.Undo != "" && trashesVolumes(set) {
		a.notef("That command restores the data only while the volumes are in the trash. Afterward, it restores only the definition.")
	}

	f := follower{
		kind:      k,
		namespace: a.namespace,
		name:      name,
		what:      "deleted",
		minIndex:  res.Index,
		timeout:   w.timeout,
		judge:     judgeGone,
		progress:  a.progress(),
	}
	if k.resource == client.Members {
		f.what = "ready again"
		f.judge = readyAfter(name, epoch)
	}
	return func(ctx context.Context) error { return a.follow(ctx, c, f) }, nil
}

// retentionNote describes what happens to a set's volumes and archive when the set is deleted.
func retentionNote(set spec.StatefulSetSpec) string {
	note := "its volumes are retained"
	if trashesVolumes(set) {
		note = "its volumes are moved to the trash, because volumeRetention.whenDeleted is Delete"
	}
	if set.Archive != nil {
		note += "; its archive stays in " + set.Archive.To + " until you delete it there"
	}
	return note
}

func trashesVolumes(set spec.StatefulSetSpec) bool {
	return len(set.Volumes) > 0 && set.VolumeRetention.WhenDeleted == spec.Delete
}

func (a *app) epochOf(ctx context.Context, c *client.Client, member string) (uint64, error) {
	m, _, err := client.Get[spec.Member](ctx, c, client.Members, a.namespace, member, client.ReadOptions{})
	if err != nil {
		return 0, err
	}
	return m.Spec.Epoch, nil
}

// readyAfter returns a condition: the member is healthy, and was started after this epoch.
func readyAfter(name string, epoch uint64) func(json.RawMessage) (verdict, error) {
	return decodeJudge("member", name, func(m *spec.Member) (verdict, error) { return judgeReadiness(m, epoch) })
}

func judgeReadiness(m *spec.Member, epoch uint64) (verdict, error) {
	if stop := m.Status.Stopped; stop != nil && !stop.Pending {
		return verdict{}, spec.Errorf(spec.CodeInternal,
			"member %s cannot become ready because it is stopped. To start it, run: %s",
			m.Metadata.Name, startHint(m.Metadata.Namespace, stop.Name))
	}
	return memberVerdict(m, m.Status.Healthy && m.Spec.Epoch > epoch), nil
}
