package takeover

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"supd/configs/unit"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/systemctl"
	"supd/supervisor/sys/xslices"
)

// settings has a digest for each directive of a unit's server. The values themselves can be secret.
type settings map[string]string

func (r *Record) settingsFile() string { return strings.TrimSuffix(r.file, ".json") + ".settings" }

// readSettings returns a digest of each directive that concerns the unit's server. It omits supd's own drop-in, which is not a user's edit.
func (r *Record) readSettings(ctx context.Context) (settings, error) {
	listing, err := systemctl.Run(ctx, "cat", r.Service())
	digests := settings{}
	for key, values := range unit.ServiceSettings(listing) {
		digests[key] = fmt.Sprintf("%.6x", sha256.Sum256([]byte(strings.Join(values, "\n"))))
	}
	return digests, err
}

// AcceptEdits records the unit's current settings, with which Edits compares the later ones. That clears the warning about a changed unit.
func (r *Record) AcceptEdits(ctx context.Context) error {
	if controls, err := r.ControlsMember(ctx); !controls { // a masked or missing unit has no settings
		return err
	}
	current, err := r.readSettings(ctx)
	if err != nil {
		return err
	}
	text, err := json.Marshal(current)
	if err != nil {
		return err
	}
	return durable.WriteFile(r.settingsFile(), text, 0o600)
}

// Edits returns the directives that were added, changed or removed since AcceptEdits. The server follows the set's definition, so such
// an edit has no effect, and its author must be told. The restart settings do not count, because systemd still applies them.
func (r *Record) Edits(ctx context.Context) ([]string, error) {
	text, err := os.ReadFile(r.settingsFile())
	if err != nil {
		return nil, ignoreMissing(err)
	}
	var accepted settings
	if err := json.Unmarshal(text, &accepted); err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", r.settingsFile(), err)
	}

	current, err := r.readSettings(ctx)
	if isMasked := len(current) == 0; err != nil || isMasked {
		return nil, err
	}
	all := maps.Clone(current)
	maps.Copy(all, accepted)
	isEdited := func(key string) bool { return current[key] != accepted[key] && !unit.StaysWithSystemd(key) }
	return xslices.Filter(slices.Sorted(maps.Keys(all)), isEdited), nil
}

// DescribeEdits returns a sentence about the result of Edits, or "" if there are none.
func (r *Record) DescribeEdits(ctx context.Context) (string, error) {
	edits, err := r.Edits(ctx)
	if len(edits) == 0 {
		return "", err
	}
	return r.Service() + " has changed since its import (" + strings.Join(edits, ", ") + "), but the server follows the set's definition", nil
}

// AcceptCommand returns the command that calls AcceptEdits.
func (r *Record) AcceptCommand() string {
	return spec.WithNamespace("supd import --unit "+spec.ShellWord(r.Unit)+" --member "+r.Member(), r.Namespace)
}
