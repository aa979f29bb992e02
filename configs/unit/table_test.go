package unit

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/test/manualtest"
)

// translated describes the directives that the conversion takes.
var translated = []row{
	{"Type", "`notify` and `notify-reload` get a `startup` probe. `oneshot` is refused, and so is `forking` except for an init script"},
	{"SourcePath", "marks a unit that systemd has generated from an init script. A shell runs the script, and exits after the last process that it has started"},
	{"ExecStart", "`command`, with systemd's quoting, prefixes, variables and specifiers"},
	{"ExecStartPre PermissionsStartOnly", "init steps"},
	{"ExecStartPost", "the hook `postStart`. A command with the prefix `+` or `!`, or under `PermissionsStartOnly`, stays in the imported unit"},
	{"ExecReload ReloadSignal", "the hook `onReload`, which `supctl reload` runs"},
	{"ExecStop KillSignal", "the hook `preStop`, and `stop.signal`"},
	{"KillMode", "`signalMainOnly`, unless it is `control-group`. Leftover processes get the stop signal too, so `process` and `none` get a warning"},
	{"IgnoreSIGPIPE", "if it is off, `env` restores the signal for the main command"},
	{"TimeoutStartSec TimeoutStopSec", "the limits of the startup probe, init steps and `postStart`, and `stop.timeout`. Infinity becomes 24 hours"},
	{"SendSIGKILL", "if it is off, `stop.timeout` is at least 24 hours"},
	{"WatchdogSec", "a `liveness` probe"},
	{"RestartSec RestartMaxDelaySec RestartPreventExitStatus", "`restart`"},
	{"Environment EnvironmentFile UnsetEnvironment PIDFile", "`env`. Each member reads the environment files of its own host"},
	{"User Group SupplementaryGroups UMask WorkingDirectory", "`user`, `group`, `supplementaryGroups`, `umask` and `workingDir`"},
	{"DynamicUser", "the existing user of that name, or else a fixed unprivileged ID, with a read-only root and a private `/tmp`"},
	{"StateDirectory StateDirectoryMode", "a volume at the same path. A link to it, as in `StateDirectory=NAME:LINK`, must exist"},
	{"RuntimeDirectory RuntimeDirectoryMode", "on a node, the host's directory, which an init step empties. Elsewhere, a scratch directory at the same path"},
	{"CacheDirectory LogsDirectory BindPaths BindReadOnlyPaths ReadWritePaths", "mounts with a `hostPath`. A required source of a bind mount must exist"},
	{"ConfigurationDirectory", "only its variable"},
	{"ProtectSystem ProtectHome ProtectKernelTunables ProtectControlGroups ReadOnlyPaths", "`readOnlyPaths`"},
	{"PrivateTmp NoNewPrivileges", "`privateTmp` and `noNewPrivileges`"},
	{"CapabilityBoundingSet AmbientCapabilities", "`capabilities`: the bounding set for root, and the ambient ones for other users"},
	{"SystemCallFilter", "[supd's own filter](../concepts/isolation.md#filter-system-calls), with a warning"},
	{"MemoryMax CPUQuota TasksMax IOWeight Nice OOMScoreAdjust", "`limits`. Percentages of the host's memory or tasks get a warning instead"},
	{
		"LimitAS LimitCORE LimitCPU LimitDATA LimitFSIZE LimitLOCKS LimitMEMLOCK LimitMSGQUEUE LimitNICE LimitNOFILE LimitNPROC LimitRSS " +
			"LimitRTPRIO LimitRTTIME LimitSIGPENDING LimitSTACK",
		"`limits`, up to what the host grants. `prlimit` gives the main command a lower soft limit",
	},
}

func TestTableListsWhatTheConversionTakes(t *testing.T) {
	c := newConversion("/a.service", Options{Volumes: []string{NoVolume}, Host: Host{Root: t.TempDir()}})
	c.load(File{Path: "/a.service", Text: "[Service]\nType=notify-reload\nExecStart=/a"}, nil)
	c.translate()

	listed := []string{"DefaultEnvironment"} // the manual lists it with the defaults
	for _, row := range translated {
		listed = append(listed, strings.Fields(row.keys)...)
	}
	slices.Sort(listed)
	if taken := slices.Sorted(maps.Keys(c.taken)); !slices.Equal(listed, taken) {
		t.Errorf("the table lists %v, but the conversion takes %v", listed, taken)
	}
}

func TestManualListsTheDirectives(t *testing.T) {
	table := "| Directive | Outcome | Details |\n|---|---|---|\n"
	add := func(outcome string, rows ...row) {
		for _, row := range rows {
			table += fmt.Sprintf("| `%s` | %s | %s |\n", strings.Join(strings.Fields(row.keys), "`, `"), outcome, row.note)
		}
	}

	add("translated", translated...)
	for _, key := range slices.Sorted(maps.Keys(aliases)) {
		add("translated", row{key, "as `" + strings.Join(aliases[key], "` and `") + "`"})
	}
	add("warning", advice...)
	add("refused", refused...)
	add("not needed", row{strings.Join(builtIn, " "), "supd has an equivalent"})
	add("not needed", row{strings.Join(irrelevant, " "), "they do not affect the process, and neither do dependencies on targets"})
	manualtest.Printed(t, *update, "../docs/reference/units.md", "directives", table)
}
