package spec_test

import (
	"strings"
	"testing"

	"supd/supervisor/spec"
)

// If a process runs as another user than a volume's owner, only the volumes that it may write to matter.
func TestVolumesWritten(t *testing.T) {
	t.Parallel()
	main, side, reader, other := spec.Process{Name: "main"}, spec.Process{Name: "side"}, spec.Process{Name: "reader"}, spec.Process{Name: "other"}
	side.Args = []string{"${volume.log}"}
	reader.Mounts = []spec.Mount{{Volume: "data", MountPath: "/data", ReadOnly: true}, {Volume: "log", MountPath: "/log"}}
	tpl := spec.Template{Processes: []spec.Process{main, side, reader, other}}
	for _, c := range []struct {
		proc spec.Process
		want string
	}{{main, "data log"}, {side, "log"}, {reader, "log"}, {other, ""}} {
		if got := strings.Join(tpl.VolumesWritten(c.proc, []string{"data", "log"}), " "); got != c.want {
			t.Errorf("process %s writes to %q, want %q", c.proc.Name, got, c.want)
		}
	}
}
