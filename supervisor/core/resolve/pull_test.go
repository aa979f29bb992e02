package resolve

import (
	"slices"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
)

func TestAVolumeBelowTmpIsStored(t *testing.T) {
	t.Parallel()
	image := spec.Image{Name: "app:1", Config: spec.ImageConfig{Volumes: []string{"/run/app", "/tmp", "/tmp/kafka-logs"}}}
	set := &spec.StatefulSet{Spec: spec.StatefulSetSpec{
		Volumes:   []spec.VolumeSpec{{Name: "data", MountPath: "/data"}},
		Processes: []spec.Process{{Name: "main", Exec: spec.Exec{Image: "app:1", ImageDigest: "sha256:new"}}},
	}}

	for digest, want := range map[string][]string{"sha256:old": {"/tmp/kafka-logs"}, "sha256:new": nil} {
		running := spec.Template{Processes: []spec.Process{{Name: "main", Exec: spec.Exec{ImageDigest: digest}}}}
		im := Images{set: set, old: &state.Set{}, revision: &state.Revision{Template: running}}
		if got := im.dataPaths(&set.Spec, spec.Pulled{Images: []spec.Image{image}})["main"]; !slices.Equal(got, want) {
			t.Errorf("for a set that runs %s: got %q, want %q", digest, got, want)
		}
	}
}

func TestWarningsAboutContainerDifferences(t *testing.T) {
	t.Parallel()
	script := func(text string) spec.Exec { return spec.Exec{Command: []string{"sh", "-c", text}} }
	granted := func(names ...string) spec.Privileges { return spec.Privileges{Capabilities: names} }
	ports := []spec.Port{{Port: 3306}}

	for name, c := range map[string]struct {
		process spec.Process
		want    string
	}{
		"ping in a loop":         {spec.Process{Exec: script("until ping -c1 db-0; do sleep 1; done")}, "NET_RAW"},
		"ping as the command":    {spec.Process{Exec: script("/bin/ping db-0")}, "NET_RAW"},
		"ping with NET_RAW":      {spec.Process{Exec: script("ping db-0"), Privileges: granted("NET_RAW")}, ""},
		"ping as an argument":    {spec.Process{Exec: script("mysqladmin ping -h db-0")}, ""},
		"an added capability":    {spec.Process{Privileges: granted("CHOWN", "IPC_LOCK")}, "regain IPC_LOCK"},
		"a capability of a user": {spec.Process{Exec: spec.Exec{User: "app"}, Privileges: granted("IPC_LOCK")}, ""},
		"a port without a probe": {spec.Process{Ports: ports}, "no readiness probe"},
		"a port with a probe":    {spec.Process{Ports: ports, Readiness: &spec.Probe{}}, ""},
	} {
		got := strings.Join(processDifferences(c.process, true), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestSettingsKeepTheProgramInAnImage(t *testing.T) {
	t.Parallel()
	image := spec.Image{Name: "postgres:18", Digest: "sha256:a", Config: spec.ImageConfig{
		Entrypoint: []string{"docker-entrypoint.sh"},
		Env:        map[string]string{"PGDATA": "/var/lib/postgresql/18/docker"},
		Volumes:    []string{"/var/lib/postgresql"},
	}}

	im := Images{view: state.New()}
	apply := func(settings map[string]string) spec.Template {
		im.set = &spec.StatefulSet{Spec: spec.StatefulSetSpec{
			ImageMode: spec.ImagesPull,
			Settings:  settings,
			Volumes:   []spec.VolumeSpec{{Name: "other", MountPath: "/other"}},
			Processes: []spec.Process{{Name: "main", Exec: spec.Exec{Image: image.Name}}},
		}}
		spec.Default(im.set)
		template, problems := im.ResolvePulled(func(string) (spec.Image, error) { return image, nil }, false)
		if len(spec.Errors(problems)) > 0 {
			t.Fatalf("with the settings %v: %v", settings, problems)
		}

		template, _ = im.Settle(template)
		if got := preview.ImageDataOf(&template, "main"); !slices.Equal(got, image.Config.Volumes) {
			t.Errorf("with the settings %v: got the stored directories %q, want %q", settings, got, image.Config.Volumes)
		}
		im.old, im.revision = &state.Set{Spec: im.set.Spec}, &state.Revision{Template: template}
		return template
	}

	plain, configured := apply(nil), apply(map[string]string{"work_mem": "8MB"})
	if plain.Hash() == configured.Hash() {
		t.Error("the first setting restarts nothing, although the image's own entry point cannot load it")
	}
	for _, settings := range []map[string]string{{"work_mem": "16MB"}, nil, nil} {
		if got := apply(settings); got.Hash() != configured.Hash() || len(settings) > 0 != (got.Configuration != nil) {
			t.Errorf("with the settings %v: got revision %s and %v, want revision %s", settings, got.Hash(), got.Configuration, configured.Hash())
		}
	}
}
