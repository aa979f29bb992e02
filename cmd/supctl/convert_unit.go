package main

import (
	"fmt"
	"strings"

	"supd/configs/definition"
	"supd/configs/unit"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// convertUnit prints the set for a systemd unit and its drop-ins, and then the commands that put it into service.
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

	if a.output != "json" {
		a.printData(comments.String())
	}
	if err := a.printConverted([]definition.Definition{{Object: result.Set}}); err != nil {
		return err
	}

	a.noteCommands("The definition refers to secret values. Before you apply it, run:", result.Secrets)
	a.noteCommands("Before you apply the definition, stop the service and import any data that it has, as root:", result.Import)
	a.noteCommands("To return the service to systemd, run:", result.Undo)
	return nil
}

func (a *app) noteCommands(title string, commands []string) {
	if len(commands) > 0 {
		a.notef("\n%s", title)
	}
	for _, command := range commands {
		a.notef("  %s", command)
	}
}
