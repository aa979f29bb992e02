package render

import (
	"os"
	"slices"
	"testing"

	"supd/supervisor/keeper"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

func TestMariaDBSeesItsFilesWhereAppArmorPermitsThem(t *testing.T) {
	t.Parallel()
	rd := containerRenderer(t)
	rd.Part.Template.TLS = spec.TLSRequired
	if err := os.MkdirAll(rd.TLSDir(), 0o700); err != nil {
		t.Fatal(err)
	}

	all := []string{"/scratch /var/lib/mariadb/.supd/run", "/spare /var/lib/mariadb/.supd/test", rd.TLSDir() + " /var/lib/mariadb/.supd/tls"}
	for _, c := range []struct {
		name, image, program, volume string
		want                         []string
	}{
		{"the built-in Program", "mariadb", "mariadb", "/var/lib/mysql", all},
		{"a copy under another name", "ours", "mariadb", "/var/lib/mysql", all},
		{"a volume at the permitted directory", "mariadb", "mariadb", "/var/lib/mariadb", nil},
		{"another database", "redis", "redis", "/data", nil},
	} {
		e := spec.Exec{Image: c.image, Env: builtin.For(c.program).Spec().Env, Mounts: []spec.Mount{{MountPath: spec.ScriptDir}}}
		mounts := rd.permittedMounts(e, []keeper.Mount{
			{Source: "/volume", Target: c.volume},
			{Source: "/scratch", Target: "/opt/supd-program/run"},
			{Source: "/spare", Target: spec.ArchiveTestDir, HostType: spec.HostDirectory},
		})
		if got := xslices.Map(mounts, func(m keeper.Mount) string { return m.Source + " " + m.Target }); !slices.Equal(got, c.want) {
			t.Errorf("%s: got the mounts %q, want %q", c.name, got, c.want)
		}

		for _, m := range new(Rendering).WithReadOnlyData(keeper.Exec{Mounts: mounts}).Mounts {
			if want := m.Source == rd.TLSDir(); m.ReadOnly != want {
				t.Errorf("%s: in a restore test, %s is read-only: %t, want %t", c.name, m.Target, m.ReadOnly, want)
			}
		}
	}
}
