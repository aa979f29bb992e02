package main

import (
	"context"

	"supd/configs/definition"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// refuseNewHazards fails for the hazards that load has held back, except for those that change nothing in the cluster.
func (a *app) refuseNewHazards(ctx context.Context, c *client.Client, defs []definition.Definition) error {
	var diags []definition.Diagnostic
	for _, d := range defs {
		// supctl restore takes its time from its flags, and fills the volumes from the archive that the set already has.
		set, isSet := d.Object.(*spec.StatefulSet)
		if !isSet || a.restoreActions[set] != "" {
			continue
		}

		for _, h := range d.Hazards {
			isNew, err := isNewHazard(ctx, c, set.Metadata, h)
			if err != nil {
				return err
			}
			diag := h.Diagnostic
			if !isNew {
				diag.Warning, diag.Message = true, h.Advice
			}
			diags = append(diags, diag)
		}
	}
	return a.reportDiagnostics(diags)
}

func isNewHazard(ctx context.Context, c *client.Client, set spec.Meta, h definition.Hazard) (bool, error) {
	stored, _, err := client.Get[spec.StatefulSet](ctx, c, client.StatefulSets, set.Namespace, set.Name, client.ReadOptions{})
	switch {
	case err != nil && spec.CodeOf(err) != spec.CodeNotFound:
		return false, err
	case err == nil && h.IsIn(&stored.Spec):
		return false, nil
	case h.Volume == "":
		return true, nil
	}

	// A member starts on a volume that was adopted for it, or that was retained after an earlier set.
	volume, _, err := client.Get[spec.Volume](ctx, c, client.Volumes, set.Namespace, h.Volume, client.ReadOptions{})
	if spec.CodeOf(err) == spec.CodeNotFound {
		return true, nil
	} else if err != nil {
		return false, err
	}
	return volume.Status.Phase != spec.VolumeRetained, nil
}

// announceHazards prints the hazards of a definition for validate, which cannot tell whether they are new to the set.
func (a *app) announceHazards(d *definition.Definition) {
	for _, h := range d.Hazards {
		notice := h.Diagnostic
		notice.Warning = true
		notice.Message = "apply refuses this unless the set already runs with it: " + notice.Message
		a.printDiagnostic(notice)
	}
}
