package builtin

import (
	"strings"
	"sync"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// ConfigureCommand makes a running server load the set's settings, access rules, logins and databases. The node adds it to
// the Program's scripts, as it does DataCommand, so that declaring those fields restarts nothing.
const ConfigureCommand = "program-configure"

// configureCommands holds the text of ConfigureCommand, by script file.
var configureCommands = sync.OnceValue(func() map[string]string {
	commands := map[string]string{}
	for _, b := range xslices.Filter(All(), (*BuiltIn).isDatabase) {
		parts := []string{"#!/bin/bash", source("common.sh"), source(b.script), `configure_server "$@"`}
		commands[b.script] = strings.Join(parts, "\n") + "\n"
	}
	return commands
})

// ConfigureScript returns the text of ConfigureCommand for a process, or "" if it does not run the unedited Program of a database.
func ConfigureScript(proc spec.Process) string {
	b := Of(proc.Exec)
	if guarded, _ := Guard(proc); b == nil || !guarded {
		return ""
	}
	return configureCommands()[b.script]
}
