package engine

import (
	"errors"
	"os"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/network"
)

// servicesRecord is the file services.json. It is not synced, because rules and addresses do not survive a reboot either.
type servicesRecord struct {
	Version int    `json:"version"`
	Boot    string `json:"boot"`
	network.ForwarderState
}

// serviceOwner is the keeper as its network.Forwarder sees it.
type serviceOwner struct{ keeper *Keeper }

func (o serviceOwner) Save(state network.ForwarderState) error {
	return writeInPlace(o.keeper.files.services(), servicesRecord{firstVersion, o.keeper.boot, state})
}

func (o serviceOwner) Report(faults []network.Fault) { o.keeper.table.setServiceFaults(faults) }

// restoreServices resumes maintaining the services of an earlier keeper. After a reboot, the primary may be elsewhere, so
// nothing is forwarded until supd has a current View.
func (k *Keeper) restoreServices() {
	var saved servicesRecord
	path := k.files.services()
	err := readFirstLine(path, &saved)
	if err == nil {
		err = errors.Join(checkVersion(path, saved.Version, firstVersion), saved.Forwarding.Check())
	}

	switch {
	case errors.Is(err, os.ErrNotExist):
	case err != nil:
		k.log.Warn("cannot read the saved services, so their rules stay as they are until supd sends them again", "err", err)
	case saved.Boot == k.boot:
		k.forwarder.Restore(saved.ForwarderState)
	}
}

// forward is Client.Forward.
func (k *Keeper) forward(request *network.ForwardRequest) (*keeper.RestrictResult, error) {
	if request == nil {
		return nil, keeper.Invalid("no services were specified")
	}
	if err := k.forwarder.Set(*request); err != nil {
		return nil, keeper.Invalid("%v", err)
	}

	result := &keeper.RestrictResult{}
	if err := k.forwarder.RestrictionError(); err != nil {
		result.Failure = err.Error()
	}
	return result, nil
}
