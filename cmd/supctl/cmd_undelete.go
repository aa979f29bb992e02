package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func (a *app) undeleteCommand() *cobra.Command {
	var uid string
	cmd := &cobra.Command{
		Use:   "undelete [KIND/NAME]",
		Short: "Restore a deleted set, service or Program",
		Long: `Restore a deleted object with its last definition. A set is restored with its service, its
addresses and its retained volumes. Volumes that the deletion moved to the trash
(volumeRetention.whenDeleted) are restored if they are still there. If the deletion is still in
progress, it is canceled. Members that still have their volumes start as after supctl stop: all
together, and without their onJoin hook.

Without a name, list the objects in the namespace that can be restored. The cluster keeps the
last 100 deleted definitions for 30 days.

Exit status: 0 success, 3 no deleted object has that name, 4 refused (the name is in use again),
5 no leader.`,
		Example: `  supctl undelete
  supctl undelete sts/web`,
		Args:        cobra.RangeArgs(0, 2),
		Annotations: map[string]string{outputs: "json yaml jsonpath", writes: "yes"},
	}
	a.confirmFlag(cmd)
	cmd.Flags().StringVar(&uid, "uid", "", "UID of the object to restore, if several had the same name (default: the last one deleted)")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			if uid != "" {
				return usagef("--uid requires an object name")
			}
			return a.withClient(func(c *client.Client) error { return a.listDeleted(cmd.Context(), c) })
		}
		if len(args) == 1 && !strings.Contains(args[0], "/") {
			args[0] = "sts/" + args[0]
		}
		k, name, err := parseTarget(args)
		if err != nil {
			return err
		}
		kind, ok := map[client.Resource]string{
			client.StatefulSets: spec.KindStatefulSet, client.Services: spec.KindService, client.Programs: spec.KindProgram,
		}[k.resource]
		if !ok {
			return usagef("%s cannot be undeleted. "+
				"Use supctl volume undo-release to restore a released volume, or supctl node unforget to restore a forgotten node",
				k.resource)
		}
		req := client.UndeleteRequest{Kind: kind, Name: name, UID: uid}
		return a.withClient(func(c *client.Client) error { return a.undelete(cmd.Context(), c, k, req) })
	})
	return cmd
}

func (a *app) listDeleted(ctx context.Context, c *client.Client) error {
	list, err := c.Deleted(ctx, a.namespace)
	if err != nil {
		return err
	}

	if a.isData() {
		return a.writeValue(map[string]any{"items": list})
	}
	if len(list) == 0 {
		a.notef("No deleted objects can be restored in namespace %s.", a.namespace)
		return nil
	}

	g := grid{head: []string{"NAME", "DELETED", "BY", "KEPT UNTIL", "DIRECTORIES", "UID"}}
	for _, d := range list {
		g.rows = append(g.rows, []string{
			strings.ToLower(d.Kind) + "/" + d.Name, d.DeletedAt.Local().Format(time.DateTime), dash(d.Who),
			d.Until.Local().Format(time.DateTime), directoriesOf(d), d.UID,
		})
	}
	a.printf("%s", g)
	return nil
}

// directoriesOf summarizes the directories that would be restored with a set.
func directoriesOf(d client.Deleted) string {
	var parts []string
	if n := len(d.Retained); n > 0 {
		parts = append(parts, fmt.Sprintf("%d retained", n))
	}
	if n := len(d.InTrash); n > 0 {
		parts = append(parts, fmt.Sprintf("%d in the trash until %s", n, d.TrashUntil.Local().Format(time.DateTime)))
	}
	return dash(strings.Join(parts, ", "))
}

func (a *app) undelete(ctx context.Context, c *client.Client, k kindOf, req client.UndeleteRequest) error {
	res, err := c.Undelete(ctx, a.namespace, req, a.writeOptions())
	if err != nil {
		return err
	}
	a.warnings(res)
	a.printf("%s/%s restored\n", k.word, req.Name)
	return nil
}

// printUndo prints the command that undoes a write, if there is one.
func (a *app) printUndo(res client.Written) {
	if res.Undo != "" {
		a.notef("You can undo this until %s by running: %s", res.UndoUntil, res.Undo)
	}
}
