package unit

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"supd/supervisor/spec"
)

const (
	// defaultTimeout is systemd's limit for a start or a stop.
	defaultTimeout = 90 * time.Second
	// endlessTimeout stands for infinity, because every wait of supd has a deadline.
	endlessTimeout = 24 * time.Hour
)

// checkType refuses the services that cannot work as a member.
func (c *conversion) checkType() {
	switch d := c.last("Type"); d.value {
	case "", "simple", "exec", "idle", "notify", "notify-reload":
	case "dbus":
		c.warn(d, "supd does not wait for the name on the bus. Add a readiness probe")
	case "forking":
		if !c.isInitScript() {
			c.refuse(d, "a member's program must stay in the foreground. Set Type=simple in a drop-in, and give ExecStart the program's option for that")
		}
	case "oneshot":
		c.refuse(d, "a member's program must keep running. Convert the unit that runs the server, or add this command to a set as an init step")
	default:
		c.refuse(d, "the type is unknown. Use simple, exec or notify")
	}

	if len(c.list("ExecStart")) == 0 {
		c.refuse(c.whole, "the unit has no ExecStart in a [Service] section. Convert the service that runs the program")
	}
	for _, row := range refused {
		for key := range strings.FieldsSeq(row.keys) {
			if d := c.last(key); d.value != "" && !changesNothing(d) {
				c.refuse(d, "%s", row.note)
			}
		}
	}
}

func (c *conversion) timeout(key string) time.Duration {
	limit, found := parsed(c, key, ParseDuration)
	switch {
	case !found:
		return defaultTimeout
	case limit == 0:
		c.warn(c.last(key), "supd needs a time limit, so it waits for %s", spec.Duration(endlessTimeout))
		return endlessTimeout
	}
	return limit
}

// startTimeout returns the limit for an init step or a hook.
func (c *conversion) startTimeout() *spec.Duration {
	return new(spec.Duration(c.timeout("TimeoutStartSec")))
}

// supervision translates how the process is watched, stopped and restarted.
func (c *conversion) supervision(p *spec.Process) {
	if limit := c.timeout("TimeoutStartSec"); strings.HasPrefix(c.last("Type").value, "notify") {
		seconds := int((limit + time.Second - 1) / time.Second)
		p.Startup = &spec.Probe{Notify: true, Period: new(spec.Duration(time.Second)), FailureThreshold: seconds}
	}
	if period, _ := parsed(c, "WatchdogSec", ParseDuration); period > 0 {
		p.Liveness = &spec.Probe{Notify: true, Period: new(spec.Duration(period)), FailureThreshold: 1}
	}

	p.Stop.Signal, _ = parsed(c, "KillSignal", parseSignal)
	p.Stop.Timeout = new(spec.Duration(c.timeout("TimeoutStopSec")))
	switch d := c.last("KillMode"); d.value {
	case "mixed":
		p.SignalMainOnly = true
	case "process", "none":
		p.SignalMainOnly = true
		c.warn(d, "no process outlives a member. Those that the main process leaves behind get the stop signal, and are killed after stop.timeout")
	}

	p.Restart = c.restartPolicy()
}

// finalKill translates SendSIGKILL. A unit turns it off because a kill would damage the data of a server that is still
// saving, and systemd then lets the server run beyond TimeoutStopSec. supd always kills at its limit, so it waits as for infinity.
func (c *conversion) finalKill(stop *spec.Stop) {
	kills, found := parsed(c, "SendSIGKILL", parseBool)
	if found && !kills && !c.IgnoreSendSIGKILL {
		stop.Timeout = new(max(*stop.Timeout, spec.Duration(endlessTimeout)))
	}
}

func (c *conversion) restartPolicy() (policy spec.Restart) {
	first, _ := parsed(c, "RestartSec", ParseDuration)
	if longest, _ := parsed(c, "RestartMaxDelaySec", ParseDuration); first > 0 {
		policy.Backoff = spec.Backoff{First: new(spec.Duration(first)), Max: new(spec.Duration(max(first, longest)))}
	} else if longest > 0 {
		policy.Backoff.Max = new(spec.Duration(max(time.Second, longest)))
	}
	policy.NeverOn = c.exitStatuses("RestartPreventExitStatus")
	return policy
}

func (c *conversion) exitStatuses(key string) (statuses []int) {
	for _, d := range c.words(key) {
		if status, isValid := lastValid(c, []directive{d}, between(0, 255)); isValid {
			statuses = append(statuses, status)
		}
	}
	return statuses
}

func (c *conversion) initSteps(p spec.Process) {
	for i, cmd := range c.commands("ExecStartPre") {
		step := spec.InitStep{Name: numbered("pre", i), Timeout: c.startTimeout(), Limits: p.Limits}
		step.Exec, step.Privileges = c.settingsFor(cmd, p)
		step.Command = c.argv(cmd)
		if cmd.isUnconfined && p.Limits != nil { // systemd skips the per-process limits too
			step.Limits = new(*p.Limits)
			step.Limits.Nofile, step.Limits.Rlimits = 0, nil
		}
		if cmd.keepsRoot && !c.user.isRoot { // the step would create the service's directories for root
			step.Mounts = slices.DeleteFunc(slices.Clone(step.Mounts), func(m spec.Mount) bool { return m.HostPathType == spec.HostDirectoryOrCreate })
		}
		c.Set.Spec.Init = append(c.Set.Spec.Init, step)
	}
}

// mainCommand translates ExecStart. The wrapper is a command that executes its arguments.
func (c *conversion) mainCommand(p *spec.Process, wrapper []string) {
	if ignores, found := parsed(c, "IgnoreSIGPIPE", parseBool); found && !ignores {
		wrapper = append(wrapper, "/usr/bin/env", "--default-signal=PIPE")
	}

	for i, cmd := range c.commands("ExecStart") {
		if i > 0 {
			c.refuse(cmd.at, "a service can have only one command. To replace the earlier one, put an empty ExecStart= before this line")
		}
		if cmd.keepsRoot && !c.user.isRoot {
			c.warn(cmd.at, "the prefix runs the program as root instead of %s, and root owns its scratch directories", c.user.name)
			for i := range c.Set.Spec.Volumes {
				c.Set.Spec.Volumes[i].Owner = cmp.Or(c.Set.Spec.Volumes[i].Owner, p.User)
			}
			if hasCommandHook(p) {
				c.refuse(cmd.at, "the unit's other commands would run as root too. Remove the prefix, or remove ExecStartPost, ExecReload and ExecStop")
			}
		}

		cmd.mayFail = false // the process is restarted after any exit
		cmd.words = slices.Concat(wrapper, cmd.words)
		p.Exec, p.Privileges = c.settingsFor(cmd, *p)
		p.Command = c.argv(cmd)
	}
}

func hasCommandHook(p *spec.Process) bool {
	return slices.ContainsFunc(spec.HookNames(), func(name string) bool { return len(p.Hooks[name].Command) > 0 })
}

// settingsFor returns the settings of the process, without those that the prefixes of a command lift.
func (c *conversion) settingsFor(cmd command, p spec.Process) (spec.Exec, spec.Privileges) {
	if cmd.keepsRoot {
		if group := cmp.Or(p.Group, c.user.gid); group != "" && !c.user.isRoot { // root keeps access to the service's files
			p.SupplementaryGroups = append([]string{cmp.Or(c.Host.entry("/etc/group", group)[0], group)}, p.SupplementaryGroups...)
		}
		p.User, p.Group = "", ""
		p.Capabilities = c.rootCapabilities()
	}
	if cmd.isUnconfined {
		p.Privileges = spec.Privileges{}
	}
	return p.Exec, p.Privileges
}

func (c *conversion) hooks(p *spec.Process) {
	hooks := spec.Hooks{}
	if post := c.hookedPostCommands(); len(post) > 0 {
		hooks[spec.HookPostStart] = spec.Hook{Command: c.hookCommand(post), Timeout: c.startTimeout()}
	}

	reload := c.commands("ExecReload")
	if signal, isSignal := signalOf(reload); isSignal {
		hooks[spec.HookOnReload] = spec.Hook{Signal: signal}
	} else if len(reload) > 0 {
		hooks[spec.HookOnReload] = spec.Hook{Command: c.hookCommand(reload)}
	}
	if d := c.last("Type"); d.value == "notify-reload" && len(reload) > 0 {
		c.warn(d, "a reload runs only ExecReload, and sends no signal of its own")
	} else if d.value == "notify-reload" {
		signal, _ := parsed(c, "ReloadSignal", parseSignal)
		hooks[spec.HookOnReload] = spec.Hook{Signal: cmp.Or(signal, "SIGHUP")}
	}

	// systemd follows ExecStop with KillSignal, so only a signal that ends all processes can replace both.
	stop := c.commands("ExecStop")
	signal, isSignal := signalOf(stop)
	if endsAll := signal == "SIGTERM" || (signal == "SIGINT" && p.SignalMainOnly); endsAll && p.Stop.Signal == "" {
		p.Stop.Signal = signal
	} else if len(stop) > 0 {
		hooks[spec.HookPreStop] = spec.Hook{Command: c.hookCommand(stop), Timeout: p.Stop.Timeout}
		p.Stop.Timeout = new(2 * min(*p.Stop.Timeout, math.MaxInt64/2)) // systemd grants the whole time again after the hook
	}
	if len(stop) > 0 && !isSignal {
		c.warn(stop[len(stop)-1].at, "the hook ends when the process exits. Move any work after that to an init step")
	}

	if len(hooks) > 0 {
		p.Hooks = hooks
	}
}

// hookedPostCommands returns the commands of ExecStartPost that need no more privileges than the process has.
func (c *conversion) hookedPostCommands() (hooked []command) {
	for _, cmd := range c.commands("ExecStartPost") {
		switch {
		case !cmd.keepsRoot:
			hooked = append(hooked, cmd)
		case c.HookPrivilegedCommands:
			cmd.mayFail = cmd.mayFail || c.losesPrivileges(cmd)
			hooked = append(hooked, cmd)
		default:
			c.warn(cmd.at, "a hook has only the privileges of its process, so this command stays in the unit. "+
				"It runs only on a host where supd import has taken the unit over, and its failure is ignored")
		}
	}
	return hooked
}

func (c *conversion) losesPrivileges(cmd command) bool {
	return cmd.isUnconfined || (cmd.keepsRoot && !c.user.isRoot)
}

func (c *conversion) hookCommand(commands []command) []string {
	for _, cmd := range commands {
		if c.losesPrivileges(cmd) {
			c.warn(cmd.at, "a hook has only the privileges of its process. Check that the command works that way")
		}
	}
	return c.argv(commands...)
}
