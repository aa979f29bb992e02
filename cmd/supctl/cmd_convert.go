package main

import (
	"github.com/spf13/cobra"

	"supd/configs/definition"
)

func (a *app) convertCommand() *cobra.Command {
	var files []string
	cmd := &cobra.Command{
		Use:   "convert -f FILE -o hcl|yaml|json",
		Short: "Convert definitions to HCL, native YAML or JSON",
		Long: `Read definitions in HCL, native YAML or Kubernetes YAML, and print them as HCL, native YAML
or JSON. The API accepts each JSON object as a request body. Variables and file() are replaced
by their values. This command does not need a cluster.

Exit status: 0 success, 2 invalid definition.`,
		Example:     "  supctl convert -f statefulset.yaml -o hcl\n  supctl convert -f web.hcl --var-file prod.vars -o hcl",
		Args:        cobra.NoArgs,
		Annotations: map[string]string{outputs: "hcl yaml json"},
	}
	a.filesFlag(cmd, &files)
	cmd.RunE = a.do(func(_ *cobra.Command, _ []string) error {
		defer a.awaitInput()()
		if a.output == "" {
			return usagef("an output format is required: specify -o hcl, -o yaml or -o json")
		}
		sources, o, err := a.read(files)
		if err != nil {
			return err
		}
		defs, diags := a.parse(sources, o)
		if err := a.reportDiagnostics(diags); err != nil {
			return err
		}
		if len(defs) == 0 {
			return usagef("no definitions to convert. Specify a file with -f FILE")
		}

		for i, d := range defs {
			if a.output == "json" {
				if err := a.writeValue(d.Object); err != nil {
					return err
				}
				continue
			}

			var text []byte
			var err error
			between := "---\n"
			if a.output == "hcl" {
				between = "\n"
				text, err = definition.EncodeHCL(d.Object)
			} else {
				text, err = definition.EncodeYAML(d.Object)
			}
			if err != nil {
				m, word := metaPtr(d.Object)
				return usagef("cannot convert %s/%s: %v", word, m.Name, err)
			}

			if i > 0 {
				a.printData(between)
			}
			a.printData(string(text))
		}
		return nil
	})
	return cmd
}
