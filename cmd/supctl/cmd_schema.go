package main

import (
	"github.com/spf13/cobra"

	"supd/configs/definition"
)

func (a *app) schemaCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of YAML definitions",
		Long: `Print a JSON Schema of the definitions in native YAML and JSON (apiVersion: supd/v1). Editors use
it to complete, describe and check fields. The schema covers field names and types. For a complete
check, use supctl validate. This command does not need a cluster.`,
		Example: "  supctl schema > supd.schema.json",
		Args:    noArgs,
	}
	cmd.RunE = a.do(func(*cobra.Command, []string) error { return a.writeValue(definition.Schema()) })
	return cmd
}
