package spec

import (
	"strings"
	"testing"
	"time"
)

// A change that requires a restart alters the hash and is named by Changes. A change that running members can follow
// does neither.
func TestChanges(t *testing.T) {
	t.Parallel()
	base := func() Template {
		return Template{
			Init:         []InitStep{{Name: "make", Exec: Exec{Command: []string{"make"}}}},
			Processes:    []Process{{Name: "main", Exec: Exec{Command: []string{"a"}}}, {Name: "side", Exec: Exec{Command: []string{"b"}}}},
			VolumeMounts: map[string]string{"data": "/d"}, Resolve: ResolvePrivate,
			Shape: &Shape{Service: "web", Volumes: []VolumeSpec{{Name: "data", Size: "1Gi"}, {Name: "logs"}}},
		}
	}
	long := Duration(time.Minute)
	for _, c := range []struct {
		change func(*Template)
		want   string
	}{
		{func(*Template) {}, ""},
		{func(t *Template) { t.Processes[0].Readiness = &Probe{Exec: []string{"x"}} }, ""},
		{func(t *Template) { t.Processes[0].Startup, t.Processes[1].Liveness = &Probe{}, &Probe{} }, ""},
		{func(t *Template) { t.Processes[0].Stop = Stop{Signal: "SIGINT", Timeout: &long} }, ""},
		{func(t *Template) { t.Processes[0].Restart.NeverOn = []int{3} }, ""},
		{func(t *Template) { t.Processes[0].Hooks = Hooks{"postStart": {Command: []string{"x"}}} }, ""},
		{func(t *Template) { t.Shape.Volumes[0].Size, t.Shape.Volumes[1].Mode = "2Gi", "0755" }, ""},
		{func(t *Template) { t.Shape.Volumes[0], t.Shape.Volumes[1] = t.Shape.Volumes[1], t.Shape.Volumes[0] }, ""},
		{func(t *Template) { t.Processes[0].Command, t.Processes[0].User = []string{"x"}, "u" }, "process main: command, user"},
		{func(t *Template) { t.Processes[1].Env = Env{{Name: "A"}} }, "process side: env"},
		{func(t *Template) { t.Processes = t.Processes[:1] }, "process side removed"},
		{func(t *Template) { t.Processes = append(t.Processes, Process{Name: "new"}) }, "process new added"},
		{func(t *Template) { t.Processes[0], t.Processes[1] = t.Processes[1], t.Processes[0] }, "process order"},
		{func(t *Template) { t.Init[0].Once = true }, "init step make: once"},
		{func(t *Template) { t.VolumeMounts = nil }, "mount paths of volumes"},
		{func(t *Template) { t.Resolve = ResolveHost }, "network.resolve"},
		{func(t *Template) { t.Scratch = []ScratchDir{{Name: "tmp"}} }, "scratch"},
		{func(t *Template) { t.Shape.Volumes = t.Shape.Volumes[:1] }, "volumes"},
		{func(t *Template) { t.Shape.Service = "front" }, "serviceName"},
		{func(t *Template) { t.Shape = nil }, "volumes or serviceName"},
	} {
		was, is := base(), base()
		c.change(&is)
		if got := strings.Join(was.Changes(is), "; "); got != c.want {
			t.Errorf("changes are %q, want %q", got, c.want)
		}
		if (was.Hash() == is.Hash()) != (c.want == "") {
			t.Errorf("with the changes %q: got the hashes %s and %s, want them to differ only if there are changes", c.want, was.Hash(), is.Hash())
		}
	}
}

// Removing the default time limit of init steps restarts no member, because running members have finished those steps.
func TestRemovingDefaultInitTimeoutKeepsTheHash(t *testing.T) {
	t.Parallel()
	usual, none, hour := DefaultInitTimeout, NoInitTimeout, Duration(time.Hour)
	with := func(d *Duration) string {
		return Template{Init: []InitStep{{Name: "a", Timeout: d}}, Processes: []Process{{Name: "main"}}}.Hash()
	}
	if with(&usual) != with(&none) || with(&usual) == with(&hour) {
		t.Errorf("got the hashes %s (default), %s (no limit) and %s (one hour), want only the first two to be equal", with(&usual), with(&none), with(&hour))
	}
}
