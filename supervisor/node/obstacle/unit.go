package obstacle

import (
	"context"
	"errors"
	"strings"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/node/takeover"
	"supd/supervisor/spec"
)

const systemdTimeout = 5 * time.Second

// editedUnits returns the imported units whose settings have changed, by NAMESPACE/MEMBER.
func (f *Finder) editedUnits(ctx context.Context, dataDir string) map[string]api.Obstacle {
	ctx, cancel := context.WithTimeout(ctx, systemdTimeout)
	defer cancel()

	found := map[string]api.Obstacle{}
	records, failures := takeover.LoadAll(dataDir)
	for _, r := range records {
		edits, err := r.Edits(ctx)
		failures = errors.Join(failures, err)
		if len(edits) == 0 {
			continue
		}
		found[r.Namespace+"/"+r.Member()] = api.Obstacle{
			Reason:  api.UnitEdited,
			Message: r.Service() + " has changed since its import (" + strings.Join(edits, ", ") + "), but the server follows the set's definition",
			Command: spec.WithNamespace("supd import --unit "+spec.ShellWord(r.Unit)+" --member "+r.Member(), r.Namespace),
		}
	}

	if failures != nil && !f.unitsFailing {
		f.Log.Warn("cannot check whether imported units have changed", "err", failures)
	}
	f.unitsFailing = failures != nil
	return found
}
