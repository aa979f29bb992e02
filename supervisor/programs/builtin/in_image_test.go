package builtin_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

func TestPostgresInAnImageKeepsItsDataInTheVolume(t *testing.T) {
	t.Parallel()
	const traditional, versioned = "/var/lib/postgresql/data", "/var/lib/postgresql/18/docker"
	for _, c := range []struct{ image, mount, want string }{
		{"postgres:18", traditional, traditional},
		{"postgres", traditional, traditional},
		{"postgres", "/var/lib/postgresql", versioned},
	} {
		set := &spec.StatefulSetSpec{
			Volumes:   []spec.VolumeSpec{{Name: "data", MountPath: c.mount}},
			Processes: []spec.Process{{Name: "main", Exec: spec.Exec{Image: c.image}}},
		}
		image := spec.Image{Name: c.image, Config: spec.ImageConfig{Env: map[string]string{"PGDATA": versioned}}}

		env := builtin.For(c.image).SpecInImage(image, set, nil).Env
		if got := env[slices.IndexFunc(env, func(v spec.EnvVar) bool { return v.Name == "PGDATA" })].Value; got != c.want {
			t.Errorf("%s with a volume at %s: got PGDATA=%s, want %s", c.image, c.mount, got, c.want)
		}
	}
}

func TestRedisLoadsTheModulesOfItsImage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, name := range []string{"rejson.so", "redisbloom.so"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("code"), 0o755); err != nil {
			t.Fatal(err)
		}
	}

	for setup, want := range map[string]string{
		"PROGRAM_IN_IMAGE=true": "--loadmodule /redisbloom.so --loadmodule /rejson.so",
		"PROGRAM_IN_IMAGE=true; directives <<<'loadmodule /own/rejson.so'": "--loadmodule /redisbloom.so",
		"PROGRAM_IN_IMAGE=": "",
	} {
		script := ". scripts/common.sh; . scripts/redis.sh; " + setup + `; add_image_modules "$0"; echo "${more[*]}"`
		out, err := exec.CommandContext(t.Context(), "bash", "-c", script, dir).CombinedOutput()
		if got := strings.ReplaceAll(strings.TrimSpace(string(out)), dir, ""); err != nil || got != want {
			t.Errorf("%s: got %q and error %v, want %q", setup, got, err, want)
		}
	}
}
