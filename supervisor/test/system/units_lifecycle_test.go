package system

import (
	"cmp"
	"strings"
	"testing"

	"supd/supervisor/spec"
	"supd/supervisor/test/labtest"
)

const (
	plainServer  = "ExecStart=/usr/bin/server\n"
	behindScript = `ExecStart=/bin/bash -c "server; true"` + "\n"
	lockedServer = `ExecStart=/bin/sh -ec "mkdir /srv/out/lock; exec server"` + "\nExecStartPre=/bin/rm -rf /srv/out/lock\nRestart=always\n"
	initScript   = `Type=forking
Restart=always
ExecStart=start-stop-daemon --start --background --make-pidfile --pidfile /run/server.pid --startas /usr/bin/server
ExecStop=start-stop-daemon --stop --retry INT/30 --pidfile /run/server.pid
[Unit]
SourcePath=/etc/init.d/server`
)

// lifecycles are the cases of compareLifecycles. An action can use $MAIN and the function stop. A case has a value in supd only
// if the manual lists that difference. A case with a controller is skipped if this machine's cgroup v2 lacks it.
var lifecycles = []struct{ name, unit, action, systemd, supd, controller string }{
	{name: "stop", unit: plainServer, action: "stop", systemd: "start;saved on TERM;"},
	{name: "suspended", unit: plainServer, action: "kill -STOP $MAIN; stop", systemd: "start;saved on TERM;"},
	{name: "timeout", unit: plainServer + "KillSignal=SIGWINCH\nTimeoutStopSec=1", action: "stop; ! kill -0 $MAIN", systemd: "start;"},
	{name: "script", unit: behindScript + "KillSignal=SIGINT", action: "stop", systemd: "start;saved on INT;"},
	{name: "script-mixed", unit: behindScript + "KillSignal=SIGINT\nKillMode=mixed\nTimeoutStopSec=1", action: "stop", systemd: "start;"},
	{name: "script-interrupted", unit: behindScript + "ExecStop=/bin/kill -s INT $MAINPID", action: "stop", systemd: "start;saved on TERM;"},
	{name: "script-ended-by-hook", unit: behindScript + "ExecStop=/bin/kill -s HUP $MAINPID", action: "stop", systemd: "start;saved on TERM;"},
	{name: "script-crash", unit: behindScript + "Restart=always", action: "kill -9 $MAIN", systemd: "start;saved on TERM;start;"},
	{name: "hung-hook", unit: plainServer + "ExecStop=/bin/sleep 100\nTimeoutStopSec=2", action: "stop", systemd: "start;saved on TERM;"},
	{name: "crash", unit: lockedServer, action: "kill -9 $MAIN", systemd: "start;start;"},
	{name: "crash-without-supd", unit: lockedServer, action: "systemctl stop supd; kill -9 $MAIN", systemd: "start;start;"},
	{
		name: "crash-directories", action: "kill -9 $MAIN", systemd: "start;start;",
		unit: `ExecStart=/bin/sh -ec "mkdir /run/app/lock /tmp/lock; exec server"` + "\nUser=daemon\nRuntimeDirectory=app\nPrivateTmp=yes\nRestart=always",
	},
	{
		name: "crash-post", action: "kill -9 $MAIN", systemd: "start;start;",
		unit: `ExecStartPost=/bin/sh -c "printf 'start;' >>/srv/out/events"` + "\nExecStart=/bin/sleep 1000\nRestart=always",
	},
	{
		name: "post-follows-ready", systemd: "start;ready;post;",
		unit: `ExecStart=/bin/sh -c "printf 'start;' >>/srv/out/events; sleep 2; printf 'ready;' >>/srv/out/events; systemd-notify --ready; exec sleep 1000"` + "\n" +
			`ExecStartPost=/bin/sh -c "printf 'post;' >>/srv/out/events"` + "\nType=notify\nNotifyAccess=all",
	},
	{name: "no-restart", unit: plainServer, action: "kill $MAIN", systemd: "start;saved on TERM;", supd: "start;saved on TERM;start;"},
	{
		name: "watchdog", systemd: "start;saved on ABRT;", supd: "start;saved on TERM;start;",
		unit: `ExecStart=/bin/sh -c "systemd-notify WATCHDOG=1; exec server"` + "\nWatchdogSec=5\nNotifyAccess=all",
	},
	{
		name: "child-notifies", systemd: "start;saved on ABRT;", supd: "start;alive;",
		unit: `ExecStart=/bin/sh -c "for i in $(seq 99); do systemd-notify WATCHDOG=1; sleep 1; [ $i = 7 ] && printf 'alive;'; done >>/srv/out/events & exec server"` +
			"\nUser=daemon\nWatchdogSec=4",
	},
	{
		name: "directory-modes", systemd: "start 755 755;", supd: "start 755 700;",
		unit: `ExecStart=/bin/sh -c "exec server $(stat -c %%a /run/app /var/lib/app)"` + "\nUser=daemon\nRuntimeDirectory=app\nStateDirectory=app",
	},
	{
		name: "start-timeout", systemd: "start;saved on TERM;start;",
		unit: plainServer + `ExecStartPre=/bin/sh -c "test -s /srv/out/events || exec server"` + "\nTimeoutStartSec=3\nRestart=always",
	},
	{
		name: "keyring", systemd: "start 1;", supd: "start 0;", // the session keyrings that the user owns
		unit: `ExecStart=/bin/sh -c "exec server $(grep -c ' 54321 keyring *_ses' /proc/keys)"` + "\nUser=keyholder",
	},
	{
		name: "tasks", controller: "pids", systemd: "start limited;", supd: "start;",
		unit: `ExecStart=/bin/sh -c "exec server $(grep -qsv max /sys/fs/cgroup$(sed -n s/^0:://p /proc/self/cgroup)/pids.max && echo limited)"`,
	},
	{
		name: "child-out-of-memory", controller: "memory", action: "touch /srv/out/grow", systemd: "start;saved on TERM;", supd: "start;start;",
		unit: `ExecStart=/bin/sh -c "(until rm /srv/out/grow; do sleep 1; done; dd if=/dev/zero of=/dev/null bs=200M count=1) & exec server"` +
			"\nMemoryMax=64M\nMemorySwapMax=0",
	},
	{name: "init-script", unit: initScript, action: "stop", systemd: "start;saved on INT;"},
	{name: "init-script-crash", unit: initScript, action: "kill -9 $(cat /run/server.pid)", systemd: "start;start;"},
}

// compareLifecycles stops or crashes a server under systemd and under supd, and checks the events that it records.
func compareLifecycles(t *testing.T, lab *labtest.Lab) {
	t.Helper()
	for _, c := range lifecycles {
		t.Run(c.name, func(t *testing.T) {
			h := &manualHosts{t: t, lab: lab}
			if c.controller != "" && lab.Command(1, "grep", "-qw", c.controller, "/sys/fs/cgroup/cgroup.controllers").Run() != nil {
				t.Skip("NOT TESTED: cgroup v2 lacks the controller " + c.controller)
			}
			run := func(command string) { h.must(1, strings.ReplaceAll(command, "NAME", "life-"+c.name)) }
			play := func(start, await, mainPID, stop, want string) {
				run("install -m 666 /dev/null /srv/out/events && " + start)
				defer run(stop)
				defer h.until(1, "systemctl reset-failed && systemctl start supd && supctl get nodes")

				h.until(1, "grep -q start /srv/out/events")
				if c.action != "" {
					run(await)
					run("stop() { " + stop + "; }; MAIN=$(" + mainPID + `); test "$MAIN" -gt 1 || exit 1; ` + c.action)
				}
				h.until(1, "cat /srv/out/events && grep -qxF "+spec.ShellWord(want)+" /srv/out/events")
			}

			run("printf %s " + spec.ShellWord("[Service]\n"+c.unit) + " >/etc/systemd/system/NAME.service")
			play("systemctl start --no-block NAME", "systemctl start NAME", "systemctl show -P MainPID NAME", "systemctl stop NAME", c.systemd)

			run("systemctl cat NAME | supctl convert -f - --volume none -o hcl >set.hcl")
			play("supctl apply -f set.hcl", "supctl apply -f set.hcl --wait", "supctl get member NAME-0 -o 'jsonpath={.status.processes[0].pid}'",
				"supctl delete sts NAME --wait --ignore-not-found", cmp.Or(c.supd, c.systemd))
		})
	}
}
