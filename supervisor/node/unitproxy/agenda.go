package unitproxy

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"time"

	unitfile "supd/configs/unit"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/systemctl"
)

const (
	agendaSuffix = ".agenda"
	// agendaTimeout bounds one change of an agenda, with its calls of systemctl.
	agendaTimeout = time.Minute
)

// Agenda is what supd intends for a unit. It is a durable file, because a drain can span a reboot.
type Agenda struct {
	// Service is the unit's name. It is "" if the member has no unit with a proxy.
	Service string `json:"service"`
	// KeptDown says why supd keeps the member down until an operator acts, or is "". A start of the unit is skipped meanwhile.
	KeptDown string `json:"keptDown,omitempty"`
	// Start is the progress of the start that follows supd's own stop of the unit.
	Start StartProgress `json:"start,omitempty"`
	// WasEnabled describes the unit at the time of that stop, as in Paused.
	WasEnabled bool `json:"wasEnabled,omitempty"`
	// Dependents start when the server is ready.
	Dependents []Paused `json:"dependents,omitempty"`
	// UnitPolicies are the restart policies that a conversion would have derived from the unit, at its import and after its edits.
	// HasOwnPolicy means that the set has none of them. An edit of the unit alone therefore does not take its restarts from systemd.
	UnitPolicies []spec.Restart `json:"unitPolicies,omitempty"`
	HasOwnPolicy bool           `json:"hasOwnPolicy,omitempty"`
}

// StartProgress is how far supd has come in starting a unit again.
type StartProgress string

// The values of Agenda.Start.
const (
	// NoStart means that only systemd and its users start the unit.
	NoStart StartProgress = ""
	// StartOwed means that supd starts the unit as soon as the member may run.
	StartOwed StartProgress = "Owed"
	// StartTried means that supd has done so, and that the member has not been steady since. supd does not try again unless it
	// stops the member again, as for the undo of a broken rollout.
	StartTried StartProgress = "Tried"
)

// Paused is a unit that is down because of supd.
type Paused struct {
	Unit string `json:"unit"`
	// WasEnabled lets an operator cancel the start with systemctl disable. systemd does not report the stop of an inactive unit.
	WasEnabled bool `json:"wasEnabled,omitempty"`
	// IsOnlyOrdered means that the unit does not stop with the imported one, so supd starts it only after a failure.
	IsOnlyOrdered bool `json:"isOnlyOrdered,omitempty"`
}

// Agenda reads the unit's agenda.
func (u Unit) Agenda() (a Agenda, _ error) {
	err := readJSON(u.agendaFile, &a)
	return a, err
}

// Register creates the unit's agenda if necessary, and adds its present policy.
func (u Unit) Register(ctx context.Context, service string, policy spec.Restart) error {
	return u.editAnyAgenda(ctx, func(_ context.Context, a *Agenda) error {
		a.Service = service
		a.addUnitPolicy(policy)
		return nil
	})
}

func (a *Agenda) addUnitPolicy(policy spec.Restart) {
	if !a.isUnitPolicy(policy) {
		a.UnitPolicies = append(a.UnitPolicies, policy)
	}
}

// recheckUnitPolicy reads the unit again before the set's policy would take over. A user who has edited the unit and converted it again
// expects systemd to keep the restarts.
func (a *Agenda) recheckUnitPolicy(ctx context.Context, ofSet *spec.Restart) {
	if ofSet == nil || a.HasOwnPolicy || a.isUnitPolicy(*ofSet) {
		return
	}
	if listing, err := systemctl.Run(ctx, "cat", a.Service); err == nil { // a removed unit has no policy
		a.addUnitPolicy(unitfile.ServiceOf(listing).Restart)
	}
}

func (a Agenda) isUnitPolicy(policy spec.Restart) bool {
	return slices.ContainsFunc(a.UnitPolicies, func(derived spec.Restart) bool { return isSamePolicy(policy, derived) })
}

// Remove deletes the unit's files.
func (u Unit) Remove(ctx context.Context) error {
	return u.editAnyAgenda(ctx, func(context.Context, *Agenda) error {
		return errors.Join(ignoreMissing(os.Remove(u.agendaFile)), durable.SyncDir(filepath.Dir(u.agendaFile)), u.Gate.Remove())
	})
}

// editAgenda calls edit if the unit has an agenda.
func (u Unit) editAgenda(ctx context.Context, edit func(context.Context, *Agenda) error) error {
	return u.editAnyAgenda(ctx, func(ctx context.Context, a *Agenda) error {
		if a.Service == "" {
			return nil
		}
		return edit(ctx, a)
	})
}

// editAnyAgenda excludes the other writers, and saves a change even after an error.
func (u Unit) editAnyAgenda(ctx context.Context, edit func(context.Context, *Agenda) error) error {
	ctx, cancel := context.WithTimeout(ctx, agendaTimeout)
	defer cancel()

	return withLock(ctx, filepath.Dir(u.agendaFile), syscall.LOCK_EX, func() error {
		before, err := u.Agenda()
		if err != nil {
			return err
		}
		after := before
		editErr := edit(ctx, &after)
		if reflect.DeepEqual(before, after) {
			return editErr
		}

		text, err := json.Marshal(after)
		if err != nil {
			return errors.Join(editErr, err)
		}
		return errors.Join(editErr, durable.WriteFile(u.agendaFile, text, 0o600))
	})
}

// oweStart notes that the unit is about to be down because of supd, together with the units that need it.
func (a *Agenda) oweStart(ctx context.Context, unit unitState) error {
	a.Start, a.WasEnabled = StartOwed, unit.isEnabled
	return a.noteDependents(ctx)
}

// followStop cancels the planned starts if an operator wants the unit to stay down. supd's own stop has already noted a start.
// An operator's restart cancels nothing, because systemd does not start the dependents that supd's earlier stop has left down.
func (a *Agenda) followStop(ctx context.Context) error {
	if a.Start == StartOwed {
		return nil
	}
	unit, err := stateOf(ctx, a.Service)
	if !unit.isWanted() {
		a.Start, a.Dependents = NoStart, nil
	}
	return err
}

// noteDependents adds the units that stop or fail with the unit. It also adds the services that are only ordered after it, as with
// Wants. systemd lets those run without the server, so they can reach their start limit, and nothing else would start them again.
func (a *Agenda) noteDependents(ctx context.Context) error {
	_, boundErr := systemctl.Reachable(ctx, a.Service, []string{"RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf", "PropagatesStopTo"},
		func(name string) (bool, error) {
			return true, a.note(ctx, Paused{Unit: name}) // a stop also propagates through an inactive unit
		})
	_, orderedErr := systemctl.Reachable(ctx, a.Service, []string{"Before"}, func(name string) (bool, error) {
		if !strings.HasSuffix(name, ".service") { // a target precedes most of the host's units
			return false, nil
		}
		return true, a.note(ctx, Paused{Unit: name, IsOnlyOrdered: true})
	})
	return errors.Join(boundErr, orderedErr)
}

// note adds a dependent that runs or is about to. It omits a job that runs once, such as a restore, which must not run long after
// its caller has seen a failure.
func (a *Agenda) note(ctx context.Context, dependent Paused) error {
	if slices.ContainsFunc(a.Dependents, func(p Paused) bool { return p.Unit == dependent.Unit }) {
		return nil
	}
	unit, err := stateOf(ctx, dependent.Unit)
	if unit.isWanted() && !unit.runsOnce {
		dependent.WasEnabled = unit.isEnabled
		a.Dependents = append(a.Dependents, dependent)
	}
	return err
}

// AddRunningDependents adds the units that need a service to known, before a stop that leaves them running. Resume later starts those
// that have failed without their server.
func AddRunningDependents(ctx context.Context, known []Paused, service string) ([]Paused, error) {
	a := Agenda{Service: service, Dependents: known}
	err := a.noteDependents(ctx)
	for i := range a.Dependents {
		a.Dependents[i].IsOnlyOrdered = true
	}
	return a.Dependents, err
}

// startDependents tries each dependent once.
func (a *Agenda) startDependents(ctx context.Context) error {
	_, err := Resume(ctx, a.Dependents...)
	a.Dependents = nil
	return err
}

// Resume queues the starts of the units that are still down because of supd. isAnyDue reports whether there are such units.
func Resume(ctx context.Context, paused ...Paused) (isAnyDue bool, failures error) {
	var names []string
	for _, p := range paused {
		isDue, err := p.isDue(ctx)
		if isDue {
			names = append(names, p.Unit)
		}
		failures = errors.Join(failures, err)
	}
	if len(names) == 0 {
		return false, failures
	}
	return true, errors.Join(failures, systemctl.ResetAndStart(ctx, names, "--no-block"))
}

// isDue reports whether supd should start the unit. It should not if an operator has since disabled, masked or removed the unit,
// or may have stopped it.
func (p Paused) isDue(ctx context.Context) (bool, error) {
	unit, err := stateOf(ctx, p.Unit)
	wasDisabled := p.WasEnabled && !unit.isEnabled
	switch {
	case err != nil || !unit.isLoaded || wasDisabled:
		return false, err
	case !p.IsOnlyOrdered:
		return true, nil
	case unit.active == "active":
		// The start of a running unit would still start all units that it wants, such as a database that an operator has stopped for a restore.
		return false, nil
	case unit.active == "failed" || unit.isWanted():
		return true, nil
	}
	// An application's start also fails if the migration that it requires finds no server.
	return systemctl.HasFailedDependency(ctx, p.Unit)
}

// unitState is systemd's view of a unit.
type unitState struct {
	active, job                   string
	isLoaded, isEnabled, runsOnce bool
}

func stateOf(ctx context.Context, name string) (unitState, error) {
	values, err := systemctl.Show(ctx, name, "ActiveState", "Job", "UnitFileState", "LoadState", "Type", "RemainAfterExit")
	unit := unitState{
		active: values["ActiveState"], isLoaded: values["LoadState"] == "loaded", isEnabled: values["UnitFileState"] == "enabled",
		runsOnce: values["Type"] == "oneshot" && values["RemainAfterExit"] == "no",
	}
	if values["Job"] != "" {
		unit.job, err = systemctl.JobOf(ctx, name)
	}

	// systemctl disable has no effect on a unit that a generator has enabled, as Debian does for a PostgreSQL cluster whose
	// start.conf says auto. An operator disables the unit that wants it instead.
	if err == nil && values["UnitFileState"] == "enabled-runtime" {
		unit.isEnabled, err = systemctl.StartsAtBoot(ctx, name)
	}
	return unit, err
}

// isUp reports whether the unit is active or activating, which includes the pause before an automatic restart.
func (s unitState) isUp() bool {
	return !slices.Contains([]string{"", "inactive", "failed", "deactivating"}, s.active)
}

func (s unitState) isStopping() bool { return s.active == "deactivating" }

// isWanted reports whether the unit would be up after its job.
func (s unitState) isWanted() bool {
	return s.job == "start" || s.job == "restart" || (s.isUp() && s.job != "stop")
}
