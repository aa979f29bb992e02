package spec

import (
	"slices"
	"testing"
)

func TestSystemdDefaultsApplyOnlyWhenSelected(t *testing.T) {
	t.Parallel()
	for _, selected := range []bool{false, true} {
		set := &StatefulSet{Spec: StatefulSetSpec{
			SystemdDefaults: selected,
			Init:            []InitStep{{Name: "pre", Exec: Exec{Command: []string{"pre"}}}},
			Processes:       []Process{{Name: "main", Exec: Exec{Command: []string{"main"}, Env: Env{{Name: "A", Value: "1"}}}}},
		}}
		Default(set)
		got, problems := Resolve(set.Spec, nil)

		inherits, mayGainPrivileges := len(got.Init[0].Env) == 1, !*got.Processes[0].NoNewPrivs
		if len(problems) > 0 || inherits != selected || mayGainPrivileges != selected {
			t.Errorf("inherits variables: %v, may gain privileges: %v, want both %v (%v)", inherits, mayGainPrivileges, selected, problems)
		}
	}
}

func TestSystemdDefaultsExcludeImages(t *testing.T) {
	t.Parallel()
	set := &StatefulSet{Spec: imageSet()}
	set.Spec.SystemdDefaults = true
	if got := Validate(set); !slices.ContainsFunc(got, func(p Problem) bool { return p.Path == "spec.systemdDefaults" }) {
		t.Errorf("got %v, want a problem with systemdDefaults", got)
	}
}
