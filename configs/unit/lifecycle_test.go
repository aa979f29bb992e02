package unit

import (
	"slices"
	"testing"
	"time"
)

func TestPrivilegedPostCommandsStayInTheUnit(t *testing.T) {
	const header = "# /lib/systemd/system/a.service\n[Service]\nExecStart=/a\n"
	const dropIn = "\n\n# /etc/systemd/system/a.service.d/supd.conf\n[Service]\nExecStartPost=\n"
	for lines, want := range map[string]struct {
		inUnit []string
		hook   []string
	}{
		"ExecStartPost=/plain":                           {nil, []string{"/plain"}},
		"ExecStartPost=+/root 'a b' %n ; /plain":         {[]string{"-+/root 'a b' %n"}, []string{"/plain"}},
		`ExecStartPost="!/a dir/root"`:                   {[]string{`"-!/a dir/root"`}, nil},
		"PermissionsStartOnly=yes\nExecStartPost=-/root": {[]string{"-/root"}, nil},
	} {
		if got := ServiceOf(header+lines+dropIn, "supd.conf", StartLimit{}).PrivilegedPosts; !slices.Equal(got, want.inUnit) {
			t.Errorf("%q: got the commands %q in the unit, want %q", lines, got, want.inUnit)
		}

		converted := Convert(File{Text: header + lines}, nil, Options{Volumes: []string{NoVolume}, Host: Host{Root: t.TempDir()}})
		if converted.Set == nil {
			t.Fatalf("%q: got the refusal %v", lines, converted.Findings)
		}
		if got := converted.Set.Spec.Processes[0].Hooks["postStart"].Command; !slices.Equal(got, want.hook) {
			t.Errorf("%q: got the hook %q, want %q", lines, got, want.hook)
		}
	}
}

func TestStartLimitAllowsForSlowerStarts(t *testing.T) {
	const header = "# /lib/systemd/system/a.service\n[Service]\nExecStart=/a\n"
	for lines, want := range map[string]time.Duration{
		"":                                  0,
		"Restart=always":                    20 * time.Second,
		"Restart=always\nRestartSec=1500ms": 20 * time.Second,
		"Restart=always\nRestartSec=2":      0,
		"Restart=always\n[Unit]\nStartLimitIntervalSec=0":                       0,
		"Restart=always\n[Unit]\nStartLimitIntervalSec=1min\nStartLimitBurst=3": 66 * time.Second,
	} {
		if got := ServiceOf(header+lines, "supd.conf", StartLimit{Interval: "10s", Burst: "5"}).StartLimitInterval; got != want {
			t.Errorf("%q: got %s, want %s", lines, got, want)
		}
	}
}
