package takeover

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"supd/supervisor/sys/durable"
)

// ControlCommand is the command of supd that an imported unit runs in place of its server.
const ControlCommand = "control-member"

// NoteCommand is the command of supd that precedes and follows a stop without the daemon, to mark the member's volumes.
const NoteCommand = "note-shutdown"

// controlText makes the unit stand for its member. Whenever the member may be running, the unit must be active or activating,
// because systemd runs no command to stop any other unit:
//   - The start command never fails or times out. It cancels the start job instead.
//   - The stop is in ExecStopPost, which also follows an unfinished start.
//
// The condition fails with a supd that lacks these commands, so that the unit does nothing after a downgrade, as 0.7.0 expects.
// The unit is only ordered after supd, so that supd's restarts do not stop the units that require it.
// The prefix + lifts the unit's sandbox. The last group resets the settings that apply despite that prefix, and that could
// make a command fail or change the member's files.
const controlText = `# supd runs this service as member %[1]s. To return it to systemd, run: supd import --unit %[2]s --undo
[Unit]
After=supd.service supd-members.service supd-keeper.service
Wants=%[6]s %[7]s
ConditionPathExists=
ConditionPathExists=!%[8]s
AssertPathExists=
StartLimitIntervalSec=0

[Service]
Type=oneshot
RemainAfterExit=yes
Restart=no
RestartForceExitStatus=
ExitType=main
TimeoutSec=infinity
KillMode=control-group
KillSignal=SIGTERM
ExecCondition=
ExecCondition=+:%[3]s check
ExecStartPre=
ExecStart=
ExecStart=+:%[3]s start
ExecStartPost=
ExecReload=
%[4]sExecStop=
ExecStopPost=
%[5]s

User=
Group=
SupplementaryGroups=
DynamicUser=no
PAMName=
WorkingDirectory=/
Environment=
EnvironmentFile=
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
StandardOutput=journal
StandardError=journal
`

// stopperText is a unit that stops the member if the service is masked or its file is gone. systemd then forgets the service's
// drop-ins, but its stop still waits for this unit. Otherwise, the service stops the member, after its dependents.
const stopperText = `[Unit]
Description=Stop of supd's member if %[1]s is masked
DefaultDependencies=no
PartOf=%[1]s
After=%[1]s
StartLimitIntervalSec=0

[Service]
Type=oneshot
RemainAfterExit=yes
TimeoutSec=infinity
ExecStop=-:%[2]s %[3]s
ExecStop=-:%[2]s %[4]s
ExecStop=:%[2]s %[5]s
ExecStopPost=-:%[2]s %[4]s --exited
`

// unlessLoaded is a script that runs its arguments if the unit $0 is masked or missing.
const unlessLoaded = `case $(systemctl show -P LoadState "$0") in masked | not-found) exec "$@" ;; esac`

// stopper is the unit with stopperText.
func (r *Record) stopper() string { return r.helperUnit("stop") }

// retireStopper keeps the stopper from staying active without its file.
func (r *Record) retireStopper(ctx context.Context) error {
	if _, err := os.Stat(unitsDir + r.stopper()); err != nil {
		return ignoreMissing(err)
	}
	if _, err := Systemctl(ctx, "stop", r.stopper()); err != nil {
		return err
	}
	return remove(unitsDir + r.stopper())
}

// membersCgroup is the cgroup that supd's units give the keeper.
const membersCgroup = "/sys/fs/cgroup/system.slice/supd-cgroup.service"

// Programs are the paths that the commands of an imported unit need.
type Programs struct{ Supd, Keeper, DataDir, Socket, KeeperDir string }

// Gate returns the member's gate, given the daemon's socket.
func (r *Record) Gate(socket string) Gate { return GateOf(GatesDir(socket), r.Namespace, r.Member()) }

// Control makes the unit start, stop and reload the member. The unit's own server must not be running.
func (r *Record) Control(ctx context.Context, p Programs) error {
	member := r.qualifiedMember()
	controlWords := []string{p.Supd, ControlCommand, "--unit", r.Service(), "--member", member, "--socket", p.Socket, "--keeper-dir", p.KeeperDir}
	control := commandLine(controlWords...)
	halt := commandLine(p.Keeper, "halt", "--dir", p.KeeperDir, "--cgroup-root", membersCgroup, "--member", member)
	note := commandLine(p.Supd, NoteCommand, "--member", member)

	// systemctl reload-or-restart must still restart a service that cannot reload.
	canReload, err := Systemctl(ctx, "show", "-P", "CanReload", r.Service())
	if err != nil {
		return err
	}
	var reload string
	if canReload == "yes" {
		reload = "ExecReload=+:" + control + " reload\n"
	}

	closeGate := control + " stop"
	guard := commandLine("/bin/sh", "-c", unlessLoaded, r.Service())
	stopper := fmt.Appendf(nil, stopperText, r.Service(), guard, closeGate, note, halt)
	dropIn := fmt.Sprintf(controlText, r.Member(), r.Unit, control, reload, stopCommands(closeGate, note, halt),
		r.stopper(), r.starter(), withoutSpecifiers(r.Gate(p.Socket).shutdownPath()))

	err = reloadAfter(ctx,
		r.installStarter(ctx, control),
		durable.WriteFile(unitsDir+r.stopper(), stopper, 0o644),
		r.writeDropIns(dropIn))
	if err != nil {
		return err
	}
	return r.followOwnShutdown(ctx, p.KeeperDir, append(controlWords, "deactivate"))
}

// stopRounds is how often the unit repeats its stop. systemctl kill ends the current command, and systemd reports the stop as
// finished after the last one. Each kill spoils at most one round, and a round finds nothing to do after a complete one.
const stopRounds = 4

// stopCommands returns the lines that stop the member. Only the last command may fail, because systemd would skip the rest.
func stopCommands(closeGate, note, halt string) string {
	commands := []string{closeGate, note}
	for range stopRounds - 1 {
		commands = append(commands, halt, closeGate)
	}
	commands = append(commands, note+" --exited")

	var lines string
	for _, command := range commands {
		lines += "ExecStopPost=-+:" + command + "\n"
	}
	return lines + "ExecStopPost=+:" + halt
}

// ControlsMember reports whether systemd has loaded the drop-in of Control.
func (r *Record) ControlsMember(ctx context.Context) (bool, error) {
	commands, err := Systemctl(ctx, "show", "-P", "ExecStart", r.Service())
	return strings.Contains(commands, " "+ControlCommand+" "), err
}

// IsOnlyBlocked reports whether the import has finished with the drop-in of 0.7.0, which does not control the member.
func (r *Record) IsOnlyBlocked() bool {
	for _, path := range []string{r.BlockFile(), r.spareBlockFile()} {
		if text, err := os.ReadFile(path); err == nil {
			return r.Phase == Imported && !strings.Contains(string(text), ControlCommand)
		}
	}
	return false
}

// NeedsControl reports whether a finished import lacks a step up to AcceptEdits, which is the last one that writes a file.
func (r *Record) NeedsControl() bool {
	_, err := os.Stat(r.settingsFile())
	return r.IsOnlyBlocked() || (r.Phase == Imported && err != nil)
}

// ErrStartRefused means that systemd refuses to start a unit, as when one of its dependencies is masked.
var ErrStartRefused = errors.New("the unit cannot start")

// Activate starts the unit without waiting for the member. Only a unit that controls the member may start, because any
// other would run a second server.
func (r *Record) Activate(ctx context.Context) error {
	controls, err := r.ControlsMember(ctx)
	if !controls {
		return err
	}
	return r.queueStart(ctx)
}

func (r *Record) queueStart(ctx context.Context) error {
	if _, err := Systemctl(ctx, "start", "--no-block", r.Service()); err != nil {
		return fmt.Errorf("systemctl stop %s would not stop member %s, because %w (%w). Correct its dependencies", r.Unit, r.Member(), ErrStartRefused, err)
	}
	return nil
}

// HoldAll keeps each imported member from starting after a boot until its unit does, so that it waits for whatever its unit waits for.
func HoldAll(dataDir, socket string) error {
	records, failures := LoadAll(dataDir)
	for _, r := range records {
		if r.Phase == Imported && !r.IsOnlyBlocked() {
			failures = errors.Join(failures, r.Gate(socket).hold(r.Service()))
		}
	}
	return failures
}

// releaseHold starts a unit that the boot may not start, such as a disabled one. It tries only once, so that it undoes no stop.
// A member starts without a unit that systemd refuses to start, as when that unit or a dependency is masked or missing.
func (r *Record) releaseHold(ctx context.Context, gate Gate) error {
	controls, err := r.ControlsMember(ctx)
	if err != nil {
		return err
	}
	if !controls || r.isMasked() {
		return gate.Open(r.Service())
	}
	if _, err := os.Stat(gate.triedPath()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := r.queueStart(ctx); err != nil {
		return errors.Join(err, gate.Open(r.Service()))
	}
	return os.WriteFile(gate.triedPath(), nil, 0o600)
}

// keepInControl starts an inactive unit whose member may run, as after a mask.
func (r *Record) keepInControl(ctx context.Context, socket string) error {
	if r.Phase != Imported {
		return nil
	}

	if gate, err := r.Gate(socket).Read(); err != nil || gate.IsStopped() {
		return err
	}

	state, err := Systemctl(ctx, "show", "-P", "ActiveState", r.Service())
	if isDown := state == "inactive" || state == "failed"; err != nil || !isDown {
		return err
	}

	// A stop closes the gate before the unit becomes inactive, so this second read keeps supd from undoing one.
	switch gate, err := r.Gate(socket).Read(); {
	case err == nil && gate.IsHeld():
		return r.releaseHold(ctx, r.Gate(socket))
	case err != nil || gate.Closed:
		return err
	}

	const unreached = "systemctl stop %s would not stop member %s, because %s. Run: %s"
	if r.IsOnlyBlocked() {
		return fmt.Errorf(unreached, r.Unit, r.Member(), "an earlier version has imported the unit", "supd upgrade")
	}
	if r.isMasked() {
		return fmt.Errorf(unreached, r.Unit, r.Member(), "the unit is masked", "systemctl unmask "+r.Unit)
	}
	return r.Activate(ctx)
}

func (r *Record) isMasked() bool {
	target, err := os.Readlink(unitsDir + r.Service())
	return err == nil && target == os.DevNull
}

// CancelStart makes a waiting systemctl start fail, and leaves the unit activating.
func CancelStart(ctx context.Context, service string) error {
	job, err := JobOf(ctx, service)
	if job.Type == "start" {
		_, err = Systemctl(ctx, "cancel", job.ID)
	}
	return err
}
