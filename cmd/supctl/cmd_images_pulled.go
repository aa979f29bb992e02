package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
	"supd/supervisor/sys/xslices"
)

func (a *app) imagesListCommand() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"},
		Short: "List the pulled and loaded images",
		Long: `List the images that sets with images = Pull use, and those that were loaded from archives. SIZE
is the size of the download. NODES have the image now.

Exit status: 0 success, 5 daemon unreachable.`,
		Example:     "  supctl images list\n  supctl images list -A -o json",
		Args:        noArgs,
		Annotations: map[string]string{outputs: "json yaml"},
	}
	cmd.Flags().BoolVarP(&all, "all-namespaces", "A", false, "list the images of all namespaces")
	cmd.RunE = a.doWithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		namespace := a.namespace
		if all {
			namespace = ""
		}
		list, err := c.Images(cmd.Context(), namespace)
		switch {
		case err != nil:
			return err
		case a.isData():
			return a.writeValue(spec.List[client.Image]{APIVersion: spec.APIVersion, Kind: "List", Items: list})
		case len(list) == 0:
			a.notef("No images found.")
			return nil
		}
		a.printf("%s", imageGrid(list, all))
		return nil
	})
	return cmd
}

func imageGrid(list []client.Image, withNamespace bool) grid {
	first := 1
	if withNamespace {
		first = 0
	}
	g := grid{head: []string{"NAMESPACE", "IMAGE", "DIGEST", "SIZE", "SOURCE", "NODES", "SETS"}[first:]}
	for _, image := range list {
		source := "registry"
		if image.Loaded {
			source = "loaded"
		}
		g.rows = append(g.rows, []string{
			image.Namespace, shortImageName(image.Name), shortDigest(image.Digest), human.Bytes(image.Size), source,
			dash(strings.Join(image.Nodes, ",")), dash(strings.Join(image.Sets, ",")),
		}[first:])
	}
	return g
}

func shortImageName(name string) string {
	return strings.TrimPrefix(strings.TrimPrefix(name, "docker.io/library/"), "docker.io/")
}

func shortDigest(digest string) string { return fmt.Sprintf("%.19s", digest) }

func (a *app) imagesUpdateCommand() *cobra.Command {
	var dryRun bool
	w := waitFlags{timeout: rolloutTimeout}
	cmd := &cobra.Command{
		Use:   "update SET",
		Short: "Resolve a set's image tags again, and roll out any change",
		Long: `Resolve the image names of a set again. A set stays pinned to the digests that its tags had when
it was applied. If a tag now has another digest, the set gets a new revision. Nodes download the
new image before any member stops.

Exit status: 0 success, 1 stalled or rolled back (with --wait), 2 an image cannot be resolved,
3 not found, 4 refused, 5 no leader, 6 timed out.`,
		Example:     "  supctl images update db --dry-run\n  supctl images update db --wait",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{writes: "yes", versioned: "yes"},
	}
	a.confirmFlag(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the new digests without changing anything")
	w.add(cmd, "the rollout has finished")
	cmd.RunE = a.doWithWait(&w, func(cmd *cobra.Command, args []string) error {
		if dryRun && w.wait {
			return usagef("--dry-run cannot be combined with --wait")
		}
		return a.onNamed(setKind, args[0], func(c *client.Client, name string) error {
			return a.updateImages(cmd.Context(), c, name, dryRun, w)
		})
	})
	return cmd
}

func (a *app) updateImages(ctx context.Context, c *client.Client, name string, dryRun bool, w waitFlags) error {
	set, res, err := c.UpdateImages(ctx, a.namespace, name, a.dryRunOptions(dryRun))
	if err != nil {
		return err
	}
	a.warnings(res)

	var lines []string
	for _, use := range set.Spec.Images() {
		lines = xslices.AppendNew(lines, use.Image+" is "+use.ImageDigest+"\n")
	}
	suffix := ""
	if dryRun {
		suffix = " (dry run)"
	}
	a.printf("%sstatefulset/%s %s%s\n", strings.Join(lines, ""), name, res.Result, suffix)

	if !w.wait {
		return nil
	}
	return a.followApplied(ctx, c, []applied{{set: set, result: res}}, w.timeout)
}
