package main

import (
	"slices"

	"github.com/spf13/cobra"

	"supd/configs/definition"
	"supd/configs/unit"
)

func (a *app) convertCommand() *cobra.Command {
	var files []string
	var service unit.Options
	cmd := &cobra.Command{
		Use:   "convert -f FILE -o hcl|yaml|json",
		Short: "Convert definitions or a systemd service to HCL, native YAML or JSON",
		Long: `Read definitions in HCL, native YAML or Kubernetes YAML, and print them as HCL, native YAML
or JSON. The API accepts each JSON object as a request body. Variables and file() are replaced
by their values. This command does not need a cluster.

A systemd service becomes a set with one member. Run the command on the service's host, where it
also reads the unit's drop-ins and environment files. It warns about each directive that it does
not translate, and changes nothing. To move the service in, pass the result to supd import --unit.

Exit status: 0 success, 2 invalid definition or unsupported unit.`,
		Example: `  supctl convert -f statefulset.yaml -o hcl
  supctl convert -f web.hcl --var-file prod.vars -o hcl
  supctl convert -f /lib/systemd/system/etcd.service --volume /var/lib/etcd -o hcl`,
		Args:        noArgs,
		Annotations: map[string]string{outputs: "hcl yaml json"},
	}
	a.filesFlag(cmd, &files)
	cmd.Flags().StringArrayVar(&service.Volumes, "volume", nil, "`PATH` of a systemd service's data directory, or none (can be repeated)")
	cmd.Flags().StringVar(&service.Name, "name", "", "`NAME` of a systemd service's set, or a template's instance, such as redis-server@cache")
	cmd.RunE = a.do(func(_ *cobra.Command, _ []string) error {
		defer a.awaitInput()()
		if a.output == "" {
			return usagef("an output format is required: specify -o hcl, -o yaml or -o json")
		}
		sources, o, err := a.read(files)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(sources, definition.Source.IsUnit) {
			return a.convertUnit(sources, service)
		}
		if len(service.Volumes) > 0 || service.Name != "" {
			return usagef("--volume and --name apply only to a systemd unit, but the input is empty or does not begin with [Unit] or [Service]. Check that the unit exists and is not masked")
		}

		defs, diags := a.parse(sources, o)
		if err := a.reportDiagnostics(diags); err != nil {
			return err
		}
		if len(defs) == 0 {
			return usagef("no definitions to convert. Specify a file with -f FILE")
		}

		return a.printConverted(defs)
	})
	return cmd
}

func (a *app) printConverted(defs []definition.Definition) error {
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
}
