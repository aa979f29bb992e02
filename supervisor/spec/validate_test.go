package spec

import (
	"encoding/json"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

// sound returns a valid set. Each test makes one thing in it invalid.
func sound() *StatefulSet {
	return &StatefulSet{
		Metadata: Meta{Name: "web"},
		Spec: StatefulSetSpec{
			Replicas: new(3),
			Volumes:  []VolumeSpec{{Name: "data", Size: "1Gi"}},
			Scratch:  []ScratchDir{{Name: "tmp", MountPath: "/tmp"}},
			Init:     []InitStep{{Name: "prepare", Once: true, Exec: Exec{Command: []string{"true"}}}},
			Processes: []Process{{
				Name:      "web",
				Exec:      Exec{Command: []string{"/bin/web"}, Mounts: []Mount{{Volume: "data", MountPath: "/data"}}},
				Ports:     []Port{{Name: "http", Port: 80}},
				Readiness: &Probe{HTTP: &HTTPGet{Port: "http"}},
			}},
		},
	}
}

func TestValidSetHasNoProblems(t *testing.T) {
	t.Parallel()
	s := sound()
	Default(s)
	if got := Validate(s); len(got) > 0 {
		t.Errorf("got the problems %v, want none", got)
	}
}

func TestValidate(t *testing.T) {
	t.Parallel()
	main := func(s *StatefulSet) *Process { return &s.Spec.Processes[0] }
	for _, c := range []struct {
		name, path, message string
		spoil               func(*StatefulSet)
		warning             bool
	}{
		{"invalid set name", "metadata.name", "DNS label", func(s *StatefulSet) { s.Metadata.Name = "Web" }, false},
		{"member name too long", "metadata.name", "Shorten the set's name by 3", func(s *StatefulSet) {
			s.Metadata.Name = strings.Repeat("a", 63)
			s.Spec.Replicas, s.Spec.Volumes, s.Spec.Init = new(12), nil, nil
			s.Spec.Processes[0].Mounts = nil
		}, false},
		{"volume name too long", "spec.volumes[0].name", "Shorten", func(s *StatefulSet) { s.Metadata.Name = strings.Repeat("a", 58) }, false},
		{"invalid namespace", "metadata.namespace", "DNS label", func(s *StatefulSet) { s.Metadata.Namespace = "a.b" }, false},
		{"invalid label value", "metadata.labels.a", "label value", func(s *StatefulSet) { s.Metadata.Labels = map[string]string{"a": "b c"} }, false},
		{"negative replicas", "spec.replicas", "between", func(s *StatefulSet) { s.Spec.Replicas = new(-1) }, false},
		{"misspelled management policy", "spec.podManagementPolicy", `Did you mean "Parallel"?`, func(s *StatefulSet) { s.Spec.PodManagementPolicy = "Paralel" }, false},
		{"maxUnavailable of zero", "spec.updateStrategy.rollingUpdate.maxUnavailable", "at least 1", func(s *StatefulSet) {
			s.Spec.UpdateStrategy.RollingUpdate = &RollingUpdateOptions{MaxUnavailable: "0"}
		}, false},
		{"invalid volume size", "spec.volumes[0].size", "not a valid size", func(s *StatefulSet) { s.Spec.Volumes[0].Size = "10GB" }, false},
		{"invalid volume mode", "spec.volumes[0].mode", "octal", func(s *StatefulSet) { s.Spec.Volumes[0].Mode = "0789" }, false},
		{"invalid volume owner", "spec.volumes[0].owner", "not a valid user or group name or ID", func(s *StatefulSet) { s.Spec.Volumes[0].Owner = "a b" }, false},
		{"volume mounted over etc", "spec.volumes[0].mountPath", "/etc", func(s *StatefulSet) { s.Spec.Volumes[0].MountPath = "/etc/." }, false},
		{"two mounts at one path", "spec.processes[0].mounts[0].mountPath", "already the mount point", func(s *StatefulSet) { s.Spec.Volumes[0].MountPath = "/data" }, false},
		{"scratch directory named like a volume", "spec.scratch[0].name", "duplicate volume or scratch directory name", func(s *StatefulSet) { s.Spec.Scratch[0].Name = "data" }, false},
		{"once step without volumes", "spec.init[0].once", "has no volumes", func(s *StatefulSet) { s.Spec.Volumes, main(s).Mounts = nil, nil }, false},
		{"no process", "spec.processes", "at least one", func(s *StatefulSet) { s.Spec.Processes = nil }, false},
		{"no command", "spec.processes[0].command", "required", func(s *StatefulSet) { main(s).Command = nil }, false},
		{"umask out of range", "spec.processes[0].umask", "out of range", func(s *StatefulSet) { main(s).Umask = "7777" }, false},
		{"root user gets a warning", "spec.processes[0].user", "root", func(s *StatefulSet) { main(s).User = "root" }, true},
		{"mount of an unknown volume", "spec.processes[0].mounts[0].volume", `Did you mean "data"?`, func(s *StatefulSet) { main(s).Mounts[0].Volume = "dat" }, false},
		{"subPath outside the volume", "spec.processes[0].mounts[0].subPath", "..", func(s *StatefulSet) { main(s).Mounts[0].SubPath = "a/../../b" }, false},
		{"variable too long", "spec.processes[0].env[0].value", "128 KiB", func(s *StatefulSet) { main(s).Env = Env{{Name: "A", Value: strings.Repeat("x", 128<<10)}} }, false},
		{"reserved variable name", "spec.processes[0].env[0].name", "SUP_", func(s *StatefulSet) { main(s).Env = Env{{Name: "SUP_IP"}} }, false},
		{"variable set twice", "spec.processes[0].env[1].name", "more than once", func(s *StatefulSet) { main(s).Env = Env{{Name: "A"}, {Name: "A"}} }, false},
		{"variable with a value and a file", "spec.processes[0].env[0].fromFile", "mutually exclusive", func(s *StatefulSet) { main(s).Env = Env{{Name: "A", Value: "x", FromFile: "/x"}} }, false},
		{"port out of range", "spec.processes[0].ports[0].port", "between 1 and 65535", func(s *StatefulSet) { main(s).Ports[0].Port = 65536 }, false},
		{"unnamed port", "spec.processes[0].ports[0].name", "name", func(s *StatefulSet) { main(s).Ports[0] = Port{}; main(s).Readiness = nil }, false},
		{"port number used twice", "spec.processes[0].ports[1].port", "already", func(s *StatefulSet) { main(s).Ports = append(main(s).Ports, Port{Name: "x", Port: 80}) }, false},
		{"HTTP probe with an unknown port", "spec.processes[0].readiness.http.port", `Did you mean "http"?`, func(s *StatefulSet) { main(s).Readiness.HTTP.Port = "htp" }, false},
		{"probe with two methods", "spec.processes[0].readiness", "only one", func(s *StatefulSet) { main(s).Readiness.Exec = []string{"x"} }, false},
		{"probe without a method", "spec.processes[0].liveness", "required", func(s *StatefulSet) { main(s).Liveness = &Probe{} }, false},
		{"liveness probe with a success threshold", "spec.processes[0].liveness.successThreshold", "must be 1", func(s *StatefulSet) {
			main(s).Liveness = &Probe{TCP: &TCPDial{Port: "80"}, SuccessThreshold: 2}
		}, false},
		{"probe period of zero", "spec.processes[0].readiness.period", "greater than zero", func(s *StatefulSet) { main(s).Readiness.Period = new(Duration(0)) }, false},
		{"invalid expect pattern", "spec.processes[0].readiness.expect", "regular expression", func(s *StatefulSet) { main(s).Readiness.Expect = "[" }, false},
		{"notify probe with too high a failure threshold", "spec.processes[0].liveness.failureThreshold", "at most 100", func(s *StatefulSet) {
			main(s).Startup = &Probe{Notify: true, FailureThreshold: 101} // a startup probe has no such limit
			main(s).Liveness = &Probe{Notify: true, FailureThreshold: 101}
		}, false},
		{"notify probe with expect", "spec.processes[0].readiness.expect", "only with exec and http", func(s *StatefulSet) {
			main(s).Readiness = &Probe{Notify: true, Expect: "x"}
		}, false},
		{"misspelled hook name", "spec.processes[0].hooks.preStp", "Did you mean \"preStop\"", func(s *StatefulSet) { main(s).Hooks = Hooks{"preStp": {Command: []string{"x"}}} }, false},
		{"hook without command", "spec.processes[0].hooks.preStop.command", "required", func(s *StatefulSet) { main(s).Hooks = Hooks{"preStop": {}} }, false},
		{"hook with an empty program name", "spec.processes[0].hooks.preStop.command[0]", "empty", func(s *StatefulSet) { main(s).Hooks = Hooks{"preStop": {Command: []string{" "}}} }, false},
		{"hook with negative retries", "spec.processes[0].hooks.postStart.retries", "negative", func(s *StatefulSet) { main(s).Hooks = Hooks{"postStart": {Command: []string{"x"}, Retries: -1}} }, false},
		{"onLeave hook on a sidecar", "spec.processes[1].hooks.onLeave", "must be defined on the main process", func(s *StatefulSet) {
			side := *main(s)
			side.Name, side.Ports, side.Hooks = "side", nil, Hooks{"onLeave": {Command: []string{"x"}}}
			s.Spec.Processes = append(s.Spec.Processes, side)
		}, false},
		{"signal in a preStop hook", "spec.processes[0].hooks.preStop.signal", "only for the onPeersChanged, onCertificate and onReload hooks", func(s *StatefulSet) { main(s).Hooks = Hooks{"preStop": {Signal: "SIGHUP"}} }, false},
		{"hook with an unknown signal", "spec.processes[0].hooks.onPeersChanged.signal", "unknown or unsupported signal", func(s *StatefulSet) { main(s).Hooks = Hooks{"onPeersChanged": {Signal: "SIGHPU"}} }, false},
		{"hook with a signal and a command", "spec.processes[0].hooks.onPeersChanged.signal", "mutually exclusive", func(s *StatefulSet) {
			main(s).Hooks = Hooks{"onPeersChanged": {Signal: "SIGHUP", Command: []string{"x"}}}
		}, false},
		{"preStop timeout longer than the stop timeout", "spec.processes[0].hooks.preStop.timeout", "longer than stop.timeout", func(s *StatefulSet) {
			d := Duration(time.Hour)
			main(s).Hooks = Hooks{"preStop": {Command: []string{"x"}, Timeout: &d}}
		}, true},
		{"gRPC probe with an unknown port", "spec.processes[0].readiness.grpc.port", `Did you mean "http"?`, func(s *StatefulSet) { main(s).Readiness = &Probe{GRPC: &GRPCCall{Port: "htp"}} }, false},
		{"readiness probe with a stop timeout", "spec.processes[0].readiness.stopTimeout", "only for startup and liveness", func(s *StatefulSet) {
			main(s).Readiness.StopTimeout = new(Duration(time.Second))
		}, false},
		{"liveness stop timeout of zero", "spec.processes[0].liveness.stopTimeout", "greater than zero", func(s *StatefulSet) {
			main(s).Liveness = &Probe{TCP: &TCPDial{Port: "80"}, StopTimeout: new(Duration(0))}
		}, false},
		{"role probe with TCP", "spec.processes[0].role.tcp", "needs a response", func(s *StatefulSet) { main(s).Role = &Probe{TCP: &TCPDial{Port: "80"}} }, false},
		{"role probe without a method", "spec.processes[0].role", "either exec or http", func(s *StatefulSet) { main(s).Role = &Probe{} }, false},
		{"two role probes", "spec.processes[1].role", "process web already has one", func(s *StatefulSet) {
			main(s).Role = &Probe{Exec: []string{"x"}}
			s.Spec.Processes = append(s.Spec.Processes, Process{Name: "side", Exec: Exec{Command: []string{"x"}}, Role: &Probe{Exec: []string{"x"}}})
		}, false},
		{"mayStop probe with a failure threshold", "spec.processes[0].mayStop.failureThreshold", "every result takes effect", func(s *StatefulSet) {
			main(s).MayStop = &Probe{Exec: []string{"x"}, FailureThreshold: 3}
		}, false},
		{"roleLast without a role probe", "spec.updateStrategy.rollingUpdate.roleLast", `requires a role probe to find the member with role "leader", but no process has one`, func(s *StatefulSet) {
			s.Spec.UpdateStrategy.RollingUpdate = &RollingUpdateOptions{RoleLast: "leader"}
		}, false},
		{"roleLast with an invalid role name", "spec.updateStrategy.rollingUpdate.roleLast", "", func(s *StatefulSet) {
			main(s).Role = &Probe{Exec: []string{"x"}}
			s.Spec.UpdateStrategy.RollingUpdate = &RollingUpdateOptions{RoleLast: "the leader"}
		}, false},
		{"unknown stop signal", "spec.processes[0].stop.signal", "unknown or unsupported signal", func(s *StatefulSet) { main(s).Stop.Signal = "SIGFOO" }, false},
		{"invalid memory limit", "spec.processes[0].limits.memory", "not a valid size", func(s *StatefulSet) { main(s).Limits = &Limits{Memory: "1GB"} }, false},
		{"memory limit too small", "spec.processes[0].limits.memory", "1Mi", func(s *StatefulSet) { main(s).Limits = &Limits{Memory: "512"} }, false},
		{"invalid CPU limit", "spec.processes[0].limits.cpu", "500m", func(s *StatefulSet) { main(s).Limits = &Limits{CPU: "2 cores"} }, false},
		{"CPU limit of zero", "spec.processes[0].limits.cpu", "500m", func(s *StatefulSet) { main(s).Limits = &Limits{CPU: "0"} }, false},
		{"negative PID limit", "spec.processes[0].limits.pids", "-1", func(s *StatefulSet) { main(s).Limits = &Limits{Pids: -1} }, false},
		{"ioWeight out of range", "spec.processes[0].limits.ioWeight", "10000", func(s *StatefulSet) { main(s).Limits = &Limits{IOWeight: 10001} }, false},
		{"misspelled capability", "spec.processes[0].capabilities[1]", `Did you mean "NET_RAW"?`, func(s *StatefulSet) { main(s).Capabilities = []string{"cap_chown", "CAP_NETRAW"} }, false},
		{"capability ALL", "spec.processes[0].capabilities[0]", "List only the capabilities", func(s *StatefulSet) { main(s).Capabilities = []string{"ALL"} }, false},
		{"capability NONE with another", "spec.processes[0].capabilities[0]", "cannot be combined", func(s *StatefulSet) { main(s).Capabilities = []string{"NONE", "CHOWN"} }, false},
		{"init step with an unknown capability", "spec.init[0].capabilities[0]", "unknown capability", func(s *StatefulSet) { s.Spec.Init[0].Capabilities = []string{"X"} }, false},
		{"relative read-only path", "spec.processes[0].readOnlyPaths[0]", "absolute", func(s *StatefulSet) { main(s).ReadOnly = []string{"etc"} }, false},
		{"read-only path listed twice", "spec.processes[0].readOnlyPaths[1]", "more than once", func(s *StatefulSet) { main(s).ReadOnly = []string{"/etc", "/etc"} }, false},
		{"private tmp over a mount", "spec.processes[0].privateTmp", "already the mount point", func(s *StatefulSet) { main(s).PrivateTmp = true }, false},
		{"misspelled rlimit", "spec.processes[0].limits.rlimits.memlok", `Did you mean "memlock"?`, func(s *StatefulSet) {
			main(s).Limits = &Limits{Rlimits: map[string]IntOrString{"memlok": "1"}}
		}, false},
		{"invalid rlimit value", "spec.processes[0].limits.rlimits.stack", "8Mi", func(s *StatefulSet) {
			main(s).Limits = &Limits{Rlimits: map[string]IntOrString{"stack": "lots"}}
		}, false},
		{"nofile set twice", "spec.processes[0].limits.rlimits.nofile", "already", func(s *StatefulSet) {
			main(s).Limits = &Limits{Nofile: 5, Rlimits: map[string]IntOrString{"nofile": "6"}}
		}, false},
		{"unlimited nofile", "spec.processes[0].limits.rlimits.nofile", "nr_open", func(s *StatefulSet) {
			main(s).Limits = &Limits{Rlimits: map[string]IntOrString{"nofile": "infinity"}}
		}, false},
		{"maximum backoff below the first", "spec.processes[0].restart.backoff.max", "at least backoff.first", func(s *StatefulSet) {
			main(s).Restart.Backoff = Backoff{First: new(Duration(time.Minute)), Max: new(Duration(time.Second))}
		}, false},
		{"relative file path", "spec.processes[0].files[0].path", "absolute", func(s *StatefulSet) { main(s).Files = []File{{Path: "a"}} }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := sound()
			c.spoil(s)
			Default(s)
			got := Validate(s)
			for _, p := range got {
				if p.Path == c.path && strings.Contains(p.Message, c.message) && p.Warning == c.warning {
					return
				}
			}
			t.Errorf("got %v, want %s: ...%s...", got, c.path, c.message)
		})
	}
}

func TestDefaultIsIdempotent(t *testing.T) {
	t.Parallel()
	s := sound()
	Default(s)
	once := s.Spec.Clone()
	hash, _ := Resolve(once, nil)
	Default(s)
	again, _ := Resolve(s.Spec, nil)
	if hash.Hash() != again.Hash() {
		t.Errorf("a second Default changes the template: %+v, then %+v", hash, again)
	}
}

func TestProgramNames(t *testing.T) {
	t.Parallel()
	for name, ok := range map[string]bool{
		"mysql:5.7": true, "mysql": true, "registry.example:5000/db/mysql@sha256:12ab": true, "a/b_c:1.0-rc.1": true,
		"": false, "/mysql": false, "a//b": false, "a b": false, "../x": false, "a/..": false, "mysql:": false, "ä": false,
	} {
		if err := CheckProgramName(name); (err == nil) != ok {
			t.Errorf("%q: got error %v, want valid = %v", name, err, ok)
		}
	}
}

func TestNearest(t *testing.T) {
	t.Parallel()
	names := []string{"replicas", "serviceName", "volumes", "namespace"}
	for got, want := range map[string]string{
		"replcas": "replicas", "Replicas": "replicas", "servicename": "serviceName", "volume": "volumes",
		"relpicas": "replicas", "xyz": "", "": "",
	} {
		if n := Nearest(got, names); n != want {
			t.Errorf("%q: got %q, want %q", got, n, want)
		}
	}
}

func TestPrivilegesAndLimits(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{"NET_RAW": "NET_RAW", "cap_net_raw": "NET_RAW", "CAP_BPF": "BPF", "NONE": "", "net-raw": "", "": ""} {
		if got, ok := CapabilityName(in); ok != (want != "") || (ok && got != want) {
			t.Errorf("CapabilityName(%q) = %q, %v, want %q", in, got, ok, want)
		}
	}
	for in, want := range map[IntOrString]uint64{"0": 0, "4096": 4096, "8Mi": 8 << 20, "unlimited": math.MaxUint64, "Infinity": math.MaxUint64} {
		if got, err := ParseRlimit(in); err != nil || got != want {
			t.Errorf("ParseRlimit(%q) = %d, %v, want %d", in, got, err, want)
		}
	}
	for _, in := range []IntOrString{"", "-1", "x"} {
		if got, err := ParseRlimit(in); err == nil {
			t.Errorf("%q: got %d, want an error", in, got)
		}
	}
	for _, c := range []struct {
		in    []string
		want  []string
		given bool
	}{{nil, nil, false}, {[]string{"NONE"}, nil, true}, {[]string{"cap_chown", "CHOWN", "kill"}, []string{"CHOWN", "KILL"}, true}} {
		got, given := Privileges{Capabilities: c.in}.CapabilityList()
		if !slices.Equal(got, c.want) || given != c.given {
			t.Errorf("CapabilityList of %v = %v, %v, want %v, %v", c.in, got, given, c.want, c.given)
		}
	}
}

func TestSignalName(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{"SIGTERM": "SIGTERM", "term": "SIGTERM", "15": "SIGTERM", "1": "SIGHUP", "0": "", "64": "", "SIGFOO": ""} {
		if got, ok := SignalName(in); ok != (want != "") || (ok && got != want) {
			t.Errorf("%q: got %q, %v; want %q", in, got, ok, want)
		}
	}
}

func TestBytes(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]Bytes{"0": 0, "18446744073709551615": math.MaxUint64, `"unlimited"`: math.MaxUint64, `"8Mi"`: 8 << 20} {
		var got Bytes
		if err := json.Unmarshal([]byte(in), &got); err != nil || got != want {
			t.Errorf("%s: got %d, %v; want %d", in, got, err, want)
		}
	}
	for _, in := range []string{`"much"`, "-1", "true"} {
		if err := json.Unmarshal([]byte(in), new(Bytes)); err == nil {
			t.Errorf("%s was accepted, want an error", in)
		}
	}
}
