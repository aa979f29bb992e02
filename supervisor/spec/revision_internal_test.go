package spec

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestEverySetLevelFieldOfATemplateIsRestored(t *testing.T) {
	t.Parallel()
	restoredByState := []string{"init", "processes", "scratch", "shape"} // see View.Definition
	for _, f := range reflect.VisibleFields(reflect.TypeFor[Template]()) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if slices.Contains(restoredByState, name) {
			continue
		}
		if x := setFields[name]; x.label == "" || x.save == nil || x.restore == nil {
			t.Errorf("Template.%s has no complete entry in setFields", f.Name)
		}
		if options != "omitempty" && options != "omitzero" {
			t.Errorf("Template.%s is written even if it is zero, which changes the hash of every revision", f.Name)
		}
	}
}

func TestSetLevelFieldsSurviveARevision(t *testing.T) {
	t.Parallel()
	plain := StatefulSetSpec{Network: Network{Mode: NetworkNode, Resolve: ResolvePrivate}, Volumes: []VolumeSpec{{Name: "data"}}}
	full := StatefulSetSpec{
		Network: Network{Mode: NetworkPool, Resolve: ResolveHost}, Isolation: IsolationPrivate,
		Volumes: []VolumeSpec{{Name: "data", MountPath: "/data"}}, Artifacts: []Artifact{{Name: "app"}},
	}
	for _, c := range []struct{ was, is StatefulSetSpec }{{plain, full}, {full, plain}} {
		var revision Template
		for _, f := range setFields {
			f.save(&revision, &c.was)
		}
		got := c.is.Clone()
		if revision.RestoreFields(&got); !reflect.DeepEqual(got, c.was) {
			t.Errorf("got %+v, want %+v", got, c.was)
		}
	}
}
