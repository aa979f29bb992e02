package main

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"supd/configs/definition"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

func (a *app) imagesCommand() *cobra.Command {
	var name string
	cmd := &cobra.Command{
		Use:   "images [IMAGE]",
		Short: "List the built-in Programs, and manage pulled and loaded images",
		Long: `List the images that have a built-in Program, and the packages that each one needs on the
nodes. You can use these images without writing a Program. The last two columns list the
additional packages for a set with failover, and for a set with an archive or a restore.

With IMAGE, print the built-in Program so that you can customize and apply it. A Program in a
namespace takes precedence over the built-in one. Neither form needs a cluster.

The subcommands manage the real images that sets with images = Pull run.

Exit status: 0 success, 2 the image has no built-in Program.`,
		Example:     "  supctl images\n  supctl images postgres --name postgis/postgis",
		Args:        cobra.MaximumNArgs(1),
		Annotations: map[string]string{outputs: "json yaml"},
	}
	cmd.Flags().StringVar(&name, "name", "", "name for the printed Program. The name must match the image that your sets use (default IMAGE)")
	cmd.AddCommand(a.imagesListCommand(), a.imagesUpdateCommand(), a.imagesLoadCommand(), a.imagesDeleteCommand())
	cmd.RunE = a.do(func(_ *cobra.Command, args []string) error {
		switch {
		case len(args) == 1:
			return a.printBuiltIn(args[0], cmp.Or(name, args[0]))
		case name != "":
			return usagef("--name requires an image: supctl images IMAGE --name %s", name)
		case a.isData():
			return a.writeValue(spec.List[*builtin.BuiltIn]{APIVersion: spec.APIVersion, Kind: "List", Items: builtin.All()})
		}
		g := grid{head: []string{"IMAGE", "PACKAGES", "USER", "DATA", "FOR FAILOVER", "FOR ARCHIVES"}}
		for _, b := range builtin.All() {
			g.rows = append(g.rows, []string{
				strings.Join(b.Images, ","), b.Packages, b.User, cmp.Or(b.Data, "-"), cmp.Or(b.FailoverPackages, "-"), cmp.Or(b.ArchivePackages, "-"),
			})
		}
		a.printf("%s", g)
		return nil
	})
	return cmd
}

func (a *app) printBuiltIn(image, name string) error {
	b := builtin.For(image)
	if b == nil {
		return usagef("image %s has no built-in Program. To list the images that have one, run: supctl images", image)
	}
	if err := spec.CheckProgramName(name); err != nil {
		return usagef("%v", err)
	}
	p := &spec.Program{
		APIVersion: spec.APIVersion,
		Kind:       spec.KindProgram,
		Metadata:   spec.Meta{Name: name},
		Spec:       *b.SpecFor(image, &spec.StatefulSetSpec{}, nil),
	}
	if a.output == "json" {
		return a.writeValue(p)
	}
	text, err := definition.EncodeYAML(p)
	if err != nil {
		return err
	}
	a.printData(string(text))
	return nil
}

// misplacedPrograms warns about each image whose Program the files define only outside the set's namespace.
func misplacedPrograms(defs []definition.Definition) (diags []definition.Diagnostic) {
	namespaces := map[string][]string{}
	for _, d := range defs {
		if p, ok := d.Object.(*spec.Program); ok {
			namespaces[p.Metadata.Name] = append(namespaces[p.Metadata.Name], p.Metadata.Namespace)
		}
	}

	for i := range defs {
		set, ok := defs[i].Object.(*spec.StatefulSet)
		if !ok {
			continue
		}
		for _, use := range set.Spec.Images() {
			var in []string
			for _, name := range spec.ProgramNames(use.Image) {
				in = append(in, namespaces[name]...)
			}
			if len(in) > 0 && !slices.Contains(in, set.Metadata.Namespace) {
				diags = append(diags, defs[i].Diagnose(spec.ProgramElsewhere(use, in[0], set.Metadata.Namespace)))
			}
		}
	}
	return diags
}
