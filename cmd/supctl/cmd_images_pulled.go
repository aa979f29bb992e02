package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"supd/configs/definition"
	"supd/supervisor/client"
	"supd/supervisor/core/human"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
)

// setImageMode gives a set the mode of --images, and reports a definition that names the other one.
func (a *app) setImageMode(d *definition.Definition, mode string) *definition.Diagnostic {
	set, ok := d.Object.(*spec.StatefulSet)
	if !ok || mode == "" {
		return nil
	}
	if named := namedImageMode(set); named != "" && named != mode {
		return new(d.Diagnose(spec.Problem{Path: "spec.images", Message: fmt.Sprintf("the definition has images = %s, but --images specifies %s", named, a.imageMode)}))
	}
	set.Spec.ImageMode = mode
	return nil
}

func namedImageMode(set *spec.StatefulSet) string {
	return cmp.Or(set.Spec.ImageMode, set.Metadata.Annotations[spec.AnnotationImages])
}

// parseImageMode returns the mode that a word names, or "" for no word.
func parseImageMode(word string) (string, error) {
	mode, ok := spec.ParseImageMode(word)
	if !ok && word != "" {
		return "", usagef("invalid image mode %q: expected pull or host", word)
	}
	return mode, nil
}

// fitImages prepares sets for a daemon that is too old to run images. Such a daemon accepts a manifest with imagePullSecrets
// only without them, and would ignore the annotation that asks for Pull.
func (a *app) fitImages(ctx context.Context, c *client.Client, defs []definition.Definition) error {
	var sets []*spec.StatefulSet
	for _, d := range defs {
		if set, ok := d.Object.(*spec.StatefulSet); ok && (namedImageMode(set) != "" || len(set.Spec.ImagePullSecrets) > 0) {
			sets = append(sets, set)
		}
	}
	if len(sets) == 0 {
		return nil
	}
	if _, err := c.Images(ctx, sets[0].Metadata.Namespace); spec.CodeOf(err) != spec.CodeNotFound {
		return nil // the next request reports any other error
	}

	for _, set := range sets {
		if namedImageMode(set) == spec.ImagesPull {
			e := spec.Errorf(spec.CodeRefused, "statefulset %s cannot use images = Pull, because this version of supd cannot run images. Upgrade all nodes first", set.Metadata.Name)
			e.Reason = spec.ReasonNodeTooOld
			return e
		}
		set.Spec.ImageMode, set.Spec.ImagePullSecrets = "", nil
	}
	return nil
}

// withPull adds the progress of the slowest pull to a verdict.
func (v verdict) withPull(pulls []spec.ImagePull) verdict {
	if len(pulls) == 0 {
		return v
	}
	share := func(p spec.ImagePull) float64 {
		done := float64(p.Done) / float64(max(p.Total, 1))
		if p.Unpacking {
			done++
		}
		return done
	}
	slowest := slices.MinFunc(pulls, func(x, y spec.ImagePull) int { return cmp.Compare(share(x), share(y)) })

	verb := "downloading"
	if slowest.Unpacking {
		verb = "unpacking"
	}
	v.transfer = &spec.Transfer{DoneBytes: slowest.Done, TotalBytes: slowest.Total}
	v.detail = fmt.Sprintf("%s %s on %s: %s", verb, slowest.Image, slowest.Node, transferWord(*v.transfer))
	return v
}

// pulledImages describes the digests of a set's images, and the pulls in progress.
func (d *describer) pulledImages(s *spec.StatefulSet) {
	var shown []string
	for _, use := range s.Spec.Images() {
		if use.Runtime() == spec.PulledImage && !slices.Contains(shown, use.Image) {
			shown = append(shown, use.Image)
			d.field("Image", "%s (pulled, %s)", use.Image, use.ImageDigest)
		}
	}
	for _, pull := range s.Status.Pulls {
		d.field("Pull", "%s", verdict{}.withPull([]spec.ImagePull{pull}).detail)
	}
}

func (a *app) clusterImagesCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "images [pull | host]",
		Short: "Show or set how new sets run their images",
		Long: `Show or set the image mode of new sets. With pull, nodes download each image from its registry,
and the process runs inside the image. With host, a Program runs the node's own software instead.

Existing sets keep their mode. A definition or the flag --images overrides the default, and a set
that uses one of its namespace's own Programs gets host.

Exit status: 0 success, 2 usage error, 4 a node is too old, 5 no leader.`,
		Example:     "  supctl cluster images\n  supctl cluster images pull",
		Args:        cobra.MaximumNArgs(1),
		Annotations: map[string]string{writes: "yes"},
		RunE: a.doWithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			if len(args) == 0 {
				st, err := c.Cluster(cmd.Context())
				if err == nil {
					a.printf("%s\n", cmp.Or(st.Images, spec.ImagesHost))
				}
				return err
			}

			mode, err := parseImageMode(args[0])
			if err != nil {
				return err
			}
			res, err := c.SetImageMode(cmd.Context(), mode, a.writeOptions())
			if err == nil {
				a.printf("image mode %s\n", byResult(res, "set: new statefulsets will get images = "+mode, client.Unchanged))
			}
			return err
		}),
	}
}

func (a *app) imagesListCommand() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"},
		Short: "List the pulled and loaded images",
		Long: `List the images that sets with images = Pull use, and those that were loaded from archives. SIZE
is the size of the download. NODES have the image now.

Exit status: 0 success, 5 daemon unreachable.`,
		Example:     "  supctl images list\n  supctl images list -A -o json",
		Args:        cobra.NoArgs,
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

func (a *app) imagesLoadCommand() *cobra.Command {
	var name string
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "load FILE",
		Short: "Store the images of an OCI archive in the cluster",
		Long: `Store the images of an OCI archive in the namespace, so that sets can use them without a
registry. To read the archive from standard input, specify - as FILE. The archive can come from
docker save (version 25 or later), podman save --format oci-archive or skopeo copy.

The command returns when two nodes have the images. A loaded name takes precedence over a
registry. Loading a name again changes no set until you run supctl images update.

Exit status: 0 success, 2 invalid archive, 4 refused, 5 no leader, 6 timed out.`,
		Example:     "  supctl images load app.tar\n  docker save app:1.4 | supctl images load -\n  supctl images load app.tar --name app:1.4",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{writes: "yes"},
	}
	cmd.Flags().StringVar(&name, "name", "", "name for the image, as `NAME:TAG` (default: the name in the archive)")
	cmd.Flags().DurationVar(&timeout, "timeout", defaultTimeout, "maximum time to wait for the second node after the upload")
	cmd.RunE = a.doWithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		loaded, err := a.uploadImages(cmd.Context(), c, args[0], name)
		if err != nil {
			return err
		}
		for _, image := range loaded {
			a.printf("image/%s loaded with digest %s\n", shortImageName(image.Name), image.Digest)
		}
		return a.awaitImageCopies(cmd.Context(), c, loaded, timeout)
	})
	return cmd
}

func (a *app) uploadImages(ctx context.Context, c *client.Client, file, name string) ([]client.Image, error) {
	archive, size := a.stdin, int64(0)
	if file != "-" {
		opened, err := os.Open(file)
		if err != nil {
			return nil, usagef("cannot read the archive: %v", err)
		}
		defer opened.Close()
		if info, err := opened.Stat(); err != nil || info.IsDir() {
			return nil, usagef("%s is not an archive. To load an OCI layout directory, run: tar -C %[1]s -c . | supctl images load -", file)
		}
		archive, size = opened, treeSize(file)
	}
	if _, err := c.Images(ctx, a.namespace); err != nil { // an unreachable or old daemon is reported before the upload
		return nil, err
	}

	meter := a.copyMeter(file, size)
	defer meter.shown.end()
	return c.LoadImages(ctx, a.namespace, io.TeeReader(archive, meter), name, a.writeOptions())
}

// awaitImageCopies waits until each image is on two nodes, or on the only node that is ready.
func (a *app) awaitImageCopies(ctx context.Context, c *client.Client, loaded []client.Image, timeout time.Duration) error {
	st, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	wanted := min(2, xslices.Count(st.Nodes, func(n spec.Node) bool { return n.Status.State == spec.NodeReady }))
	lacksCopies := func(image client.Image) bool {
		isNew := slices.ContainsFunc(loaded, func(l client.Image) bool { return l.Digest == image.Digest })
		return isNew && len(image.Nodes) < wanted
	}

	for try, until := 1, a.now().Add(timeout); ; try++ {
		list, err := c.Images(ctx, a.namespace)
		if err != nil || !slices.ContainsFunc(list, lacksCopies) {
			return err
		}
		if a.now().After(until) || !retry.Pause(ctx, retry.Backoff(try, 50*time.Millisecond, time.Second)) {
			return spec.Errorf(spec.CodeTimeout, "the image is loaded, but is not on %s yet. supd keeps trying. "+
				"To see which nodes have it, run: supctl images list", human.Count(wanted, "node"))
		}
	}
}

func (a *app) imagesDeleteCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "delete IMAGE",
		Short: "Delete a loaded image that no set uses",
		Long: `Delete an image that was loaded from an archive. This is refused while a set uses the image.
Nodes keep its data for as long as a stored revision needs it. Images from a registry are
deleted automatically.

Exit status: 0 success, 3 not found, 4 in use, 5 no leader.`,
		Example:     "  supctl images delete app:1.4",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{writes: "yes"},
		RunE: a.doWithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			_, err := c.DeleteImage(cmd.Context(), a.namespace, args[0], a.writeOptions())
			if err == nil {
				a.printf("image/%s deleted\n", args[0])
			}
			return err
		}),
	}
}
