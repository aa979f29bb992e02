package main

import (
	"fmt"
	"strings"

	"supd/configs/definition"
	"supd/configs/unit"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// convertUnit prints the set for a systemd unit and its drop-ins, and then names the command that imports it.
func (a *app) convertUnit(sources []definition.Source, o unit.Options) error {
	if !sources[0].IsUnit() {
		return usagef("cannot convert a systemd unit together with other definitions. Convert it separately")
	}
	if a.namespaceGiven || a.namespace != spec.DefaultNS {
		o.Namespace = a.namespace
	}
	files := xslices.Map(sources, func(s definition.Source) unit.File { return unit.File{Path: s.Name, Text: string(s.Data)} })
	result := unit.Convert(files[0], files[1:], o)

	var comments strings.Builder
	for _, f := range result.Findings {
		a.printDiagnostic(definition.Diagnostic{File: f.File, Line: f.Line, Column: 1, Message: f.Message, Warning: !f.Refuses})
		fmt.Fprintln(&comments, "#", safeSprintf("%s", strings.Join(strings.Fields(f.Message), " ")))
	}
	if result.Set == nil {
		return usagef("cannot convert the unit")
	}

	if a.output == "json" {
		result.Set.Spec.Replicas = new(1) // programs written for 0.6.0 may read this field
	} else {
		a.printData(comments.String())
	}
	if err := a.printConverted([]definition.Definition{{Object: result.Set}}); err != nil {
		return err
	}

	if result.IsImported {
		a.notef("The service is already imported. To see how this definition differs from its set's, run: supctl plan -f FILE")
		return nil
	}
	a.notef("Applying this definition would start an empty member beside the service. "+
		"To move the service in with its data, run as root: supd import --unit %s -f FILE", spec.ShellWord(result.Unit))
	return nil
}
