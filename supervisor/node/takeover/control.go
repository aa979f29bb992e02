package takeover

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"supd/configs/unit"
	"supd/supervisor/node/unitproxy"
	"supd/supervisor/sys/systemctl"
)

// controlText makes the unit's main process a proxy for the member's server. The unit keeps its own restart policy
// and dependencies.
//
// The condition fails with a supd that lacks the command, so that the unit does nothing after a downgrade. The unit is only ordered
// after supd, so that supd's restarts do not stop the units that require it. The proxy enforces the timeouts of the set's definition.
// The prefix + lifts the unit's sandbox. The last group resets the settings that apply despite that prefix, and that could
// make a command fail or change the member's files.
const controlText = `# supd runs this service as member %[1]s. To return it to systemd, run: supd import --unit %[2]s --undo
[Unit]
After=supd.service supd-members.service supd-keeper.service
ConditionPathExists=
AssertPathExists=

[Service]
Type=notify
NotifyAccess=main
RemainAfterExit=no
RestartForceExitStatus=%[4]d
RestartPreventExitStatus=%[5]d
TimeoutSec=infinity
KillMode=control-group
KillSignal=SIGTERM
RestartKillSignal=SIGTERM
SendSIGHUP=no
ExecCondition=
ExecCondition=+:%[3]s check
ExecStartPre=
ExecStart=
ExecStart=+:%[3]s run
ExecStartPost=
ExecReload=
ExecStop=
ExecStopPost=
ExecStopPost=+:%[3]s finish
%[6]s
User=
Group=
SupplementaryGroups=
DynamicUser=no
PAMName=
WorkingDirectory=/
LoadCredential=
RuntimeDirectory=
StateDirectory=
CacheDirectory=
LogsDirectory=
ConfigurationDirectory=
BindPaths=
TemporaryFileSystem=
PrivateTmp=no
PIDFile=
WatchdogSec=0
MemoryMax=infinity
TasksMax=infinity
OOMScoreAdjust=-1000
StandardOutput=journal
StandardError=journal
`

// Programs are the paths that the commands of an imported unit need.
type Programs struct{ Supd, DataDir, Socket, KeeperDir string }

// Proxied returns the unit's side of the protocol with its member.
func (r *Record) Proxied(p Programs) unitproxy.Unit {
	return unitproxy.HostOf(p.Socket, p.DataDir).Unit(r.Namespace, r.Member())
}

// Control installs the drop-in that makes the unit's main process a proxy for the member, so that systemctl keeps controlling the server.
// The member keeps running. The unit's own server must not be running.
func (r *Record) Control(ctx context.Context, p Programs) error {
	listing, err := systemctl.Run(ctx, "cat", r.Service())
	if err != nil {
		return err
	}
	service := unit.ServiceOf(listing)

	// systemctl reload-or-restart must still restart a service that cannot reload.
	canReload, err := systemctl.Run(ctx, "show", "-P", "CanReload", r.Service())
	if err != nil {
		return err
	}

	// The agenda comes second, because the daemon closes the gate of a unit that has one.
	if err := reloadAfter(ctx, r.writeDropIns(r.controlDropIn(p, service, canReload == "yes"))); err != nil {
		return err
	}
	return r.Proxied(p).Register(ctx, r.Service(), service.Restart)
}

// controlDropIn returns the text of that drop-in. The proxy gets every path as a flag, so that a stop works without supd's configuration.
// The unit can reload only if it could before, and keeps its privileged ExecStartPost commands, which the member's user could not run.
func (r *Record) controlDropIn(p Programs, service unit.Service, canReload bool) string {
	serverType := unitproxy.Simple
	if service.Notifies {
		serverType = unitproxy.Notify
	} else if service.IsInitScript {
		serverType = unitproxy.Forking
	}
	proxy := commandLine(p.Supd, unitproxy.Command, "--unit", r.Service(), "--member", r.qualifiedMember(), "--type", string(serverType),
		"--socket", p.Socket, "--data-dir", p.DataDir, "--keeper-dir", p.KeeperDir)

	var optional string
	if canReload {
		optional += "ExecReload=+:" + proxy + " reload\n"
	}
	for _, command := range service.PrivilegedPosts {
		optional += "ExecStartPost=" + command + "\n"
	}
	if len(service.PrivilegedPosts) == 0 { // otherwise those commands may need the variables
		optional += "Environment=\nEnvironmentFile=\n"
	}
	return fmt.Sprintf(controlText, r.Member(), r.Unit, proxy, unitproxy.StatusRestart, unitproxy.StatusFinal, optional)
}

// ControlsMember reports whether systemd has loaded a drop-in that runs the member in place of the unit's own server.
func (r *Record) ControlsMember(ctx context.Context) (bool, error) {
	commands, err := systemctl.Run(ctx, "show", "-P", "ExecStart", r.Service())
	return runsSupd(commands), err
}

func runsSupd(commands string) bool {
	return strings.Contains(commands, " "+unitproxy.Command+" ") || strings.Contains(commands, " "+OneshotCommand+" ")
}

// ErrStartRefused means that systemd refuses to start a unit, as when one of its dependencies is masked.
var ErrStartRefused = errors.New("the unit cannot start")

// Activate starts the unit without waiting for the member. Only a unit that controls the member may start, because any
// other would run a second server.
func (r *Record) Activate(ctx context.Context) error {
	if controls, err := r.ControlsMember(ctx); !controls {
		return err
	}
	if _, err := systemctl.Run(ctx, "start", "--no-block", r.Service()); err != nil {
		return fmt.Errorf("systemctl stop %s would not stop member %s, because %w (%w). Correct its dependencies", r.Unit, r.Member(), ErrStartRefused, err)
	}
	return nil
}

// ErrOrderingCycle means that a unit cannot be ordered after supd.
var ErrOrderingCycle = errors.New("systemd would skip a unit at boot to break an ordering cycle")

// CheckOrder refuses a unit that systemd starts before supd, directly or through other units such as a network mount. The drop-in orders
// the unit after supd, which would close a cycle. systemd breaks a cycle by skipping one of its units at boot, possibly supd.
func (r *Record) CheckOrder(ctx context.Context) error {
	later, err := systemctl.Reachable(ctx, r.Service(), []string{"Before"}, func(string) (bool, error) { return true, nil })
	i := slices.IndexFunc(later, func(name string) bool {
		return slices.Contains([]string{"supd.service", "supd-members.service", "supd-keeper.service"}, name)
	})
	if i < 0 {
		return err
	}
	return fmt.Errorf("%s starts before %s, but an imported unit must start after it, so %w. "+
		"Remove that order. To find it, run: systemctl list-dependencies --before %[1]s", r.Service(), later[i], ErrOrderingCycle)
}

// checkInControl reports a member that can run although its unit is down. systemctl stop would then succeed without stopping the server,
// and a cold backup would copy live data. For an import of an earlier release, it requests the changeover instead.
func (r *Record) checkInControl(ctx context.Context, host unitproxy.Host) error {
	if r.Phase != Imported {
		return nil
	}
	if r.NeedsChangeover() {
		return r.requestChangeover(ctx)
	}

	gate := host.Unit(r.Namespace, r.Member()).Gate
	before, err := gate.Read()
	if err != nil || !r.hasDropInWith(unitproxy.Command) {
		return err
	}
	values, err := systemctl.Show(ctx, r.Service(), "ActiveState", "ExecStart")
	if err != nil {
		return err
	}

	if err := r.checkCommand(values["ExecStart"]); err != nil {
		return err
	}
	active := values["ActiveState"]
	if isDown := active == "inactive" || active == "failed"; before.Closed || !isDown {
		return nil
	}

	// A stop closes the gate before the unit becomes inactive, so a stop that has just finished shows in this second read.
	if state, err := gate.Read(); err != nil || state.Closed {
		return err
	}
	return fmt.Errorf("systemctl stop %s would not stop member %s, because the unit is %s. Run: systemctl start %[1]s", r.Unit, r.Member(), active)
}

// programOfCommand finds the program in a property such as ExecStart.
var programOfCommand = regexp.MustCompile(`^\{ path=(.*?) ; argv`)

// checkCommand reports a unit whose ExecStart would not run the proxy. If the program is gone, systemd takes the failed ExecCondition
// for a reason to skip the start, so systemctl start succeeds without a word.
func (r *Record) checkCommand(execStart string) error {
	program := programOfCommand.FindStringSubmatch(execStart)
	if program == nil { // a masked unit has no commands
		return nil
	}
	if !runsSupd(execStart) {
		return fmt.Errorf("a drop-in of %s sorts after %s and sets ExecStart, so the unit would run the server outside supd, as root. "+
			"Find it with systemctl cat, give it an earlier name, and run: systemctl daemon-reload", r.Service(), unit.ImportDropIn)
	}
	if _, err := os.Stat(program[1]); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s cannot start its server, because %s is missing. To use the installed supd, run: %s", r.Service(), program[1], r.AcceptCommand())
	}
	return nil
}

// hasDropInWith reports whether supd's drop-in exists, and contains some text. It reads the spare only if the first is missing, as systemd does.
func (r *Record) hasDropInWith(text string) bool {
	for _, path := range []string{r.BlockFile(), r.spareBlockFile()} {
		if content, err := os.ReadFile(path); err == nil {
			return strings.Contains(string(content), text)
		}
	}
	return false
}
