package server

import (
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func TestStorageClassNameOfAManifest(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stored      *string
		asked, want string
	}{
		"a new set gets an offered class":                {nil, "fast", "fast"},
		"a new set ignores another name":                 {nil, "gp2", ""},
		"an existing set gains no class":                 {new(""), "fast", ""},
		"an existing set keeps a class that no node has": {new("gone"), "gone", "gone"},
		"an unknown name does not remove a class":        {new("fast"), "gp2", "fast"},
		"an edited manifest changes the class":           {new("bulk"), "fast", "fast"},
	} {
		node := state.Node{Name: "n1", ID: "1", Run: "r", Level: state.OwnLevel(), StorageClasses: []string{"fast"}}
		log := []state.Command{&state.InitCluster{ID: "c", Plan: spec.PlanNone, Zone: spec.ClusterZone}, state.Register(node)}
		if c.stored != nil {
			processes := []spec.Process{{Name: "main"}}
			set := spec.StatefulSetSpec{Replicas: new(1), ServiceName: "db", Processes: processes, Volumes: []spec.VolumeSpec{{Name: "data", StorageClass: *c.stored}}}
			log = append(log, &state.PutSet{Namespace: "default", Name: "db", UID: "u", Spec: set, Template: spec.Template{Processes: processes}})
		}
		v := state.New()
		for _, cmd := range log {
			var res state.Result
			if v, res = v.Apply(v.Index+1, state.Entry{At: time.Unix(1e9, 0), Cmd: cmd}); res.Err != nil {
				t.Fatal(res.Err)
			}
		}

		in := &spec.StatefulSet{
			Metadata: spec.Meta{Namespace: "default", Name: "db", Annotations: map[string]string{spec.AnnotationStorageClasses: "data=" + c.asked}},
			Spec:     spec.StatefulSetSpec{Volumes: []spec.VolumeSpec{{Name: "data"}}},
		}
		warnings := chooseStorageClasses(v, in)
		if got := in.Spec.Volumes[0].StorageClass; got != c.want || (len(warnings) > 0) != (got != c.asked) || len(in.Metadata.Annotations) > 0 {
			t.Errorf("%s: got the class %q, the warnings %v and the annotations %v, want the class %q", name, got, warnings, in.Metadata.Annotations, c.want)
		}
	}
}
