package definition

import (
	"slices"

	"supd/supervisor/spec"
)

// A Hazard is a line that asks for data, or for its protection, and has no counterpart in the object. The server never
// sees such a line, so Parse reports it as an error.
//
// A set that already runs without what the line asks for loses nothing if its file is applied again. A caller that can
// read the cluster therefore drops the error, and refuses only the hazards that are new to the stored set.
type Hazard struct {
	Diagnostic Diagnostic
	// Advice is the warning that replaces the error if the hazard is not new.
	Advice string
	// Volume is the name of the first member's volume if the hazard is that it starts empty. It is harmless if that volume exists.
	Volume string

	isIn func(stored *spec.StatefulSetSpec) bool
}

// IsIn reports whether a stored set already runs as it would with the hazard.
func (h Hazard) IsIn(stored *spec.StatefulSetSpec) bool { return h.isIn(stored) }

// IsHazard reports whether d is the error for one of a definition's Hazards.
func (d Diagnostic) IsHazard() bool { return d.isHazard }

func (d *Definition) addHazard(h Hazard) {
	h.Diagnostic.isHazard = true
	d.Hazards = append(d.Hazards, h)
}

// hazardErrors returns the errors for the hazards of all definitions.
func hazardErrors(defs []Definition) (out []Diagnostic) {
	for _, d := range defs {
		for _, h := range d.Hazards {
			out = append(out, h.Diagnostic)
		}
	}
	return out
}

func definesVolume(name string) func(*spec.StatefulSetSpec) bool {
	return func(stored *spec.StatefulSetSpec) bool {
		return slices.ContainsFunc(stored.Volumes, func(v spec.VolumeSpec) bool { return v.Name == name })
	}
}
