package unit

import (
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"supd/supervisor/spec"
)

func TestHostDecidesTheOutcome(t *testing.T) {
	const (
		system   = "/etc/systemd/system/"
		start    = "ExecStart=/a\n"
		accepted = `statefulset "app"`
		socket   = "supd passes no sockets"
		docker   = "starts a Docker container"
	)
	for name, c := range map[string]struct{ unit, files, want string }{
		"required socket":          {start + "[Unit]\nRequires=app.socket", "", socket},
		"enabled socket":           {start, "-- " + system + "sockets.target.wants/app.socket --", socket},
		"socket with another name": {start, "-- /run/systemd/units/invocation:web.socket --\n-- " + system + "web.socket --\nService=app.service", socket},
		"disabled socket":          {start, "-- " + system + "app.socket --", accepted},
		"another service's socket": {start + "[Unit]\nRequires=dbus.socket", "", accepted},
		"docker run":               {"ExecStart=/usr/bin/docker run -v /data:/data app", "", docker},
		"compose in a shell":       {`ExecStart=/bin/sh -c "cd /app && docker compose -f a.yaml up"`, "", docker},
		"docker before the start":  {start + "ExecStartPre=docker-compose up -d", "", docker},
		"docker in a script":       {start, "-- /a --\n#!/bin/sh\nexec \"$DOCKER\" \\\n start -a app", docker},
		"docker in a comment":      {start, "-- /a --\n#!/bin/sh\n# like docker run\napp", accepted},
		"Docker's registry":        {"ExecStart=/usr/bin/docker-registry start /etc/docker/a.yml", "", accepted},
		"host's default":           {start, "-- /etc/systemd/system.conf.d/a.conf --\n[Manager]\nDefaultTimeoutStopSec=1h", `timeout = "1h"`},
		"overridden default":       {start + "TimeoutSec=600", "-- /etc/systemd/system.conf --\n[Manager]\nDefaultTimeoutStopSec=1h", `timeout = "10m"`},
	} {
		options := Options{Volumes: []string{"/data"}, Host: hostWith(t, txtar.Parse([]byte(c.files)).Files)}
		got := describe(t, Convert(File{Path: system + "app.service", Text: "[Service]\n" + c.unit}, nil, options))
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: want %q, got:\n%s", name, c.want, got)
		}
	}
}

func TestNameOfTheSetKeepsTheDropIns(t *testing.T) {
	for file, name := range map[string]string{"/notes.service": "wiki", "/notes@a.service": "wiki", "/notes@.service": "notes@a"} {
		host := hostWith(t, []txtar.File{{Name: file + ".d/override.conf", Data: []byte("[Service]\nUser=web")}})
		got := Convert(File{Path: file, Text: "[Service]\nExecStart=/a"}, nil, Options{Name: name, Volumes: []string{NoVolume}, Host: host})
		if got.Set == nil || got.Set.Metadata.Name != label(name) || got.Set.Spec.Processes[0].User != "web" {
			t.Errorf("%s: want the set %s with the user web, got:\n%s", file, label(name), describe(t, got))
		}
	}
}

func TestSetRunsOnlyOnItsNodeAndOnLabelledOnes(t *testing.T) {
	host := hostWith(t, []txtar.File{{Name: "/proc/sys/kernel/hostname", Data: []byte("H1.example.com\n")}, {Name: "/var/lib/supd/node.json"}})
	set := Convert(File{Path: "/a.service", Text: "[Service]\nExecStart=/a"}, nil, Options{Volumes: []string{NoVolume}, Host: host}).Set
	for pair, want := range map[[2]string]bool{
		{spec.LabelHostname, "h1"}:                        true,
		{spec.LabelHostname, "h2"}:                        false,
		{spec.UnitNodeLabel(spec.DefaultNS, "a"), "true"}: true,
		{spec.UnitNodeLabel("other", "a"), "true"}:        false,
	} {
		if got := set.Spec.Placement.AffinityAllows(map[string]string{pair[0]: pair[1]}); got != want {
			t.Errorf("a node with the label %v is allowed: %v, want %v", pair, got, want)
		}
	}
}

func TestSetIsNotPinnedToAComputerThatIsNoNode(t *testing.T) {
	host := hostWith(t, []txtar.File{{Name: "/proc/sys/kernel/hostname", Data: []byte("runner\n")}})
	set := Convert(File{Path: "/a.service", Text: "[Service]\nExecStart=/a"}, nil, Options{Volumes: []string{NoVolume}, Host: host}).Set
	if !set.Spec.Placement.AffinityAllows(nil) {
		t.Errorf("got the placement %+v, want any node", set.Spec.Placement)
	}
}

func TestAnInstanceCanHaveAnotherNameForItsSet(t *testing.T) {
	convert := func(name string) string {
		template := File{Path: "/notes@.service", Text: "[Service]\nExecStart=/bin/%p --site=%i"}
		return describe(t, Convert(template, nil, Options{Name: name, Volumes: []string{NoVolume}, Host: hostWith(t, nil)}))
	}
	if got := convert("wiki"); !strings.Contains(got, "--name wiki@INSTANCE") {
		t.Errorf("want advice that keeps the name, got:\n%s", got)
	}
	got := convert("wiki@a")
	for _, want := range []string{`statefulset "wiki-a"`, "/bin/notes", "--site=a"} {
		if !strings.Contains(got, want) {
			t.Errorf("want %s, got:\n%s", want, got)
		}
	}
}
